#include "config.h"
#include "ctl/cli/subcommand.h"
#include "base/num.h"
#include "ctl/cli/server_choice.h"
#include "encoding/sanitize.h"
#include <getopt.h>
#include <stdio.h>
#include <strings.h>

#define OPTIONS_MAX 64
#define LONG_BASE   0x100 /* getopt_long() returns this plus the row index */

#define AT(field) offsetof(struct subcommand_call, field)

const struct subcommand_option_row subcommand_options[] = {
    { "server", 's', "ADDR", SUBCOMMAND_SERVER, AT(server),
      "HOST, HOST:PORT, [V6]:PORT or the path of a socket ($" SUBCOMMAND_SERVER_VARIABLE
      ", the profile, " SUBCOMMAND_PLACE ")" },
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
    { "ttl", 0, "SECONDS", SUBCOMMAND_TTL, AT(ttl), "time to live (no expiry)" },
    { "base64", 0, NULL, SUBCOMMAND_BASE64, 0, "KEY is base64-encoded" },
    { "all", 0, NULL, SUBCOMMAND_ALL, 0, "for all nodes of the cluster" },
    { "every", 0, "SECONDS", SUBCOMMAND_EVERY, AT(every), "refresh interval (1)" },
    { "count", 0, "N", SUBCOMMAND_COUNT, AT(count), "exit after N updates" },
    { "wait", 0, "SECONDS", SUBCOMMAND_WAIT, AT(wait),
      "maximum wait for sync-status and regions (0), or for each step of a key rotation (60)" },
    { "limit", 0, "N", SUBCOMMAND_LIMIT, AT(limit), "list at most N keys; 0: all (100)" },
    { "rate", 0, "BYTES", SUBCOMMAND_RATE, AT(rate),
      "bytes per second; 0: no limit (0; warm-from and takeover: 64m)" },
    { "move", 0, "COMMAND", SUBCOMMAND_MOVE, AT(move),
      "shell command that sends ADDR's clients to the gateway, and cuts their connections" },
    { "used-within", 0, "TIME", SUBCOMMAND_MOVE, AT(used_within),
      "copy only keys that memcached lists as used in this time; can lose keys in use (all)" },
    { "check", 0, NULL, SUBCOMMAND_CHECK, 0, "list what a takeover would meet; change nothing" },
    { "no-copy", 0, NULL, SUBCOMMAND_NO_COPY, 0, "move the clients, but none of the items" },
    { "resume", 0, NULL, SUBCOMMAND_RESUME, 0, "continue an interrupted takeover" },
    { "prefix", 0, "TEXT", SUBCOMMAND_PREFIX, AT(prefix), "only keys with this prefix" },
    { "dry-run", 0, NULL, SUBCOMMAND_DRY_RUN, 0, "only count" },
    { "no-count", 0, NULL, SUBCOMMAND_NO_COUNT, 0, "do not wait for the number of deleted keys" },
    { "verify", 0, NULL, SUBCOMMAND_VERIFY, 0, "read all records; exit with 1 on damage" },
    { "dump", 0, NULL, SUBCOMMAND_DUMP, 0, "print the records" },
    { "values", 0, NULL, SUBCOMMAND_VALUES | SUBCOMMAND_DUMP, 0, "also print the values" },
    { "nodes", 0, "N", SUBCOMMAND_NODES, AT(nodes), "initial number of nodes (3)" },
    { "port", 0, "PORT", SUBCOMMAND_PORT, AT(port), "client port; in a demo, the first one" },
    { "keys", 0, "N", SUBCOMMAND_KEYS, AT(keys), "number of sample keys (10000)" },
    { "team", 0, "NAME[=PREFIX]", SUBCOMMAND_REPEATED, 0,
      "add a team, with its own keys and gateway; PREFIX: one that its keys have already" },
    { "sessions", 0, "TEAM=PREFIX", SUBCOMMAND_REPEATED, 0, "these keys are sessions" },
    { "locks", 0, "TEAM=PREFIX", SUBCOMMAND_REPEATED, 0, "these keys are locks" },
    { "witness", 0, "HOST@ZONE", SUBCOMMAND_REPEATED, 0, "add a witness for two sites" },
    { "region", 0, "NAME=ADDR", SUBCOMMAND_REPEATED, 0,
      "name this region, and the HOST:PORT by which the others reach it" },
    { "peer", 0, "FILE", SUBCOMMAND_REPEATED, 0, "add another region, by its file \"peer\"" },
    { "deletes", 0, "TEAM", SUBCOMMAND_REPEATED, 0, "send this team's deletes to other regions" },
    { "plain", 0, NULL, SUBCOMMAND_REPEATED, 0, "a new cluster without encryption and logins" },
    { "remove", 0, "HOST", SUBCOMMAND_REPEATED, 0, "remove a node or a witness" },
    { "replace", 0, "OLD=NEW", SUBCOMMAND_REPEATED, 0,
      "put another machine in the place of a node or a witness" },
    { "remove-team", 0, "NAME", SUBCOMMAND_REPEATED, 0, "remove a team, its login and its key" },
    { "replace-team", 0, "OLD=NEW", SUBCOMMAND_REPEATED, 0,
      "give a team another name, login and key; its items stay" },
    { "renew", 0, NULL, SUBCOMMAND_RENEW, 0, "sign the nodes' certificate again" },
    { "start", 0, NULL, SUBCOMMAND_START, 0, "enable and restart the systemd unit" },
    { "help", 'h', NULL, SUBCOMMAND_HELP, 0, "print help" },
    { "version", 'V', NULL, SUBCOMMAND_VERSION, 0, "print magpiectl's own version" },
    { .name = NULL },
};

