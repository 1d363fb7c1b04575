#include "config.h"
#include "ctl/verbs.h"
#include "base/num.h"
#include "ctl/talk.h"
#include "proto/hello.h"
#include <getopt.h>
#include <stdio.h>

#define TIMEOUT     5 /* seconds */
#define TIMEOUT_MAX 3600
#define OPTIONS_MAX 40
#define LONG_BASE   0x100 /* of what getopt_long() returns: the index of the row is added */

#define AT(field) offsetof(struct verbs_call, field)

const struct verbs_option_row verbs_options[] = {
    { "server", 's', "ADDR", VERBS_SERVER, AT(server),
      "HOST, HOST:PORT, [V6]:PORT or the path of a socket (127.0.0.1:11211)" },
    { "timeout", 0, "SECONDS", VERBS_TIMEOUT, AT(timeout), "timeout of each step (5)" },
    { "tls", 0, NULL, VERBS_TLS | VERBS_WAY, 0, "connect with TLS" },
    { "ca", 0, "FILE", VERBS_WAY, AT(way.ca),
      "CA file for server certificates (system CAs)" },
    { "tls-name", 0, "NAME", VERBS_WAY, AT(way.name),
      "expected name in the certificate (the server's host)" },
    { "insecure", 0, NULL, VERBS_INSECURE | VERBS_WAY, 0, "do not verify certificates" },
    { "cert", 0, "FILE", VERBS_WAY, AT(way.cert), "client certificate" },
    { "key", 0, "FILE", VERBS_WAY, AT(way.key), "private key, if not in --cert" },
    { "user", 0, "NAME", VERBS_WAY, AT(way.user), "log in as this user" },
    { "password-file", 0, "FILE", VERBS_WAY, AT(way.password_file),
      "file with the password ($" WAY_PASSWORD ")" },
    { "json", 0, NULL, VERBS_JSON, 0, "print JSON, one value per line" },
    { "ttl", 0, "SECONDS", VERBS_TTL, AT(ttl), "set: time to live" },
    { "base64", 0, NULL, VERBS_BASE64, 0, "KEY is base64-encoded" },
    { "all", 0, NULL, VERBS_ALL, 0, "stats: show all nodes side by side" },
    { "every", 0, "SECONDS", VERBS_EVERY, AT(every), "top: refresh interval (1)" },
    { "count", 0, "N", VERBS_COUNT, AT(count), "top, watch: exit after N updates" },
    { "wait", 0, "SECONDS", VERBS_WAIT, AT(wait),
      "maximum wait: sync-status (0), each step of keys rotate (60)" },
    { "rate", 0, "BYTES", VERBS_RATE, AT(rate),
      "warm-from: bytes per second; 0: no limit (64m)" },
    { "prefix", 0, "TEXT", VERBS_PREFIX, AT(prefix), "warm-from: only keys with this prefix" },
    { "dry-run", 0, NULL, VERBS_DRY_RUN, 0, "warm-from, restore: only count" },
    { "verify", 0, NULL, VERBS_VERIFY, 0, "inspect: read all records; exit with 1 on damage" },
    { "dump", 0, NULL, VERBS_DUMP, 0, "inspect: print the records" },
    { "values", 0, NULL, VERBS_VALUES | VERBS_DUMP, 0, "inspect: also print the values" },
    { "nodes", 0, "N", VERBS_NODES, AT(nodes), "demo: initial number of nodes (3)" },
    { "port", 0, "PORT", VERBS_PORT, AT(port), "demo: first of the consecutive client ports" },
    { "keys", 0, "N", VERBS_KEYS, AT(keys), "demo: number of sample keys (10000)" },
    { "help", 'h', NULL, VERBS_HELP, 0, "print help" },
    { "version", 'V', NULL, VERBS_VERSION, 0, "print magpiectl's own version" },
    { .name = NULL },
};

/* -- looking up -------------------------------------------------------------------------------- */

const struct verb *
verbs_find(const struct verb *table, const char *name)
{
    for (const struct verb *v = table; v->name; v++) {
        if (strcmp(name, v->name) == 0) {
            return v;
        }
    }
    return NULL;
}

void
verbs_print_help(const struct verb *table)
{
    puts("usage: magpiectl [OPTION]... VERB [WORD]...\n");
    for (const struct verb *v = table; v->name; v++) {
        printf("  %s%-*s %s\n", v->name, (int)(31 - strlen(v->name)), v->usage, v->help);
    }
    putchar('\n');
    for (const struct verbs_option_row *o = verbs_options; o->name; o++) {
        char left[64] = "";

        if (o->letter) {
            snprintf(left, sizeof left, "-%c, ", o->letter);
        }
        snprintf(left + strlen(left), sizeof left - strlen(left), "--%s %s", o->name,
                 o->value ? o->value : "");
        printf("  %-24s %s\n", left, o->help);
    }
    puts("  --                       end of options\n\n"
         "Exit status: 0 success; 1 no such key, not in sync, damaged, invalid settings;\n"
         "2 usage error; 3 connection or server error.");
}

