/*
 * verbs.h - what magpiectl can be told to do: one table of verbs and one of options, for the
 * command line, the prompt of the shell, --help and completion alike.
 */
#pragma once
#include "base/clock.h"
#include "base/err.h"
#include "net/ask.h"
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* Exit codes of the program. */
enum verbs_exit {
    VERBS_OK = 0,
    VERBS_NO = 1,     /* no such key, not stored, not in sync, damaged */
    VERBS_USAGE = 2,
    VERBS_FAILED = 3, /* no server, or it answered with an error */
};

/* Options; or-ed. */
enum verbs_option {
    VERBS_TTL = 1,
    VERBS_RATE = 2,
    VERBS_PREFIX = 4,
    VERBS_DRY_RUN = 8,
    VERBS_WAIT = 16, /* run() is called although there is no connection, and makes its own */
    VERBS_VERIFY = 32,
    VERBS_DUMP = 64,
    VERBS_VALUES = 128,
    VERBS_ALL = 256,
    VERBS_BASE64 = 512,
    VERBS_COUNT = 1024,
    VERBS_NODES = 2048,
    VERBS_PORT = 4096,
    VERBS_KEYS = 8192,
    VERBS_EVERY = 16384,
    /* These go with every verb. */
    VERBS_JSON = 1 << 16,
    VERBS_SERVER = 1 << 17,
    VERBS_TIMEOUT = 1 << 18,
    VERBS_HELP = 1 << 19,
    VERBS_VERSION = 1 << 20,
    VERBS_WAY = 1 << 21, /* anything on how servers are reached */
    VERBS_TLS = 1 << 22,
    VERBS_INSECURE = 1 << 23,
};
#define VERBS_ANYWHERE \
    (VERBS_JSON | VERBS_SERVER | VERBS_TIMEOUT | VERBS_HELP | VERBS_VERSION | VERBS_WAY | \
     VERBS_TLS | VERBS_INSECURE)

struct demo;

/* What stays from one line of the shell to the next; a command line is a session of one line. */
struct verbs_session {
    const char  *place;    /* the server that is asked if none is named */
    const char  *timeout;  /* as it was given, or NULL */
    const struct way *way; /* how servers are reached if a line does not say it */
    struct demo *demo;     /* its nodes, or NULL */
    bool         in_shell;
    bool         json;     /* also where a line does not say so */
    bool         is_over;  /* "exit" was said */
};

struct verbs_call {
    struct ask            link;
    struct verbs_session *session;
    int                   argc; /* words behind the verb */
    char                **argv;
    unsigned              given; /* enum verbs_option */
    /* Values of options; NULL if not given. */
    const char *ttl, *rate, *prefix, *wait, *count, *nodes, *port, *keys, *every;
    const char *server, *timeout;
    struct way_options way;
};

/* What the words behind a verb are, for completion. */
enum verbs_words {
    WORDS_ANY,
    WORDS_NODE,
    WORDS_FILE,
    WORDS_STATS,
    WORDS_LOGS,
    WORDS_SHELLS,
    WORDS_KEYS,
};

struct verb {
    const char      *name;
    int              min, max; /* words behind it */
    unsigned         takes;    /* enum verbs_option, without VERBS_ANYWHERE */
    bool             is_local; /* no server is asked */
    enum verbs_words words;
    const char      *usage;
    const char      *help;
    /* Reports on stdout and stderr; d explains errors. */
    err_t (*run)(struct verbs_call *c, enum verbs_exit *ret, struct err_detail *d);
};

struct verbs_option_row {
    const char *name;  /* without its dashes */
    char        letter; /* 0: none */
    const char *value; /* what its value is, or NULL: it takes none */
    unsigned    sets;  /* enum verbs_option; the first bit is the option's own */
    size_t      at;    /* of its value in struct verbs_call */
    const char *help;
};

/* Ends with a row without a name. */
extern const struct verbs_option_row verbs_options[];

/* NULL: no such verb. */
const struct verb *verbs_find(const struct verb *table, const char *name);
void verbs_print_help(const struct verb *table);
/*
 * Does what the words of a line say, argv[0] being the program's name; complains on standard error.
 * argv is reordered.  An exit code of the program.
 */
int verbs_run(const struct verb *table, struct verbs_session *s, int argc, char **argv);