/* -- looking up -------------------------------------------------------------------------------- */

const struct subcommand *
subcommand_find(const struct subcommand *table, const char *name)
{
    for (const struct subcommand *v = table; v->name; v++) {
        if (strcasecmp(name, v->name) == 0) {
            return v;
        }
    }
    return NULL;
}

bool
subcommand_takes(const struct subcommand *verb, const struct subcommand_option_row *o)
{
    return (o->sets & ~(verb ? verb->takes : 0) & ~(unsigned)SUBCOMMAND_ANYWHERE) == 0;
}

const char *
subcommand_next_value(const struct subcommand_call *c, const char *name, unsigned *at)
{
    while (*at < c->repeated_count) {
        unsigned i = (*at)++;

        if (strcmp(c->repeated[i].name, name) == 0) {
            return c->repeated[i].value;
        }
    }
    return NULL;
}

/* -- usage errors ------------------------------------------------------------------------------ */

/* verb may be NULL. */
static int
usage_complain(const struct subcommand_call *call, const struct subcommand *verb, const char *text)
{
    const char *program = call->session->in_shell ? "" : "magpiectl ";

    fprintf(stderr, "magpiectl: %s\n", text);
    if (verb) {
        fprintf(stderr, "usage: %s%s%s\n", program, verb->name, verb->usage);
    } else {
        fprintf(stderr, "See \"%shelp\".\n", program);
    }
    return SUBCOMMAND_USAGE;
}

err_t
subcommand_refuse(const struct subcommand *table, const char *typed, struct err_detail *d)
{
    const char *meant = subcommand_help_nearest_verb(table, typed);

    return meant ? err_set(d, ERR_INVALID, "%.64s: no such verb; did you mean %s?", typed, meant)
                 : err_set(d, ERR_INVALID, "%.64s: no such verb", typed);
}

/* Describes an option, with its dashes, that is unknown or not one of the verb's. */
static void
option_refuse(const struct subcommand *verb, const char *typed, const char *why,
              struct err_detail *d)
{
    const char *name = typed + strspn(typed, "-"), *meant;
    char bare[64];

    snprintf(bare, sizeof bare, "%.*s", (int)strcspn(name, "="), name);
    meant = subcommand_help_nearest_option(verb, bare);
    if (meant && strcmp(meant, bare) == 0 && typed[1] == '-') {
        (void)err_set(d, ERR_INVALID, "--%s: takes no value", bare);
    } else if (meant) {
        (void)err_set(d, ERR_INVALID, "%.64s: %s; did you mean --%s%s?", typed, why, meant,
                      strcmp(meant, "server") == 0 ? " HOST:PORT" : "");
    } else {
        (void)err_set(d, ERR_INVALID, "%.64s: %s%s", typed, why,
                      typed[1] >= '0' && typed[1] <= '9' ? "; write -- before a value with -" : "");
    }
}

/* Checks the number of words, and that the verb takes the options. */
static err_t
call_check(const struct subcommand_call *call, const struct subcommand *verb, struct err_detail *d)
{
    const struct subcommand_option_row *o = subcommand_options, *wrong = NULL;
    char typed[64], why[64];

    for (; o->name; o++) { /* the last one, because --values also sets --dump */
        wrong = (call->given & o->sets) == o->sets && !subcommand_takes(verb, o) ? o : wrong;
    }
    if (wrong) {
        snprintf(typed, sizeof typed, "--%s",
                 wrong->sets == SUBCOMMAND_REPEATED ? call->repeated[0].name : wrong->name);
        snprintf(why, sizeof why, "not an option of %s", verb->name);
        option_refuse(verb, typed, why, d);
        return ERR_INVALID;
    }
    if (call->argc < verb->min || call->argc > verb->max) {
        return err_set(d, ERR_INVALID, "%s: too %s words", verb->name,
                       call->argc < verb->min ? "few" : "many");
    }
    return ERR_OK;
}

/* -- running ----------------------------------------------------------------------------------- */

