#include "config.h"
#include "ctl/cli/subcommand.h"
#include "base/num.h"
#include "ctl/cli/server_request.h"
#include "proto/login_request.h"
#include <getopt.h>
#include <stdio.h>

#define TIMEOUT     5 /* seconds */
#define TIMEOUT_MAX 3600
#define OPTIONS_MAX 40
#define LONG_BASE   0x100 /* getopt_long() returns this plus the row index */

#define AT(field) offsetof(struct subcommand_call, field)

const struct subcommand_option_row subcommand_options[] = {
    { "server", 's', "ADDR", SUBCOMMAND_SERVER, AT(server),
      "HOST, HOST:PORT, [V6]:PORT or the path of a socket (127.0.0.1:11211)" },
    { "timeout", 0, "SECONDS", SUBCOMMAND_TIMEOUT, AT(timeout), "timeout of each step (5)" },
    { "tls", 0, NULL, SUBCOMMAND_TLS | SUBCOMMAND_WAY, 0, "connect with TLS" },
    { "ca", 0, "FILE", SUBCOMMAND_WAY, AT(way.ca),
      "CA file for server certificates (system CAs)" },
    { "tls-name", 0, "NAME", SUBCOMMAND_WAY, AT(way.name),
      "expected name in the certificate (the server's host)" },
    { "insecure", 0, NULL, SUBCOMMAND_INSECURE | SUBCOMMAND_WAY, 0, "do not verify certificates" },
    { "cert", 0, "FILE", SUBCOMMAND_WAY, AT(way.cert), "client certificate" },
    { "key", 0, "FILE", SUBCOMMAND_WAY, AT(way.key), "private key, if not in --cert" },
    { "user", 0, "NAME", SUBCOMMAND_WAY, AT(way.user), "log in as this user" },
    { "password-file", 0, "FILE", SUBCOMMAND_WAY, AT(way.password_file),
      "file with the password ($" CONNECTOR_PASSWORD ")" },
    { "json", 0, NULL, SUBCOMMAND_JSON, 0, "print JSON, one value per line" },
    { "ttl", 0, "SECONDS", SUBCOMMAND_TTL, AT(ttl), "set: time to live" },
    { "base64", 0, NULL, SUBCOMMAND_BASE64, 0, "KEY is base64-encoded" },
    { "all", 0, NULL, SUBCOMMAND_ALL, 0, "stats: show all nodes side by side" },
    { "every", 0, "SECONDS", SUBCOMMAND_EVERY, AT(every), "top: refresh interval (1)" },
    { "count", 0, "N", SUBCOMMAND_COUNT, AT(count), "top, watch: exit after N updates" },
    { "wait", 0, "SECONDS", SUBCOMMAND_WAIT, AT(wait),
      "maximum wait: sync-status (0), each step of keys rotate (60)" },
    { "rate", 0, "BYTES", SUBCOMMAND_RATE, AT(rate),
      "warm-from: bytes per second; 0: no limit (64m)" },
    { "prefix", 0, "TEXT", SUBCOMMAND_PREFIX, AT(prefix), "warm-from: only keys with this prefix" },
    { "dry-run", 0, NULL, SUBCOMMAND_DRY_RUN, 0, "warm-from, restore: only count" },
    { "verify", 0, NULL, SUBCOMMAND_VERIFY, 0, "inspect: read all records; exit with 1 on damage" },
    { "dump", 0, NULL, SUBCOMMAND_DUMP, 0, "inspect: print the records" },
    { "values", 0, NULL, SUBCOMMAND_VALUES | SUBCOMMAND_DUMP, 0, "inspect: also print the values" },
    { "nodes", 0, "N", SUBCOMMAND_NODES, AT(nodes), "demo: initial number of nodes (3)" },
    { "port", 0, "PORT", SUBCOMMAND_PORT, AT(port), "demo: first of the consecutive client ports" },
    { "keys", 0, "N", SUBCOMMAND_KEYS, AT(keys), "demo: number of sample keys (10000)" },
    { "help", 'h', NULL, SUBCOMMAND_HELP, 0, "print help" },
    { "version", 'V', NULL, SUBCOMMAND_VERSION, 0, "print magpiectl's own version" },
    { .name = NULL },
};

/* -- looking up -------------------------------------------------------------------------------- */

const struct subcommand *
subcommand_find(const struct subcommand *table, const char *name)
{
    for (const struct subcommand *v = table; v->name; v++) {
        if (strcmp(name, v->name) == 0) {
            return v;
        }
    }
    return NULL;
}

