/*
 * evict_rank.h - orders all items of a store, across classes, by how much they are worth keeping.
 *
 * From the lowest rank to the highest:
 *
 *   1. dead items
 *   2. a replica's spare copies (standing.c), oldest first
 *   3. items that have reached ITEM_AGE_MAX, oldest first
 *   4. items beyond the window, by 4^reads / (bytes * age); or by age alone (order_duel.h)
 *   5. items within the window, oldest first
 *   6. temporary items (tuning.temporary_ttl) and tombstones
 *
 * The items of a pool above its max come between 1 and 2, in the same order among themselves. Those
 * of a pool below its reserve come last, and are not evicted (pool_limits.h).
 *
 * The window is the promise to applications: it holds every item that is younger than 0.42
 * turnovers (item_age.h), whatever its size and its reads.
 *
 * Invariant: only a write or a limit evicts an item within the window.  Optional work, such as
 * compression or emptying pages ahead of the writers, does without the memory instead.
 *
 * Private to store/.  Tested in t/unit/store/evict/window.c and evict_rank.c, and in
 * t/scenarios/eviction.py.
 */
#pragma once
#include "store/store_impl.h"

#include <math.h>

#define EVICT_RANK_WINDOW_WORTH 1e6f /* of an ordinary item at age 0 */
#define EVICT_RANK_PROMISED_WORTH (EVICT_RANK_WINDOW_WORTH / ITEM_AGE_TURNOVER)
#define EVICT_RANK_LEAST_WORTH  1e-15f /* of an ordinary item that is not spare */
#define EVICT_RANK_EXCESS_WORTH 7e-23f /* the items of a pool above its max have less */
#define EVICT_RANK_RESERVED_WORTH 1e20f

/* A rank is the bits of a float, its worth, followed by the second of the last access. */
#define EVICT_RANK_DEAD UINT64_C(0)
#define EVICT_RANK_NONE UINT64_MAX /* cannot be evicted now */

/* Returns the rank of a linked item.  Needs no lock; the chunk may be in reuse. */
uint64_t evict_rank_of(struct store_ctx *c, const struct item *it);
/* The same for a move to flash, which is allowed where eviction is not (-M). */
uint64_t evict_rank_to_spill(struct store_ctx *c, const struct item *it);
/* As item_age_of(), but also right for an item that is unused since it was dated. */
uint32_t evict_rank_age(const struct store *s, const struct item *it, uint32_t seen, uint32_t now);
/* Returns the worth in a rank; the ratio of two is meaningful. */
static inline float
evict_rank_worth(uint64_t rank)
{
    uint32_t bits = (uint32_t)(rank >> 32);
    float worth;

    memcpy(&worth, &bits, sizeof worth);
    return rank == EVICT_RANK_NONE ? INFINITY : worth;
}
/* Returns the worth that the record's plain item would have with this `seen` word. */
float evict_rank_worth_of_new(const struct store_ctx *c, const struct store_record *r,
                              uint32_t seen);
/* True if the worth is that of an item within the window, or higher. */
static inline bool
evict_rank_is_promised(float worth)
{
    return worth >= EVICT_RANK_PROMISED_WORTH;
}

static inline bool
evict_rank_is_excess(float worth)
{
    return worth > 0 && worth < EVICT_RANK_EXCESS_WORTH;
}

static inline bool
evict_rank_is_reserved(float worth)
{
    return worth >= EVICT_RANK_RESERVED_WORTH && worth < INFINITY;
}

struct evict_rank_item {
    uint32_t bytes; /* of header, key and value, as they are stored */
    uint32_t seen, age;
};

/* Sets the order of the items beyond the window.  For store_tick(). */
void evict_rank_set_order(struct store *s, bool by_age);

static inline bool
evict_rank_goes_by_age(const struct store *s)
{
    return TUNED(s, flat) || atomic_load_explicit(&s->age_leads, memory_order_relaxed);
}

/* Returns the greatest age within the window, below ITEM_AGE_TURNOVER. */
static inline uint32_t
evict_rank_window(const struct store *s)
{
    return TUNED(s, window_percent) * ITEM_AGE_TURNOVER / 100;
}

/* Returns the worth of an ordinary item in either order. */
static inline __attribute__((always_inline)) float
evict_rank_worth_in(const struct store *s, bool by_age, struct evict_rank_item it)
{
    static const float by_reads[] = { 1, 4, 16, 64 };
    float idle = (float)(it.age + 1);

    if (it.age <= evict_rank_window(s)) {
        return EVICT_RANK_WINDOW_WORTH / idle;
    }
    /* Its age has stopped, so a tiny item would outlast all large ones for ever. */
    if (it.age >= ITEM_AGE_MAX) {
        return EVICT_RANK_LEAST_WORTH;
    }
    return by_age ? 1 / idle : by_reads[it.seen & SEEN_FREQ_MASK] / ((float)it.bytes * idle);
}

#define EVICT_RANK_BULK_STEP 16u /* epochs, for each read that a record has less than the most */

/* Returns the age that a record of a bulk transfer gets for its reads. */
static inline uint32_t
evict_rank_bulk_age(uint32_t reads)
{
    return EVICT_RANK_BULK_STEP * (SEEN_FREQ_MASK - (reads & SEEN_FREQ_MASK));
}

/* Adapts the clock to a memory limit. */
void evict_rank_set_limit(struct store *s, size_t bytes);
/* Passes what the thread has written to the clock. */
void evict_rank_flush(struct store_ctx *c);
/* Notes bytes that wake the compressor, and do not age other items. */
void evict_rank_note_bulk(struct store_ctx *c, uint32_t bytes);

/* True if such bytes have arrived within the window.  They can fill a flash file of any size before
 * an item leaves the window, so a place in the oldest region does not show that the item is old. */
static inline bool
evict_rank_window_has_bulk(const struct store *s)
{
    uint32_t until = atomic_load_explicit(&s->bulk_until, memory_order_relaxed);

    return until - item_age_epoch(&s->age) - 1 <= evict_rank_window(s);
}

/* Notes that items take so many bytes more. */
static inline void
evict_rank_note_growth(struct store_ctx *c, uint32_t bytes)
{
    c->written += bytes;
    if (c->written >= atomic_load_explicit(&c->store->flush_bytes, memory_order_relaxed)) {
        evict_rank_flush(c);
    }
}

static inline bool
evict_rank_has_ghosts(const struct store *s)
{
    return atomic_load_explicit(&s->has_lost, memory_order_relaxed) && s->ghosts.count > 0;
}

static inline void
evict_rank_prefetch_ghost(const struct store *s, uint64_t hash)
{
    if (evict_rank_has_ghosts(s)) {
        __builtin_prefetch(evict_ghosts_entry(&s->ghosts, hash));
    }
}

/* Counts a read of an absent key, in case that it returns. */
static inline void
evict_rank_note_miss(const struct store *s, uint64_t hash)
{
    if (evict_rank_has_ghosts(s)) {
        evict_ghosts_note_miss(&s->ghosts, hash);
    }
}

/* Returns the reads with which the item of an absent key starts. */
static inline uint32_t
evict_rank_recall(const struct store *s, uint64_t hash)
{
    return evict_rank_has_ghosts(s) ? evict_ghosts_take(&s->ghosts, hash) : 0;
}
