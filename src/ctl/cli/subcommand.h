/*
 * subcommand.h - parses magpiectl's arguments and dispatches to a subcommand.
 *
 * The command line, shell, --help and completion share one table of subcommands and one of options.
 * Tested in t/system/ctl.py.
 */
#pragma once
#include "base/clock.h"
#include "base/err.h"
#include "ctl/cli/profile.h"
#include "net/client/text_client.h"
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define SUBCOMMAND_PLACE           "127.0.0.1:11211" /* the default server */
#define SUBCOMMAND_SERVER_VARIABLE "MAGPIE_SERVER"   /* overrides it */

/* Exit codes of the program. */
enum subcommand_exit {
    SUBCOMMAND_OK = 0,
    SUBCOMMAND_NO = 1,     /* no such key, not stored, not in sync, damaged */
    SUBCOMMAND_USAGE = 2,
    SUBCOMMAND_FAILED = 3, /* no server, or it answered with an error */
};

/* Bit flags. */
enum subcommand_option {
    SUBCOMMAND_TTL = 1,
    SUBCOMMAND_RATE = 2,
    SUBCOMMAND_PREFIX = 4,
    SUBCOMMAND_DRY_RUN = 8,
    SUBCOMMAND_WAIT = 16, /* run() is called even if connecting failed; it reconnects */
    SUBCOMMAND_VERIFY = 32,
    SUBCOMMAND_DUMP = 64,
    SUBCOMMAND_VALUES = 128,
    SUBCOMMAND_ALL = 256,
    SUBCOMMAND_BASE64 = 512,
    SUBCOMMAND_COUNT = 1024,
    SUBCOMMAND_NODES = 2048,
    SUBCOMMAND_PORT = 4096,
    SUBCOMMAND_KEYS = 8192,
    SUBCOMMAND_EVERY = 16384,
    SUBCOMMAND_LIMIT = 32768,
    SUBCOMMAND_NO_COUNT = 1 << 24,
    SUBCOMMAND_REPEATED = 1 << 25, /* the options of init that can be repeated */
    SUBCOMMAND_RENEW = 1 << 26,
    SUBCOMMAND_START = 1 << 27,
    SUBCOMMAND_CHECK = 1 << 28,
    SUBCOMMAND_MOVE = 1 << 29, /* --move and --used-within */
    SUBCOMMAND_RESUME = 1 << 30,
    /* Allowed with every subcommand. */
    SUBCOMMAND_JSON = 1 << 16,
    SUBCOMMAND_SERVER = 1 << 17,
    SUBCOMMAND_TIMEOUT = 1 << 18,
    SUBCOMMAND_HELP = 1 << 19,
    SUBCOMMAND_VERSION = 1 << 20,
    SUBCOMMAND_WAY = 1 << 21, /* any TLS or login option */
    SUBCOMMAND_TLS = 1 << 22,
    SUBCOMMAND_INSECURE = 1 << 23,
};
#define SUBCOMMAND_NO_COPY (1u << 31) /* beyond the range of an enum */
#define SUBCOMMAND_ANYWHERE                                                                        \
    (SUBCOMMAND_JSON | SUBCOMMAND_SERVER | SUBCOMMAND_TIMEOUT | SUBCOMMAND_HELP |                  \
     SUBCOMMAND_VERSION | SUBCOMMAND_WAY | SUBCOMMAND_TLS | SUBCOMMAND_INSECURE)
/* The options from this bit on are newer than abbreviations such as --s, which scripts may use. */
#define SUBCOMMAND_FIRST_NEWER SUBCOMMAND_REPEATED
#define SUBCOMMAND_REPEATED_MAX 1536 /* more than the prefixes and users that pools may have */

/* How a verb uses the server. Only a server that the profile has chosen is replaced or refused. */
enum subcommand_use {
    USE_ANY_NODE,   /* connected; to the profile's next server if the first is dead */
    USE_ONE_NODE,   /* connected, and never to another server: the verb changes this one */
    USE_NAMED_NODE, /* the same, and the profile may only choose this machine's node */
    USE_LATER,      /* like USE_ANY_NODE, but run() connects */
    USE_LATER_ONE,  /* like USE_ONE_NODE, but run() connects */
    USE_NO_PROFILE, /* not connected; an invalid profile does not stop the verb */
    USE_BY_WORD,    /* run() calls server_choice_open() if its first word needs a server */
};