void
subcommand_print_help(const struct subcommand *table)
{
    puts("usage: magpiectl [OPTION]... VERB [WORD]...\n");
    for (const struct subcommand *v = table; v->name; v++) {
        printf("  %s%-*s %s\n", v->name, (int)(31 - strlen(v->name)), v->usage, v->help);
    }
    putchar('\n');
    for (const struct subcommand_option_row *o = subcommand_options; o->name; o++) {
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
    return SUBCOMMAND_USAGE;
}

/* Parses options at any position. Returns 0 or an exit code. */
static int
options_read(int argc, char **argv, struct subcommand_call *call)
{
    struct option longs[OPTIONS_MAX] = { { .name = NULL } };
    int option;

    for (int i = 0; subcommand_options[i].name; i++) {
        longs[i] = (struct option){ .name = subcommand_options[i].name,
                                    .has_arg = subcommand_options[i].value ? required_argument
                                                                           : no_argument,
                                    .val = LONG_BASE + i };
    }
    opterr = 0;
    optind = 0; /* reset getopt for each line of the shell */
    while ((option = getopt_long(argc, argv, ":s:hV", longs, NULL)) != -1) {
        const struct subcommand_option_row *o = subcommand_options;

        if (option == ':' || option == '?') {
            return usage_complain(argv[optind - 1],
                                  option == ':' ? "needs a value" : "no such option");
        }
        while (option < LONG_BASE ? o->letter != option
                                  : option - LONG_BASE != o - subcommand_options) {
            o++;
        }
        call->given |= o->sets;
        if (o->value) {
            memcpy((char *)call + o->at, &optarg, sizeof optarg);
        }
    }
    return 0;
}

/* Connects if needed and runs the subcommand. */
static err_t
verb_start(const struct subcommand *verb, struct subcommand_call *call, const struct connector *way,
           enum subcommand_exit *ret, struct err_detail *d)
{
    const char *place = call->server ? call->server : call->session->place;
    const char *timeout = call->timeout ? call->timeout : call->session->timeout;
    uint32_t seconds;
    err_t e = server_request_number(timeout, "timeout", 1, TIMEOUT_MAX, TIMEOUT, &seconds, d);

    if (e) {
        return e;
    }
    call->link =
        (struct text_client){ .way = way, .place = place, .timeout = seconds * USEC_PER_SEC };
    call->members = connector_for_members(way, place);
    if (!verb->is_local) {
        e = text_client_open(&call->link, way, place, call->link.timeout, d);
    }
    return e && (call->given & SUBCOMMAND_WAIT) == 0 ? e : verb->run(call, ret, d);
}

/* Sets up TLS and login options, then runs the subcommand. */
static err_t
verb_run(const struct subcommand *verb, struct subcommand_call *call, enum subcommand_exit *ret,
         struct err_detail *d)
{
    struct connector way = { 0 };
    err_t e = ERR_OK;

    if ((call->given & SUBCOMMAND_WAY) != 0) {
        call->way.tls = (call->given & SUBCOMMAND_TLS) != 0;
        call->way.insecure = (call->given & SUBCOMMAND_INSECURE) != 0;
        e = connector_open(&call->way, login_request_text, &way, d);
    }
    e = e ? e
          : verb_start(verb, call, (call->given & SUBCOMMAND_WAY) != 0 ? &way : call->session->way,
                       ret, d);
    text_client_close(&call->link);
    connector_close(&way);
    return e;
}

int
subcommand_run(const struct subcommand *table, struct subcommand_session *s, int argc, char **argv)
{
    struct subcommand_call call = { .session = s, .given = s->json ? SUBCOMMAND_JSON : 0 };
    enum subcommand_exit status = SUBCOMMAND_OK;
    struct err_detail d = { .text = "" };
    int complaint = options_read(argc, argv, &call);
    const struct subcommand *verb;
    err_t e;

    if (complaint) {
        return complaint;
    }
    if ((call.given & SUBCOMMAND_HELP) != 0) {
        subcommand_print_help(table);
        return SUBCOMMAND_OK;
    }
    if ((call.given & SUBCOMMAND_VERSION) != 0) {
        puts("magpiectl " MAGPIE_VERSION);
        return SUBCOMMAND_OK;
    }
    if (optind == argc) {
        return usage_complain("no verb", "expected one of status, nodes, get, set, ...");
    }
    verb = subcommand_find(table, argv[optind]);
    if (!verb) {
        return usage_complain(argv[optind], "no such verb");
    }
    call.argc = argc - optind - 1;
    call.argv = argv + optind + 1;
    if (call.argc < verb->min || call.argc > verb->max ||
        (call.given & ~verb->takes & ~(unsigned)SUBCOMMAND_ANYWHERE) != 0) {
        fprintf(stderr, "usage: magpiectl %s%s\n", verb->name, verb->usage);
        return SUBCOMMAND_USAGE;
    }
    e = verb_run(verb, &call, &status, &d);
    if (e) {
        fprintf(stderr, "magpiectl: %s\n", d.text);
        return e == ERR_INVALID ? SUBCOMMAND_USAGE : SUBCOMMAND_FAILED;
    }
    if (fflush(stdout) != 0 || ferror(stdout)) {
        fputs("magpiectl: standard output cannot be written\n", stderr);
        return SUBCOMMAND_FAILED;
    }
    return (int)status;
}
