/*
 * resp.h - the protocol of Redis (RESP2, RESP3, and lines typed by hand): bytes to commands, and
 * answers to bytes.
 *
 * No sockets, no clock, no allocation: the caller owns every byte.  A parser is a plain value; a
 * zeroed one is ready to use.  Behaviour follows Redis 7.0 save for what doc/protocol.md
 * lists.
 *
 * A command must lie in the input whole, but for those of many keys: these are handed out one
 * command a key, as the retrievals of text.h are.  MGET begins with a command that writes the head
 * of the list.  DEL, EXISTS, UNLINK and MSET have one answer for all keys: it is for the caller to
 * make it of those to their parts, each of which is a single letter (resp_part, resp_write_sum).
 */
#pragma once
#include "base/slice.h"
#include "types/command.h"
#include "types/reply.h"

#define RESP_WORDS_MAX  48           /* words that are looked at, but for keys and their values */
#define RESP_INLINE_MAX (64u << 10)  /* bytes of a line */
#define RESP_BULK_MAX   (512u << 20) /* bytes of a word: who announces more is not listened to */
#define RESP_COUNT_MAX  (1u << 20)   /* words of a command */
#define RESP_PART_MAX   1            /* bytes of an answer to a part */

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
    const char *help;
};
const struct resp_row *resp_row(enum redis_verb verb);

/* What a parser remembers between calls. */
struct resp_parser {
    uint8_t  verb;      /* in_keys: whose they are */
    bool     in_keys;   /* the rest of a command of many keys lies at the front of the input */
    bool     is_inline; /* ... in a line */
    bool     line_end;  /* the end of the word before, of a part, is still in front */
    bool     three;     /* RESP3: set by who answers HELLO */
    bool     too_long;  /* the command is being skipped, and is refused at its end */
    uint32_t left;      /* keys, or pairs, that are to come */
    uint32_t line;      /* bytes left of the line, without its end */
    uint32_t skip;      /* words to throw away */
};

/* command.opcode: how a command is answered.  These numbers travel between nodes. */
enum resp_shape {
    RESP_VALUE = 0,  /* a value, or none */
    RESP_STATUS = 1, /* +OK, or none */
    RESP_FLAG = 2,   /* 1 or 0 */
    RESP_PART = 3,   /* one letter */
    RESP_NUMBER = 4, /* reply.number, signed */
    RESP_LENGTH = 5, /* reply.value_len, or 0 */
    RESP_TTL = 6,    /* seconds, -1 for ever, -2 not there */
    RESP_PTTL = 7,   /* the same in ms */
    RESP_LIST = 8,   /* the head of a list of command.delta answers */
    RESP_PONG = 9,
    RESP_SHAPES = 15, /* a mask */
    RESP_THREE = 16, /* a bit: in the words of RESP3 */
};

/* command.opaque: bits that change what a command does. */
enum resp_option {
    RESP_RETURN = 1,   /* set: answer with the value before */
    RESP_KEEP_TTL = 2, /* set */
    RESP_IF_NEVER = 4, /* expire: if the key lives for ever */
    RESP_IF_TIMED = 8, /* ... if it does not */
    RESP_IF_LATER = 16,
    RESP_IF_SOONER = 32,
};

/* command.opaque of OP_ERROR with RPL_REDIS_REFUSED: what is said; %s stands for command.args. */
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
    RESP_STRANGER,
    RESP_WRONG_COUNT, /* from here on the connection ends */
    RESP_WRONG_BULK,
    RESP_WRONG_SIGIL,
    RESP_WRONG_QUOTES,
    RESP_WRONG_INLINE,
    RESP_WEB_PAGE,
    RESP_STRANGER_COUNT,
    RESP_STRANGER_BULK,
    RESP_REFUSALS
};

enum resp_result {
    RESP_CMD,   /* *ret holds a command; *used bytes are behind you */
    RESP_OWN,   /* the same with OP_REDIS, which is about the connection or the node: its verb is in
                   opcode (REDIS_VERBS: unknown), its words are in *words */
    RESP_SUM,   /* parts of one command follow, whose answers are to be one */
    RESP_TOTAL, /* that was the last of them */
    RESP_SKIP,  /* throw *skip bytes away that come next */
    RESP_EMPTY, /* nothing was said; *used bytes are behind you */
    RESP_ROOM,  /* call again with a room of *used bytes */
    RESP_MORE,  /* it is not all there; call again with these bytes and more */
};

/* What the parser has to know. */
struct resp_world {
    int64_t now_ms;    /* time of day */
    size_t  word_max;  /* bytes that a command may have: longer ones are refused, not waited for */
    char   *room;      /* for words in quotes; NULL: there is none */
    size_t  room_size;
};

struct resp_words {
    struct slice word[RESP_WORDS_MAX];
    uint32_t     count; /* all of them: may be more */
};

/*
 * Parses at most one command from the front of in, which is not empty, and has what the last call
 * left of it.
 *
 * Of *ret everything in front of meta is set; a value is in ret->value, with has_value.  Words are
 * lent as in and the room are.  What is wrong is OP_ERROR with its answer.
 */
enum resp_result resp_parse(struct resp_parser *p, const struct resp_world *world, struct slice in,
                            struct resp_words *words, struct command *ret, size_t *used,
                            uint64_t *skip);

/*
 * Makes a command of words, of which there are as many as the verb wants.  False: it is for the
 * caller (RESP_OWN).
 */
bool resp_build(enum redis_verb verb, const struct resp_world *world,
                const struct resp_words *words, struct command *ret);
/* The verb of a word, whatever its case; REDIS_VERBS: there is none. */
enum redis_verb resp_verb(struct slice word);
/* True if the word is the name, which is in small letters, whatever its case. */
bool resp_is(struct slice word, const char *name);
/* A number as Redis reads it: no blanks, no "+", no needless zeros.  On false *ret is untouched. */
bool resp_integer(struct slice text, int64_t *ret);
/* Turns *c into a refusal. */
void resp_refuse(struct command *c, enum resp_refusal why, struct slice about);

/* -- answers ----------------------------------------------------------------------------------- */

/* As text_write_head(), for PROTO_RESP. */
size_t resp_write_head(const struct command *c, const struct reply *r, char *out);
/* As text_write_tail(). */
size_t resp_write_tail(const struct command *c, const struct reply *r, char *out);

/* What the answers to the parts of a command come to. */
struct resp_sum {
    uint64_t count;  /* keys that were there, or are now */
    char     failed; /* the letter of the first failure; 0: there is none */
};
/* Adds answers to parts. */
void resp_sum_add(struct resp_sum *s, struct slice answers);
/* Writes the answer to all of it. */
size_t resp_write_sum(const struct resp_sum *s, enum redis_verb verb, char *out);
