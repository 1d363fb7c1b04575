/*
 * resp.h - parses commands and writes replies of the Redis protocol (RESP2, RESP3, inline).
 *
 * No sockets, no clock, no allocation.  A zeroed parser is ready to use.  Behaviour follows Redis
 * 7.0, except as listed in doc/protocol.md.
 *
 * A command must be complete in the input.  Multi-key commands are the exception: they yield one
 * command per key, as in text.h.  MGET starts with a command that writes the array header.  For
 * DEL, EXISTS, UNLINK and MSET, each key (a part) gets a one-letter result, and the caller combines
 * them with resp_sum_add() and resp_write_sum().
 */
#pragma once
#include "base/slice.h"
#include "types/command.h"
#include "types/reply.h"

#define RESP_WORDS_MAX  48           /* arguments kept; multi-key commands may have more */
#define RESP_INLINE_MAX (64u << 10)  /* bytes of a line */
#define RESP_BULK_MAX   (512u << 20) /* bytes of a bulk string; more is a protocol error */
#define RESP_COUNT_MAX  (1u << 20)   /* words of a command */
#define RESP_PART_MAX   1            /* bytes of a part's result */
#define RESP_MULTI_BYTES (16u << 20) /* of the commands after MULTI, on top of the longest one */
#define RESP_DIGEST_BYTES 16u        /* of a value's XXH3 in hexadecimal */

enum redis_verb {
#define REDIS(id, ...) REDIS_##id,
#include "types/redis_commands.def"
    REDIS_VERBS
};

/* The row of redis_commands.def. */
struct resp_row {
    const char *name;
    int         arity, first, last, step;
    enum { RESP_READ, RESP_WRITE, RESP_NONE } access;
    enum { RESP_BY_OP, RESP_OPEN } tenants;
    const char *help;
};
const struct resp_row *resp_row(enum redis_verb verb);

/* Refused commands that would have changed the meaning of later ones.  Clients often send on
 * without reading the error, so the later commands are refused too. */
enum resp_bar {
    RESP_BAR_SELECT = 1, /* of a database other than 0, until SELECT 0 */
};

struct resp_parser {
    uint8_t  verb;      /* in_keys: the command */
    bool     in_keys;   /* the input starts with the rest of a multi-key command */
    bool     is_inline : 1; /* that command is inline */
    bool     at_queue : 1;  /* the input starts with the queue of an EXEC; set by its handler */
    bool     line_end;  /* the previous argument's CRLF is not yet consumed */
    bool     three;     /* RESP3; set by the HELLO handler */
    bool     is_refused; /* the command is being skipped, and is refused at its end */
    uint8_t  refusal;   /* is_refused: an enum resp_refusal */
    uint8_t  barred;    /* bits of enum resp_bar */
    uint32_t left;      /* remaining keys or pairs */
    uint32_t line;      /* bytes left of the line, without its end */
    uint32_t skip;      /* arguments to discard */
};

/* command.opcode: the reply type.  The numbers are part of the cluster protocol. */
enum resp_shape {
    RESP_VALUE = 0,  /* a value, or null */
    RESP_STATUS = 1, /* +OK, or null */
    RESP_FLAG = 2,   /* 1 or 0 */
    RESP_PART = 3,   /* one letter */
    RESP_NUMBER = 4, /* reply.number, signed */
    RESP_LENGTH = 5, /* reply.value_len, or 0 */
    RESP_TTL = 6,    /* seconds; -1: no expiry; -2: not found */
    RESP_PTTL = 7,   /* the same in ms */
    RESP_LIST = 8,   /* header of an array of command.delta replies */
    RESP_PONG = 9,
    RESP_RAW = 10,  /* the value is the reply */
    RESP_TYPE = 11, /* string or none */
    RESP_TIME = 12, /* command.delta, in ms */
    RESP_SHAPES = 15, /* a mask */
    RESP_THREE = 16, /* a bit: reply in RESP3 */
};

/* command.opaque: bits that change what a command does. */
enum resp_option {
    RESP_RETURN = 1,   /* set, delete: return the old value; transaction: it reads that */
    RESP_KEEP_TTL = 2, /* set */
    RESP_IF_NEVER = 4, /* expire: only if the key has no expiry (NX) */
    RESP_IF_TIMED = 8, /* only if it has one (XX) */
    RESP_IF_LATER = 16,
    RESP_IF_SOONER = 32,
    RESP_ALL_KEYS = 64, /* OP_SCAN_KEYS: KEYS. The pattern is in args, the cursor in cas, and
                           COUNT in delta */
    RESP_IF_EQUAL = 128, /* set, delete: only if the value is command.args */
    RESP_IF_UNEQUAL = 256,
    RESP_BY_DIGEST = 512, /* command.args is the digest of a value */
    RESP_COMPOUND = 1024, /* only a transaction executes it: resp_transaction.h */
};

