/*
 * reply.h - represents the result of a command; proto/ encodes it.
 *
 * Tested in t/unit/types/tables.c.
 */
#pragma once
#include "base/slice.h"
#include <stdbool.h>
#include <stdint.h>

enum reply_code {
#define REPLY(id, ...) RPL_##id,
#include "types/replies.def"
    REPLIES
};

/* The line of the classic protocol without "\r\n", or NULL. */
const char *reply_text(enum reply_code code);
/* The two letters of the meta protocol, or NULL. */
const char *reply_meta(enum reply_code code);
/* The status of the binary protocol. */
uint16_t reply_status(enum reply_code code);
/* True for errors, which are sent even for quiet meta commands. */
static inline bool
reply_is_error(enum reply_code code)
{
    return code >= RPL_ERROR;
}

/* True if a tenant lacks the right to the command. */
static inline bool
reply_is_denial(enum reply_code code)
{
    return code >= RPL_DENIED_KEY && code <= RPL_DENIED_COMMAND;
}

/* Says that a client is computing a missing key: node/core/refill.h. */
struct reply_claim {
    uint64_t word;        /* node/core/claim.h */
    uint32_t refill_usec; /* of the key's pool */
    uint32_t left_usec;   /* until its deadline; 0: this read has taken it */
};

/* The code and the command determine which fields are valid. */
struct reply {
    enum reply_code code;
    bool            has_item;     /* the fields that describe the item are valid */
    bool            fetched;      /* meta h: hit before this command */
    bool            won;          /* meta W */
    bool            stale;        /* meta X */
    bool            sent;         /* meta Z: another client holds the token */
    bool            key_binary;   /* the item's key was stored as base64: k answers base64 and b */
    bool            is_hot;       /* ON_FLASH: the value belongs in memory */
    uint32_t        client_flags;
    uint32_t        value_len;    /* bytes of the value that follows (HIT), or meta s */
    int64_t         ttl;          /* seconds left, -1 never: meta t (before or after T: decided);
                                     OP_LOOK: ms */
    uint32_t        idle;         /* meta l: seconds since the last access */
    uint64_t        cas;
    union {
        uint64_t    number;       /* RPL_NUMBER */
        uint64_t    version;      /* HIT of a read: of the item; 0: the value is no item's */
    };
    union {
        struct slice value;       /* HIT: the bytes, if they are not pinned; BLOB: the bytes */
        uint64_t    place;        /* ON_FLASH: see live_map.h */
        struct reply_claim claim; /* CLAIMED */
    };
    void           *pinned;       /* HIT: the item, if sent directly from the slab; else NULL */
};
