/*
 * dropping.h - drops an untouched version of a key from a store, for tests.
 */
#pragma once
#include "store/store_replication.h"

static inline void
dropping_end(struct store_ctx *c, struct slice key, uint64_t version)
{
    (void)store_drop_record(c, &(struct store_record){ .key = key, .version = version },
                            STORE_DROP_ENDED);
}

static inline void
dropping_hand_off(struct store_ctx *c, struct slice key, uint64_t version)
{
    (void)store_drop_record(c, &(struct store_record){ .key = key, .version = version },
                            STORE_DROP_HANDED_OFF);
}

/* Returns true if the store has no room for the record, which then counts as evicted. */
static inline bool
dropping_declines(struct store_ctx *c, const struct store_record *r)
{
    return store_lacks_room_for(c, r) && store_drop_record(c, r, STORE_DROP_DECLINED);
}