struct demo;

/* State shared by all lines of a shell. A command line is a session of one line. */
struct subcommand_session {
    const char  *place;          /* default server; NULL: the profile's */
    const char  *timeout;        /* as it was given, or NULL */
    const struct connector *way; /* default TLS and login options */
    const struct connector *outsider; /* the same for servers that the profile lacks */
    struct demo *demo;           /* NULL outside a demo */
    bool         place_is_from_profile;
    bool         in_shell;
    bool         at_prompt;      /* true if a user types the lines */
    bool         json;           /* true if --json is the default */
    bool         is_over;        /* true after "exit" */
};

struct subcommand_call {
    struct text_client         link;
    struct connector           members; /* connects to the other nodes of the link's cluster */
    struct connector           outsider; /* connects to other servers, without the profile */
    struct connector           opened;   /* owns what these connectors borrow */
    struct profile             profile;
    bool                       server_is_from_profile;
    struct subcommand_session *session;
    int                        argc; /* arguments after the subcommand */
    char                     **argv;
    unsigned                   given; /* enum subcommand_option */
    /* Values of options; NULL if not given. */
    const char *ttl, *rate, *prefix, *wait, *count, *nodes, *port, *keys, *every, *limit;
    const char *server, *timeout;
    const char *move, *used_within;
    struct connector_options way;
    struct {
        const char *name, *value;
    } repeated[SUBCOMMAND_REPEATED_MAX]; /* see subcommand_next_value() */
    unsigned repeated_count;
};

/* Argument types, for completion. */
enum subcommand_words {
    WORDS_ANY,
    WORDS_NODE,
    WORDS_REGION,
    WORDS_FILE,
    WORDS_STATS,
    WORDS_LOGS,
    WORDS_SHELLS,
    WORDS_KEYS,
};

struct subcommand {
    const char           *name;
    const char           *group;    /* heading in the help; NULL: an alias of the row before */
    int                   min, max; /* number of arguments */
    unsigned              takes;    /* enum subcommand_option, without SUBCOMMAND_ANYWHERE */
    enum subcommand_use   use;
    enum subcommand_words words;
    const char           *usage;
    const char           *help;
    /* Reports on stdout and stderr; d explains errors. */
    err_t (*run)(struct subcommand_call *c, enum subcommand_exit *ret, struct err_detail *d);
};

struct subcommand_option_row {
    const char *name;  /* without its dashes */
    char        letter; /* 0: none */
    const char *value; /* name of its value; NULL if it takes none */
    unsigned    sets;  /* enum subcommand_option; the lowest bit identifies the option */
    size_t      at;    /* offset of its value in struct subcommand_call */
    const char *help;
};

/* Ends with a row without a name. */
extern const struct subcommand_option_row subcommand_options[];

/* Ignores case. Returns NULL if not found. */
const struct subcommand *subcommand_find(const struct subcommand *table, const char *name);
/* True if the verb accepts the option; for NULL, if every verb does. */
bool subcommand_takes(const struct subcommand *verb, const struct subcommand_option_row *o);
/* Returns the next value of a repeated option, or NULL; "" if it takes none. *at starts as 0. */
const char *subcommand_next_value(const struct subcommand_call *c, const char *name, unsigned *at);
/* Runs a command line and returns the exit code. argv[0] is the program name. Reorders argv.
 * Prints errors to standard error. */
int subcommand_run(const struct subcommand *table, struct subcommand_session *s, int argc,
                   char **argv);
/* Sets the error for an unknown verb, with a suggestion if there is one. */
err_t subcommand_refuse(const struct subcommand *table, const char *typed, struct err_detail *d);

/* -- subcommand_help.c ------------------------------------------------------------------------- */

/* These print to standard output. The rows of one group must be consecutive. */
void subcommand_help_overview(const struct subcommand *table);
void subcommand_help_options(void);
void subcommand_help_verb(const struct subcommand *table, const struct subcommand *verb);
/* These return the name that the user most likely meant, or NULL. An option has no dashes; it is
 * one of the verb's unless verb is NULL. */
const char *subcommand_help_nearest_verb(const struct subcommand *table, const char *typed);
const char *subcommand_help_nearest_option(const struct subcommand *verb, const char *typed);