/* command.opaque of OP_ERROR with RPL_REDIS_REFUSED: the message; %s stands for command.args. */
enum resp_refusal {
    RESP_ARITY,
    RESP_SYNTAX,
    RESP_NOT_INTEGER,
    RESP_BAD_EXPIRE,
    RESP_NO_DECREMENT,
    RESP_NO_DATABASE,
    RESP_BAD_OPTION,
    RESP_OPTIONS_NX,
    RESP_OPTIONS_GT,
    RESP_BAD_KEY,
    RESP_TOO_LONG,
    RESP_UNAUTH,
    RESP_BAD_CURSOR,
    RESP_LONG_PATTERN,
    RESP_NO_WATCH,
    RESP_MULTI_NESTED,
    RESP_MULTI_LONG,
    RESP_EXEC_ALONE,
    RESP_DISCARD_ALONE,
    RESP_EXEC_ABORTED,
    RESP_OTHER_DATABASE,
    RESP_BAD_CONDITION,
    RESP_BAD_DIGEST,
    RESP_DELEX_ARITY,
    RESP_DENIED,
    RESP_WRONG_COUNT, /* this and the following close the connection */
    RESP_WRONG_BULK,
    RESP_WRONG_SIGIL,
    RESP_WRONG_QUOTES,
    RESP_WRONG_INLINE,
    RESP_WEB_PAGE,
    RESP_UNAUTH_COUNT,
    RESP_UNAUTH_BULK,
    RESP_NO_REPLY_MODE,
    RESP_REFUSALS
};

enum resp_result {
    RESP_CMD,   /* *ret holds a command; *used bytes were consumed */
    RESP_OWN,   /* the same for OP_REDIS, a connection or server command: the verb is in opcode
                   (REDIS_VERBS: unknown), the arguments in *words */
    RESP_SUM,   /* parts of one command follow; combine their results */
    RESP_TOTAL, /* the parts are complete */
    RESP_SKIP,  /* discard the next *skip bytes */
    RESP_EMPTY, /* empty command; *used bytes were consumed */
    RESP_ROOM,  /* call again with *used bytes in env->room */
    RESP_MORE,  /* incomplete; call again with these bytes and more */
};

/* The parser's environment. */
struct resp_env {
    int64_t now_ms;    /* time of day */
    size_t  word_max;  /* bytes per command; longer ones are rejected, not buffered */
    char   *room;      /* scratch buffer for quoted arguments, or NULL */
    size_t  room_size;
    /* True if the store accepts an item of these sizes.  NULL: any. */
    bool  (*fits)(const void *arg, size_t key_len, size_t value_len);
    const void *arg;
    /* False refuses a multi-key command as a whole, before its first key runs.  May be NULL. */
    bool  (*allows)(void *client, enum redis_verb verb, struct slice key);
    void   *client;
};

struct resp_words {
    struct slice word[RESP_WORDS_MAX];
    uint32_t     count; /* may exceed RESP_WORDS_MAX */
};

/*
 * Parses at most one command.  in is not empty and starts with the bytes not yet consumed.
 *
 * Sets all members of *ret before meta; a value is in ret->value, with has_value.  Slices point
 * into in, env->room or ret->key_room, which holds a key that was longer than KEY_MAX: its start
 * and a digest of the whole.  Invalid input yields OP_ERROR with its reply.
 */
enum resp_result resp_parse(struct resp_parser *p, const struct resp_env *env, struct slice in,
                            struct resp_words *words, struct command *ret, size_t *used,
                            uint64_t *skip);

/* Returns the name under which a key of more than KEY_MAX bytes is stored.  It is in room. */
struct slice resp_shorten_key(struct slice key, char room[KEY_MAX]);

/* Builds a command from arguments of valid arity.  False if the caller handles it (RESP_OWN). */
bool resp_build(enum redis_verb verb, const struct resp_env *env,
                const struct resp_words *words, struct command *ret);
/* Tracks p->barred.  Returns true if that decides the command; *ret then holds its reply. */
bool resp_intercept(struct resp_parser *p, enum redis_verb verb, const struct resp_words *words,
                    struct command *ret);
/* Returns why commands on keys are refused now, or RESP_REFUSALS if they are not. */
enum resp_refusal resp_barred(const struct resp_parser *p);
/* Looks up a command name, ignoring case.  Returns REDIS_VERBS if unknown. */
enum redis_verb resp_verb(struct slice word);
/* True if word equals name, ignoring case.  name is in lower case. */
bool resp_is(struct slice word, const char *name);
/* Parses as Redis does: no spaces, "+" or leading zeros.  On false *ret is unchanged. */
bool resp_integer(struct slice text, int64_t *ret);
/* Turns *c into an error reply. */
void resp_refuse(struct command *c, enum resp_refusal why, struct slice about);

/* -- replies ----------------------------------------------------------------------------------- */

/* As text_write_head(), for PROTO_RESP. */
size_t resp_write_head(const struct command *c, const struct reply *r, char *out);
/* As text_write_tail(). */
size_t resp_write_tail(const struct command *c, const struct reply *r, char *out);

/* Combined result of a multi-key command. */
struct resp_sum {
    uint64_t count;  /* keys found or stored */
    char     failed; /* the letter of the first failure; 0: there is none */
};
/* Adds the results of parts. */
void resp_sum_add(struct resp_sum *s, struct slice answers);
/* Writes the combined reply. */
size_t resp_write_sum(const struct resp_sum *s, enum redis_verb verb, char *out);