/* Finds the verb among the arguments, also if their options cannot be parsed. */
static const struct subcommand *
verb_guess(const struct subcommand *table, int argc, char **argv)
{
    const struct subcommand *verb = NULL;

    for (int i = 1; !verb && i < argc; i++) {
        verb = subcommand_find(table, argv[i]);
    }
    return verb;
}

/* Calls getopt_long(). An ambiguous abbreviation gets a second try without the newer options. */
static int
option_next(int argc, char **argv)
{
    struct option all[OPTIONS_MAX] = { { .name = NULL } };
    struct option older[OPTIONS_MAX] = { { .name = NULL } };
    int older_count = 0;

    for (int i = 0; subcommand_options[i].name; i++) {
        all[i].name = subcommand_options[i].name;
        all[i].has_arg = subcommand_options[i].value ? required_argument : no_argument;
        all[i].val = LONG_BASE + i;
        if (subcommand_options[i].sets < SUBCOMMAND_FIRST_NEWER) {
            older[older_count++] = all[i];
        }
    }
    int option = getopt_long(argc, argv, ":s:hV", all, NULL);

    if (option == '?' && optopt == 0) {
        optind--;
        option = getopt_long(argc, argv, ":s:hV", older, NULL);
    }
    return option;
}

/* Parses options at any position. verb is only for suggestions, and may be NULL. */
static err_t
options_read(int argc, char **argv, const struct subcommand *verb, struct subcommand_call *call,
             struct err_detail *d)
{
    int option;

    opterr = 0;
    optind = 0; /* reset getopt for each line of the shell */
    while ((option = option_next(argc, argv)) != -1) {
        const struct subcommand_option_row *o = subcommand_options;
        const char letter[] = { '-', (char)optopt, '\0' };

        if (option == ':') {
            return err_set(d, ERR_INVALID, "%.64s: needs a value", argv[optind - 1]);
        }
        if (option == '?') { /* within "-xyz", optind has not moved yet */
            option_refuse(verb, optopt != 0 && optopt < LONG_BASE ? letter : argv[optind - 1],
                          "no such option", d);
            return ERR_INVALID;
        }
        while (option < LONG_BASE ? o->letter != option
                                  : option - LONG_BASE != o - subcommand_options) {
            o++;
        }
        call->given |= o->sets;
        if (o->sets == SUBCOMMAND_REPEATED) {
            if (call->repeated_count == SUBCOMMAND_REPEATED_MAX) {
                return err_set(d, ERR_INVALID, "too many options");
            }
            call->repeated[call->repeated_count].name = o->name;
            call->repeated[call->repeated_count].value = o->value ? optarg : "";
            call->repeated_count++;
        } else if (o->value) {
            memcpy((char *)call + o->at, &optarg, sizeof optarg);
        }
    }
    return ERR_OK;
}

int
subcommand_run(const struct subcommand *table, struct subcommand_session *s, int argc, char **argv)
{
    struct subcommand_call call = { .session = s, .given = s->json ? SUBCOMMAND_JSON : 0 };
    enum subcommand_exit status = SUBCOMMAND_OK;
    struct err_detail d = { .text = "" };
    const struct subcommand *verb = verb_guess(table, argc, argv);
    err_t e = options_read(argc, argv, verb, &call, &d);

    if (e) {
        return usage_complain(&call, verb, d.text);
    }
    verb = optind < argc ? subcommand_find(table, argv[optind]) : NULL;
    if ((call.given & SUBCOMMAND_HELP) != 0) {
        if (verb) {
            subcommand_help_verb(table, verb);
        } else {
            subcommand_help_overview(table);
        }
        return SUBCOMMAND_OK;
    }
    if ((call.given & SUBCOMMAND_VERSION) != 0) {
        puts("magpiectl " MAGPIE_VERSION);
        return SUBCOMMAND_OK;
    }
    if (optind == argc) {
        return usage_complain(&call, NULL, "no verb: expected one of status, nodes, get, set, ...");
    }
    call.argc = argc - optind - 1;
    call.argv = argv + optind + 1;
    e = verb ? call_check(&call, verb, &d) : subcommand_refuse(table, argv[optind], &d);
    if (e || !verb) {
        return usage_complain(&call, verb, d.text);
    }
    if (verb->use != USE_BY_WORD) {
        e = server_choice_open(&call, verb->use, &d);
    }
    if (!e) {
        e = verb->run(&call, &status, &d);
    }
    server_choice_close(&call);
    if (e) {
        sanitize_text(d.text, strlen(d.text)); /* it may quote a reply or a key */
        fprintf(stderr, "magpiectl: %s\n", d.text);
        return e == ERR_INVALID ? SUBCOMMAND_USAGE : SUBCOMMAND_FAILED;
    }
    if (fflush(stdout) != 0 || ferror(stdout)) {
        fputs("magpiectl: standard output cannot be written\n", stderr);
        return SUBCOMMAND_FAILED;
    }
    return (int)status;
}
