/*
 * pool_counts.h - counts the requests for the keys of each pool.
 *
 * Each worker has its own counts, and is their only writer. A read counts at the key's primary.
 * Tested in t/system/pools.py.
 */
#pragma once
#include "types/pools.h"
#include <stdatomic.h>

enum pool_count {
    POOL_HITS,
    POOL_MISSES,
    POOL_NEAR_HITS, /* these two were answered by a gateway, and are not in the others */
    POOL_NEAR_MISSES,
    POOL_REFUSALS,
    POOL_QUORUM_COMMANDS,
    POOL_REFILLS_SAVED, /* these two are waits of refill.h, at the primary */
    POOL_REFILLS_IN_VAIN,
    POOL_COUNTS
};

struct pool_counts {
    _Atomic uint64_t of[POOL_COUNTS][POOLS_IDS];
};

static inline uint64_t
pool_counts_get(const struct pool_counts *c, unsigned id, enum pool_count which)
{
    return atomic_load_explicit(&c->of[which][id], memory_order_relaxed);
}

static inline void
pool_counts_add_many(struct pool_counts *c, unsigned id, enum pool_count which, uint64_t count)
{
    atomic_store_explicit(&c->of[which][id], pool_counts_get(c, id, which) + count,
                          memory_order_relaxed);
}

static inline void
pool_counts_add(struct pool_counts *c, unsigned id, enum pool_count which)
{
    pool_counts_add_many(c, id, which, 1);
}
