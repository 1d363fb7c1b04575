/*
 * pool_limits.h - compares the use of each pool with its reserve and max, for evict_rank.h.
 *
 * A thread sums a pool's counts once its own have drifted by a step. The step shrinks as the pool
 * nears a limit, so the verdict is at most about 1 % late. A verdict changes 2 % after the point at
 * which it would change back, because each change costs new surveys.
 *
 * A neighbour's flood soon ages all items of a pool beyond the store's window. So a pool has a
 * window of its own, which only its own writes advance.
 *
 * Private to store/. Any thread. Tested in t/unit/node/core/pool_limits.c.
 */
#pragma once
#include "store/evict/pool_count.h"

enum pool_flags {
    POOL_RESERVED = 1 << 0,        /* by memory and flash together */
    POOL_RESERVED_MEMORY = 1 << 1, /* and by its memory alone */
    POOL_FILLS_FLASH = 1 << 2,     /* it has that too, and no reserve left on flash */
    POOL_EXCESS = 1 << 3,
    POOL_EXCESS_MEMORY = 1 << 4,
    POOL_HAS_WINDOW = 1 << 5,
};

/* Returns the table if any pool has a flag, else NULL. */
static inline const struct pools *
pool_limits_table(const struct store *s)
{
    return atomic_load_explicit(&s->ranked_pools, memory_order_acquire);
}

/* False if no pool with a flag has a key that starts with this byte. That saves most lookups. */
static inline bool
pool_limits_may_concern(const struct store *s, unsigned char initial)
{
    return atomic_load_explicit(&s->ranked_initials, memory_order_relaxed) >> initial % 64 & 1;
}

/* Renews one pool's verdict. */
void pool_limits_review(struct store *s, unsigned id);
/* Renews the limits and verdicts of all pools. */
void pool_limits_renew(struct store *s);
void pool_limits_renew_locked(struct store *s);
/* The id gets another name, or none. */
void pool_limits_forget_locked(struct store *s, unsigned id);
/* For store_tick(). */
void pool_limits_tick(struct store_ctx *c);
