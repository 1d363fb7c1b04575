/*
 * store_pools.h - counts what each pool (types/pools.h) stores, and applies its reserve and max.
 *
 * A pool's use is its memory plus its room on flash, with the copies of other nodes' keys. A share
 * is that part of the memory and of the flash file. A size is multiplied by this node's part of the
 * cluster.
 *
 * While the use is below the reserve, eviction takes nothing of the pool. With flash, that covers
 * items in memory up to reserve_memory_bytes. A pool above its max loses its items first.
 *
 * Any thread. Tested in t/unit/node/core/pool_count.c and pool_limits.c.
 */
#pragma once
#include "types/pools.h"

struct store;

/* Puts a table in force; NULL: none. Stores the pointer; it must outlive the store. If the prefixes
 * have changed, store_tick() counts the items again. No key may be locked by the caller. */
void store_set_pools(struct store *s, const struct pools *table);
/* Sets this node's part of all records in the cluster, of POOLS_WHOLE. It starts as the whole.
 * All limits are multiplied by growth, for the records that it has in place of absent members. */
void store_set_pools_part(struct store *s, uint32_t part, float growth);

struct store_pool_stats {
    uint64_t items;        /* as curr_items counts them */
    uint64_t memory_bytes; /* of their chunks, so a little more than `bytes` counts */
    uint64_t flash_bytes;  /* of values, with their keys and headers */
    uint64_t evictions;    /* since the name got its id, or since store_reset_stats() */
    /* On this node, for memory_bytes + flash_bytes; 0: none. */
    uint64_t reserve_bytes, max_bytes;
    uint64_t reserve_memory_bytes; /* the most of the reserve that may be in memory */
    bool is_reserve_cut;           /* it is less than the pool asks for: the node is too small */
    bool is_estimate;              /* of items and bytes, while the items are counted again */
};

/* Returns zeros for an id that the table in force does not have. */
struct store_pool_stats store_pool_stats(struct store *s, unsigned id);

enum store_pool_state { STORE_POOL_ORDINARY, STORE_POOL_RESERVED, STORE_POOL_EXCESS };

/* Returns whether the key's pool is below its reserve or above its max. Takes no lock. */
enum store_pool_state store_pool_state(const struct store *s, struct slice key);

static inline bool
store_pool_is_reserved(const struct store *s, struct slice key)
{
    return store_pool_state(s, key) == STORE_POOL_RESERVED;
}

/* The pools in one state that have values on flash. */
struct store_pool_set {
    unsigned count;
    uint16_t id[POOLS_IDS];
};

void store_pools_on_flash(struct store *s, enum store_pool_state state, struct store_pool_set *ret);
/* Returns their share of the live bytes in a region of the flash file, 0 to 1. */
double store_pools_share_of_region(const struct store *s, const struct store_pool_set *set,
                                   uint32_t region);
