/*
 * record.h - what is held under a key, as a value that travels: to the other nodes that keep a
 * copy, and later into a log.
 *
 * Of two records of one key the higher (version, touches) counts, whatever order they come in; so
 * they may be sent again, and overtake each other.  proto/record_codec turns them into bytes.
 */
#pragma once
#include "base/slice.h"
#include "types/limits.h"
#include <stdbool.h>
#include <stdint.h>

#define RECORD_VERSION_MAX INT64_MAX
#define RECORD_EXPIRES_MAX (INT64_C(1) << 40) /* leaves room to add a difference of clocks */
#define RECORD_HEAT_MAX    3

struct record {
    struct slice key;          /* 1..KEY_MAX bytes */
    struct slice value;        /* ptr NULL with len > 0: it comes in PARTs, or is known */
    int64_t      expires;      /* unix seconds by the sender's clock, 0 never; of a tombstone: when
                                  it may be forgotten */
    uint32_t     client_flags;
    uint16_t     touches;      /* how often its expiry was changed since this version */
    uint64_t     version;      /* 1..RECORD_VERSION_MAX */
    uint64_t     cas;          /* chosen by a client, else 0 */
    uint64_t     request;      /* id of the forwarded command that made it, 0: none */
    uint8_t      heat;         /* 0..RECORD_HEAT_MAX: how often it was hit lately; a hint */
    bool         tombstone;    /* the key was deleted; there is no value */
    bool         only_over;    /* of a tombstone: it matters only to who holds something older */
    bool         stale;        /* marks of the meta commands, as the store keeps them */
    bool         win_sent;
    bool         key_binary;   /* a client sent the key as base64 */
    bool         known;        /* the value is not sent: the receiver has it under this version */
};
