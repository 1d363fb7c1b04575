/*
 * pool_count.h - counts the items of each pool, for store_pools.h.
 *
 * An item does not store its pool; its key gives it. Each thread adds to a row of its own.
 *
 * New prefixes begin a new generation, in which all counts start at zero. A recount then visits the
 * keys in the order of their reversed hashes. A bucket is one range in that order, however the hash
 * table grows or shrinks. A writer counts a change only if the recount has passed its key. Both
 * hold the key's bucket, so each item is counted once.
 *
 * Private to store/. Any thread. Tested in t/unit/node/core/pool_count.c.
 */
#pragma once
#include "store/store_impl.h"
#include "store/store_pools.h"
#include "types/live_map.h"

#define POOL_COUNT_MARKS 8u

/* One thread's part of a pool. */
struct pool_tally {
    _Atomic int64_t items, memory, flash;
    _Atomic uint64_t classes; /* bit i: it has had a chunk in class i */
    _Atomic int64_t written;  /* bytes of growth; this and the next outlast a generation */
    _Atomic int64_t evictions;
    int64_t memory_reviewed, flash_reviewed; /* at this thread's last pool_limits_review() */
};

/* Belongs to the ctx of one index, and outlasts it. */
struct pool_row {
    uint64_t settled;          /* store.pool_mark once the generation is counted */
    const struct pools *table; /* of that generation */
    struct pool_tally *last;   /* of the last item that was counted */
    struct pool_tally pool[POOLS_IDS];
};

struct pool_sum {
    int64_t items, memory, flash, written, evictions;
    uint64_t classes;
};

/* Bytes on this node; all zero: no limit. */
struct pool_limit {
    int64_t total, memory, flash;
};

struct pool_moment {
    uint32_t epoch, second;
};

struct pool_account {
    struct pool_limit reserve, max;
    bool is_cut;
    int64_t evictions_base;
    uint64_t classes;  /* at the last review */
    uint64_t initials; /* of its prefixes: pool_limits_may_concern() */
    /* When the pool had written further parts of its window, oldest first. */
    struct pool_moment mark[POOL_COUNT_MARKS + 1];
    int64_t marked; /* `written` at the last of them */
};

/* What eviction reads without the lock. */
struct pool_verdict {
    _Atomic uint32_t flags;        /* enum pool_flags */
    _Atomic uint32_t since;        /* epoch in which the pool's window begins, */
    _Atomic uint32_t since_second; /* and the store second */
    _Atomic uint32_t item_bytes;   /* mean */
    _Atomic uint32_t step;         /* bytes of drift that cause a review */
};

struct pool_book {
    struct pool_verdict verdict[POOLS_IDS];
    _Atomic uint64_t excess_classes; /* that may have items of a pool above its max */
    /* By pool and then by region of the flash file: generation and bytes. The last pool is all. */
    _Atomic uint64_t *regions;
    const struct live_map *map; /* NULL: there is no flash file */
    char gap[64];               /* keeps the lock out of those cache lines */
    struct spin lock;           /* a leaf; for the rest */
    const struct pools *table;
    uint32_t generation, part, growth;
    struct pool_moment ticked;
    uint32_t tick_moment; /* store_moment() then */
    bool is_near_max;     /* some pool is; only for the thread of store_tick() */
    uint64_t buckets;     /* that the recount has visited */
    unsigned row_count;
    struct pool_row *row[STORE_CTX_MAX];
    struct pool_row found; /* by the recount */
    struct pool_account account[POOLS_IDS];
};

/* These return false if out of memory. */
bool pool_count_init(struct store *s);
bool pool_count_attach_ctx(struct store_ctx *c);
bool pool_count_attach_flash(struct store *s, const struct live_map *map);
void pool_count_fini(struct store *s);

static inline bool
pool_count_is_on(const struct store *s)
{
    return __builtin_expect(atomic_load_explicit(&s->pool_mark, memory_order_relaxed) != 0, 0);
}

/* An item enters or leaves the table; the last two are for writes. class_id: the result of
 * item_count_in_class(). Bucket locked. */
void pool_count_link(struct store_ctx *c, const struct item *it);
void pool_count_unlink(struct store_ctx *c, const struct item *it, uint32_t meta,
                       unsigned class_id);
void pool_count_new_key(const struct store_txn *t, const struct item *it, uint32_t meta,
                        unsigned class_id);
void pool_count_overwrite(struct store_ctx *c, const struct item *old, const struct item *it);

/* The last item of pool_count_unlink() was evicted. */
static inline void
pool_count_eviction(struct store_ctx *c)
{
    if (c->pools->last != NULL) {
        tally_add(&c->pools->last->evictions, 1);
    }
}

/* Continues the recount for so many buckets. Returns true if there is more to do. */
bool pool_count_step(struct store *s, unsigned buckets);
void pool_count_reset_stats(struct store *s);

enum pool_count_quality { POOL_COUNT_UNKNOWN, POOL_COUNT_ESTIMATE, POOL_COUNT_EXACT };

enum pool_count_quality pool_count_sum_locked(const struct store *s, unsigned id,
                                              struct pool_sum *ret);