/* -- running ----------------------------------------------------------------------------------- */

static int
usage_complain(const char *what, const char *why)
{
    fprintf(stderr, "magpiectl: %s: %s\n"
                    "See magpiectl --help.\n", what, why);
    return VERBS_USAGE;
}

/* Reads the options, wherever they stand; 0, or an exit code. */
static int
options_read(int argc, char **argv, struct verbs_call *call)
{
    struct option longs[OPTIONS_MAX] = { { .name = NULL } };
    int option;

    for (int i = 0; verbs_options[i].name; i++) {
        longs[i] = (struct option){ .name = verbs_options[i].name,
                                    .has_arg = verbs_options[i].value ? required_argument
                                                                      : no_argument,
                                    .val = LONG_BASE + i };
    }
    opterr = 0;
    optind = 0; /* in a shell this is not the first line */
    while ((option = getopt_long(argc, argv, ":s:hV", longs, NULL)) != -1) {
        const struct verbs_option_row *o = verbs_options;

        if (option == ':' || option == '?') {
            return usage_complain(argv[optind - 1],
                                  option == ':' ? "needs a value" : "no such option");
        }
        while (option < LONG_BASE ? o->letter != option : option - LONG_BASE != o - verbs_options) {
            o++;
        }
        call->given |= o->sets;
        if (o->value) {
            memcpy((char *)call + o->at, &optarg, sizeof optarg);
        }
    }
    return 0;
}

/* Connects if the verb needs it, and runs it. */
static err_t
verb_start(const struct verb *verb, struct verbs_call *call, const struct way *way,
           enum verbs_exit *ret, struct err_detail *d)
{
    const char *place = call->server ? call->server : call->session->place;
    const char *timeout = call->timeout ? call->timeout : call->session->timeout;
    uint32_t seconds;
    err_t e = talk_number(timeout, "timeout", 1, TIMEOUT_MAX, TIMEOUT, &seconds, d);

    if (e) {
        return e;
    }
    call->link = (struct ask){ .way = way, .place = place, .timeout = seconds * USEC_PER_SEC };
    if (!verb->is_local) {
        e = ask_open(&call->link, way, place, call->link.timeout, d);
    }
    return e && (call->given & VERBS_WAIT) == 0 ? e : verb->run(call, ret, d);
}

/* Learns how servers are reached, and does what the verb does. */
static err_t
verb_run(const struct verb *verb, struct verbs_call *call, enum verbs_exit *ret,
         struct err_detail *d)
{
    struct way way = { 0 };
    err_t e = ERR_OK;

    if ((call->given & VERBS_WAY) != 0) {
        call->way.tls = (call->given & VERBS_TLS) != 0;
        call->way.insecure = (call->given & VERBS_INSECURE) != 0;
        e = way_open(&call->way, hello_text, &way, d);
    }
    e = e ? e : verb_start(verb, call, (call->given & VERBS_WAY) != 0 ? &way : call->session->way,
                           ret, d);
    ask_close(&call->link);
    way_close(&way);
    return e;
}

int
verbs_run(const struct verb *table, struct verbs_session *s, int argc, char **argv)
{
    struct verbs_call call = { .session = s, .given = s->json ? VERBS_JSON : 0 };
    enum verbs_exit status = VERBS_OK;
    struct err_detail d = { .text = "" };
    int complaint = options_read(argc, argv, &call);
    const struct verb *verb;
    err_t e;

    if (complaint) {
        return complaint;
    }
    if ((call.given & VERBS_HELP) != 0) {
        verbs_print_help(table);
        return VERBS_OK;
    }
    if ((call.given & VERBS_VERSION) != 0) {
        puts("magpiectl " MAGPIE_VERSION);
        return VERBS_OK;
    }
    if (optind == argc) {
        return usage_complain("no verb", "expected one of status, nodes, get, set, ...");
    }
    verb = verbs_find(table, argv[optind]);
    if (!verb) {
        return usage_complain(argv[optind], "no such verb");
    }
    call.argc = argc - optind - 1;
    call.argv = argv + optind + 1;
    if (call.argc < verb->min || call.argc > verb->max ||
        (call.given & ~verb->takes & ~(unsigned)VERBS_ANYWHERE) != 0) {
        fprintf(stderr, "usage: magpiectl %s%s\n", verb->name, verb->usage);
        return VERBS_USAGE;
    }
    e = verb_run(verb, &call, &status, &d);
    if (e) {
        fprintf(stderr, "magpiectl: %s\n", d.text);
        return e == ERR_INVALID ? VERBS_USAGE : VERBS_FAILED;
    }
    if (fflush(stdout) != 0 || ferror(stdout)) {
        fputs("magpiectl: standard output cannot be written\n", stderr);
        return VERBS_FAILED;
    }
    return (int)status;
}
