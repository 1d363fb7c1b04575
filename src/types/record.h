/*
 * record.h - represents a key's versioned state, for replication and the write-ahead log.
 *
 * Of two records of one key the higher (version, touches) wins, so duplicates and reordering are
 * harmless. proto/record_codec encodes them. Tested in t/unit/proto/record_codec.c.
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
    uint16_t     touches;      /* rank of the last change of its expiry: store/touch_rank.h */
    uint64_t     version;      /* 1..RECORD_VERSION_MAX */
    uint64_t     cas;          /* chosen by a client, else 0 */
    uint64_t     request;      /* id of the forwarded command that made it, 0: none */
    uint8_t      heat;         /* 0..RECORD_HEAT_MAX: how often it was hit lately; a hint */
    bool         tombstone;    /* the key was deleted; there is no value */
    bool         only_over;    /* of a tombstone: applies only over an older record */
    bool         stale;        /* marks of the meta commands, as the store keeps them */
    bool         win_sent;
    bool         key_binary;   /* a client sent the key as base64 */
    bool         is_new;       /* in its primary's window of eviction; only for CAN_AGES */
    bool         known;        /* the value is not sent: the receiver has it under this version */
};

/* In a file, a change of expiry alone is a record without a value that has these three marks.
 * Releases up to 0.3.0 read it as the deletion of that version. */
static inline bool
record_is_touch(const struct record *r)
{
    return r->tombstone && r->only_over && r->stale;
}

/* In replication, these three marks say that a write has found no key: store_note_miss(). */
static inline bool
record_is_miss(const struct record *r)
{
    return r->tombstone && r->only_over && r->win_sent;
}

/* With a fourth mark, it is a delete for the replica's queue: replicate_deletes.c. */
static inline bool
record_is_region_delete(const struct record *r)
{
    return record_is_miss(r) && r->stale;
}
