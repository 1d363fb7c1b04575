/*
 * evict_rank.h - orders all items of a store, across classes, by how much they are worth keeping.
 *
 * From the lowest rank to the highest:
 *
 *   1. dead items
 *   2. a replica's spare copies (standing.c), oldest first
 *   3. items for which no hits are expected, least recently used first
 *   4. other items, by expected hits (reuse_distance.h) and size
 *   5. items that were stored a moment ago and not read yet, and protected tiny ones (tiny_items.h)
 *   6. temporary items (tuning.temporary_ttl) and tombstones
 *
 * Also passes the accesses to the clock and the model.  Private to store/.
 */
#pragma once
#include "store/store_impl.h"

/* A rank is the bits of a float, its worth, followed by the second of the last access. */
#define EVICT_RANK_DEAD UINT64_C(0)
#define EVICT_RANK_NONE UINT64_MAX /* cannot be evicted now */

/* Returns the rank of a linked item.  Needs no lock; the item may change meanwhile. */
uint64_t evict_rank_of(struct store_ctx *c, const struct item *it);
/* The same for a move to flash, which is allowed where eviction is not (-M). */
uint64_t evict_rank_to_spill(struct store_ctx *c, const struct item *it);
/* True if the rank is of group 4. */
bool evict_rank_expects_hits(uint64_t rank);
/* Returns the worth in a rank; the ratio of two is meaningful. */
float evict_rank_worth(uint64_t rank);
/* Returns the worth that the record's plain item would have with this `seen` word. */
float evict_rank_worth_of_new(const struct store_ctx *c, const struct store_record *r,
                              uint32_t seen);
/* Returns true if a worth stems from expected hits, and not from age alone. */
bool evict_rank_is_estimate(float worth);

/* What a store, or a simulated one (mini_cache.h), has learned. */
struct evict_rank_model {
    const struct reuse_distance *reuse;
    const struct tiny_items *tiny;
};

struct evict_rank_item {
    uint32_t head, value_len; /* bytes; the head includes the key */
    uint32_t seen, age;
};

/* Returns the worth of an ordinary plain item by another model than the store's. */
float evict_rank_worth_in(const struct store *s, struct evict_rank_model m,
                          struct evict_rank_item it);

#define EVICT_RANK_BULK_STEP 16u /* epochs, for each read that a record has less than the most */

/* Returns the age that a record of a bulk transfer gets for its reads. */
static inline uint32_t
evict_rank_bulk_age(uint32_t reads)
{
    return EVICT_RANK_BULK_STEP * (SEEN_FREQ_MASK - (reads & SEEN_FREQ_MASK));
}

/* Passes what the thread has written to the clock. */
void evict_rank_flush(struct store_ctx *c);
/* Notes the bytes of a bulk transfer, which wake the compressor and do not age other items. */
void evict_rank_note_bulk(struct store_ctx *c, uint32_t bytes);
/* Adapts the sample and the clock to a memory limit. */
void evict_rank_set_limit(struct store *s, size_t bytes);
/* Updates the model, for store_tick(). */
void evict_rank_tick(struct store_ctx *c);

/* The slow paths of the next functions. */
void evict_rank_note_sampled(struct store_ctx *c, uint64_t hash, uint32_t bytes, uint32_t seen,
                             enum sizing_feed_kind kind);
void evict_rank_feed_repeat(struct store_ctx *c, uint64_t hash, uint32_t bytes);
void evict_rank_feed_copy(struct store_ctx *c, uint64_t hash, uint32_t bytes);
void evict_rank_feed_known(struct store_ctx *c, uint64_t hash, bool read);

/* True if sizing.h wants the accesses to this item. */
static inline bool
evict_rank_feeds(const struct store *s, uint64_t hash, uint32_t bytes)
{
    return reuse_distance_samples(atomic_load_explicit(&s->feed_rate, memory_order_relaxed), hash,
                                  bytes);
}

/* Notes a read or write of an item of so many bytes, which has this `seen` word afterwards. */
static inline void
evict_rank_note_access(struct store_ctx *c, uint64_t hash, uint32_t bytes, uint32_t seen,
                       enum sizing_feed_kind kind)
{
    if (reuse_distance_samples(atomic_load_explicit(&c->store->sample_rate, memory_order_relaxed),
                               hash, bytes)) {
        evict_rank_note_sampled(c, hash, bytes, seen, kind);
    }
}

/* Notes a hit that leaves the `seen` word as it is. A smaller store may have missed the key. */
static inline void
evict_rank_note_repeat(struct store_ctx *c, uint64_t hash, uint32_t bytes)
{
    if (evict_rank_feeds(c->store, hash, bytes)) {
        evict_rank_feed_repeat(c, hash, bytes);
    }
}

/* Tells only sizing.h of a miss (read) or a removal. */
static inline void
evict_rank_feed_absent(struct store_ctx *c, uint64_t hash, bool read)
{
    if (sizing_feed_may_have(c->store->feed, hash)) {
        evict_rank_feed_known(c, hash, read);
    }
}

static inline bool
evict_rank_has_ghosts(const struct store *s)
{
    return atomic_load_explicit(&s->has_lost, memory_order_relaxed) && s->ghosts.count > 0;
}

/* As the next function, without sizing.h. That needs no word of an expiry. */
static inline void
evict_rank_note_model(struct store_ctx *c, uint64_t hash, bool read)
{
    c->misses += read;
    if (read && evict_rank_has_ghosts(c->store)) {
        evict_ghosts_note_miss(&c->store->ghosts, hash);
    }
    if (reuse_distance_has(c->store->reuse, hash)) {
        reuse_distance_remove(c->store->reuse, hash, item_age_epoch(&c->store->age), read);
    }
}

/* Notes that a read missed the key (read), or that its item was deleted or has expired. */
static inline void
evict_rank_note_absent(struct store_ctx *c, uint64_t hash, bool read)
{
    evict_rank_note_model(c, hash, read);
    evict_rank_feed_absent(c, hash, read);
}

/* Returns the reads with which the item of an absent key starts.  In a loop all keys return, and
 * their reads would only spread them over categories that have no estimates yet. */
static inline uint32_t
evict_rank_recall(const struct store *s, uint64_t hash, const struct item *it)
{
    if (!evict_rank_has_ghosts(s)) {
        return 0;
    }
    uint32_t reads = evict_ghosts_take(&s->ghosts, hash);

    if (reads == 0 ||
        reuse_distance_is_loop(s->reuse, reuse_distance_category(item_total_bytes(s, it), 0))) {
        return 0;
    }
    return reads;
}

/* Notes that items take so many bytes more. */
static inline void
evict_rank_note_growth(struct store_ctx *c, uint32_t bytes)
{
    c->inserts++;
    c->written += bytes;
    if (c->written >= atomic_load_explicit(&c->store->flush_bytes, memory_order_relaxed)) {
        evict_rank_flush(c);
    }
}
