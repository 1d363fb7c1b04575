/*
 * command.h - represents a parsed command, independent of its protocol.
 *
 * The parsers in proto/ fill it, node/ executes it, and the writers in proto/ use it to format the
 * reply. Tested in t/unit/types/tables.c.
 */
#pragma once
#include "base/slice.h"
#include "types/limits.h"
#include "types/reply.h"
#include <stdbool.h>
#include <stdint.h>

enum op {
#define COMMAND(id, ...) OP_##id,
#include "types/commands.def"
    OPS
};

_Static_assert(OP_ERROR == 0, "a zeroed command is invalid");

enum command_kind { KIND_RETRIEVE, KIND_STORE, KIND_MODIFY, KIND_META, KIND_ADMIN };

enum command_flag {
    CMD_KEY = 1,        /* has one key, and runs on that key's primary */
    CMD_VALUE = 2,      /* stores a value that follows it */
    CMD_MULTIGET = 4,   /* in text, one line may have several keys */
    CMD_READ = 8,       /* answers from the item; a retry executes it again */
    CMD_WRITE = 16,     /* may change a record, so it needs the write-ahead log */
    CMD_CHEAP = 32,     /* takes as little of a time slice as a get */
    CMD_RESP_ONLY = 64, /* other nodes may forward it only for Redis clients */
    CMD_MAY_MISS = 128, /* a miss is a valid reply if its primary cannot be asked */
    CMD_PAYLOAD = 256,  /* only between nodes: it has no key, and its arguments are its value */
    CMD_TRANSACTION = 512, /* its value holds Redis commands: proto/resp_transaction.h */
    CMD_TENANT = 1024,       /* open to tenants: node/session/rights.h */
    CMD_TENANT_FORMS = 2048, /* only the forms that rights.c lists are */
    CMD_REGION = 4096,       /* of the tenants, only other regions may send it: region_codec.h */
};

/* The columns of commands.def that need no higher layer. */
struct op_row {
    const char       *word, *help;
    enum command_kind kind;
    uint16_t          flags;
    uint8_t           wire;
};

extern const struct op_row op_rows[OPS];

/* Returns the command's name in the text protocol, or NULL. */
static inline const char *
op_word(enum op op)
{
    return op_rows[op].word;
}

static inline enum command_kind
op_kind(enum op op)
{
    return op_rows[op].kind;
}

static inline bool
op_has(enum op op, enum command_flag flag)
{
    return (op_rows[op].flags & flag) != 0;
}

#define COMMAND_CLUSTER_KEY "AmazonElastiCache:cluster" /* auto discovery, unless an item has it */

enum protocol { PROTO_TEXT, PROTO_META, PROTO_BINARY, PROTO_RESP };

/* A bit of meta.has for a flag letter, 'A'..'z'. */
#define META_BIT(letter) (UINT64_C(1) << ((letter) - 'A'))

/* Arguments of meta commands. */
struct meta_args {
    uint64_t     has;                     /* META_BIT of every flag given, F, T, C, D, J included */
    char         returned[META_FLAGS_MAX]; /* flag letters in the order asked */
    uint8_t      returned_count;
    char         mode;                    /* first character of M, or 0 */
    uint8_t      at_t, at_T, at_N, at_R;  /* position among the flags, from 1; 0: absent. They
                                             take effect in that order */
    int32_t      ttl;                     /* T: seconds as sent */
    int32_t      vivify_ttl;              /* N */
    int32_t      recache_ttl;             /* R */
    uint64_t     new_cas;                 /* E */
    struct slice opaque;                  /* O, without the letter */
    struct slice key_sent;                /* key as the client wrote it (base64 with b) */
};

/* The slices are valid until the parser's input moves; a decoded base64 key is in key_room.
 * Unused fields are zero, but meta and key_room are undefined unless protocol is PROTO_META or key
 * is in key_room. */
struct command {
    enum op         op;
    enum protocol   protocol;
    bool            quiet;        /* text: noreply; meta: q; binary: the ...Q form */
    bool            last;         /* retrieval in text: last key of its line, END follows */
    bool            has_value;    /* value_len bytes follow (then "\r\n", unless binary); resp: they
                                     are in value */
    bool            close_after;  /* the connection ends once this is answered */
    bool            key_binary;   /* meta: the key came as base64 */
    enum reply_code error;        /* OP_ERROR: the answer; flush_all: RPL_BAD_EXPTIME, or 0 */
    uint8_t         opcode;       /* binary: as received; resp: how it is answered (resp.h) */
    uint32_t        opaque;       /* binary: as received, in host order of its bytes; resp:
                                     options */
    uint32_t        client_flags;
    uint32_t        value_len;    /* bytes */
    int64_t         exptime;      /* as sent: 0 never, < 0 expired, <= 30 days relative, else
                                     unix */
    bool            has_exptime;  /* flush_all, gat, touch; binary incr: false = do not create;
                                     text add: see meta_is_restore() */
    uint64_t        cas;          /* compare with this: OP_CAS, meta C; binary: any, 0 is none */
    union {
        uint64_t    delta;        /* incr, decr, ma; level of "verbosity", MB of "cache_memlimit";
                                     OP_COUNT: signed; a transaction: replies to EXEC, or 0 */
        uint64_t    ticket;       /* a forwarded read: see peer_has_ticket() */
    };
    union {
        uint64_t    initial;      /* binary incr/decr and ma J */
        uint64_t    tag;          /* a forwarded read: see peer_may_have_tag() */
    };
    uint64_t        hash;         /* of the key; filled by the session */
    uint64_t        request;      /* original id of a retried forwarded command; 0: none */
    struct slice    key;
    struct slice    value;        /* filled by the session when all of it is in the buffer */
    struct slice    args;         /* ADMIN: the line after the command name, including noreply;
                                     binary stat: the key; SASL: mechanism in key, data in value */
    struct meta_args meta;
    char            key_room[KEY_MAX]; /* a decoded base64 key, or a shortened one */
};

/* True if a meta command has the flag. */
static inline bool
command_has_flag(const struct command *c, char letter)
{
    return (c->meta.has & META_BIT(letter)) != 0;
}

/* True for each key of a text multiget except the last. */
static inline bool
command_has_more_keys(const struct command *c)
{
    return !c->last && c->protocol == PROTO_TEXT && op_has(c->op, CMD_MULTIGET);
}
