/*
 * store_impl.h - declares the structures and functions that are private to store/.
 *
 * Lock order: compressor, bucket, reclaim or class, pool. A thread that holds a class lock only
 * tries bucket locks. Tested in t/unit/store/.
 */
#pragma once
#include "base/freelist.h"
#include "base/hash.h"
#include "base/rng.h"
#include "base/sampler.h"
#include "base/spin.h"
#include "store/compress/compressor.h"
#include "store/compress/dictionary.h"
#include "store/evict/evict_ghosts.h"
#include "store/evict/item_age.h"
#include "store/evict/removal_causes.h"
#include "store/replica/kept_values.h"
#include "store/replica/prefix_rules.h"
#include "store/replica/region_notes.h"
#include "store/replica/removals.h"
#include "store/sizing/sizing.h"
#include "store/slab/hashtable.h"
#include "store/slab/item.h"
#include "store/slab/prefault.h"
#include "store/slab/slab.h"
#include "store/store.h"
#include "store/store_admin.h"
#include "store/store_census.h"
#include "store/flash/stub_layout.h"
#include "store/store_raise.h"
#include "store/store_replication.h"

#define STOCK_MAX       8u   /* free chunks a thread keeps per class */
#define STOCK_CHUNK_MAX 1024 /* bytes; larger chunks are not kept */
#define DATED_AGES      1024u /* epochs; a power of two */
#define KEYS_STEP       16   /* batch size for updates of the table's key count */

#define VERSION_MS_SHIFT 20 /* the bits above are milliseconds */

/* A stack of one thread.  A page move in another thread may take any chunk, and leaves NULL. */
struct stock {
    uint32_t count;
    struct item *_Atomic chunk[STOCK_MAX];
};

static inline void
stock_push(struct stock *st, struct item *chunk)
{
    atomic_store_explicit(&st->chunk[st->count++], chunk, memory_order_release);
}

/* NULL if there is none. */
static inline struct item *
stock_pop(struct stock *st)
{
    struct item *chunk = NULL;

    while (chunk == NULL && st->count > 0) {
        chunk = atomic_exchange_explicit(&st->chunk[--st->count], NULL, memory_order_relaxed);
    }
    return chunk;
}

/* Events of one thread: event.c. */
struct event_ring {
    char *bytes; /* NULL until the first event */
    uint32_t cap, head, used;
    uint64_t lost;
};

/* Evictions by one thread: evicted_log.c. */
struct gone_list {
    struct removal_note *gone; /* NULL: not recording */
    uint32_t count, cap;
};

#define HITS_TEMP (SEEN_FREQ_MASK + 1)

/* One thread's share of a class's statistics. */
struct class_tally {
    /* by the item's reads before; last: temporary items */
    _Atomic int64_t hits[HITS_TEMP + 1];
    _Atomic int64_t items, bytes, items_temp, items_compressed, bytes_saved;
};

/* Events of a class, with their names in struct store_class_stats. */
#define CLASS_EVENTS(X)                                                                            \
    X(evicted) X(evicted_nonzero) X(evicted_unfetched) X(evicted_active) X(direct_reclaims)        \
    X(moves_to_cold) X(moves_to_warm) X(moves_within) X(lrutail_reflocked) X(outofmemory)          \
    X(reclaimed) X(expired_unfetched) X(crawler_reclaimed) X(crawler_checked)

/* One thread's part in making room in a class. */
struct class_sweep {
    char *chunk;     /* evict.c: the next that it has claimed, */
    uint32_t left;   /* and the number of those, all in one page */
    uint32_t until;  /* of the survey that has picked them, */
    uint64_t cutoff; /* likewise */
#define X(name) _Atomic int64_t name;
    CLASS_EVENTS(X)
#undef X
};

/* Only the owner's thread adds. */
static inline void
tally_add(_Atomic int64_t *n, int64_t more)
{
    atomic_store_explicit(n, atomic_load_explicit(n, memory_order_relaxed) + more,
                          memory_order_relaxed);
}

/* Which limits of pools a thread's evictions ignore, as a last resort; bits. */
enum pool_waiver { WAIVES_NOTHING, WAIVES_MAX, WAIVES_RESERVES };

struct store_ctx {
    struct store *store;
    struct metrics *metrics;
    unsigned index;
    uint32_t sec;           /* store seconds at the last store_turn() */
    usec_t now;             /* steady time, likewise */
    uint64_t wall;          /* `now` as a version, with counter and tag zero */
    _Atomic uint64_t clock; /* last version given or seen; others read it for flush_all */
    int32_t keys_delta;     /* not yet added to table.keys */
    uint32_t written;       /* bytes since evict_rank_flush() */
    uint64_t bulk_written;  /* bytes since the last of bulk_steps */
    bool recovers;          /* store_begin_recovery() */
    bool lost_picks;        /* of the last survey, to the keeper or to other threads */
    bool is_optional;       /* it allocates for optional work (evict_rank.h) */
    uint8_t short_class;    /* for which it is making room; 0: none */
    uint8_t waives;         /* enum pool_waiver */
    struct move_batch *move_batch; /* during slab_mover_walk(), else NULL */
    unsigned surveyed;      /* class: alloc_survey_next() */
    struct rng rng;         /* for samples of chunks and pages */
    struct sampler evictions; /* census.c */
    _Atomic int64_t (*counts)[STORE_COUNTS]; /* by class */
    struct class_tally *tallies;             /* by class */
    struct class_sweep *sweeps;              /* by class */
    struct stock *stocks;                    /* by class */
    struct pool_row *pools;                  /* pool_count.h */
    struct event_ring events;
    struct gone_list gone;
    struct store_helpers helpers;
    struct zstd_block_state zstd;
    _Atomic unsigned dictionary;  /* in use: dictionary_enter() */
    const struct item *decoded;   /* plain[] has the value of this compressed item */
    struct item *opened;          /* pinned: the value of the locked key, if that is packed */
    uint16_t decompressed[COMPRESSOR_HOT_SLOTS]; /* parts of key hashes: compressor_note_read() */
    _Alignas(64) uint64_t scratch[ITEM_BIG / 8 + 2];
    char plain[ITEM_BIG];
};

/* Obstacle of a page move: see last_busy in struct store_stats. */
enum move_busy { BUSY_NOT, BUSY_WRITER, BUSY_READER, BUSY_NOMEM, BUSY_TAKEN };

enum move_kind {
    MOVE_SPARE,    /* only while the class has free chunks for all items of the page */
    MOVE_EXCESS,   /* the class may lose items of pools above their max */
    MOVE_OLD,      /* the class may lose items beyond the window (evict_rank.h) */
    MOVE_CHEAPEST, /* the class loses any items if it must */
    MOVE_ASKED,    /* the same, for store_move_page() */
};

/* A page move in progress. */
struct move {
    uint32_t page; /* SLAB_NO_PAGE: none */
    uint8_t class_id;
    uint8_t to; /* class, 0: the pool */
    enum move_kind kind;
    enum move_busy busy;
    uint32_t next_chunk;
    unsigned rounds; /* passes over the page so far */
    uint32_t freed;  /* free chunks at the end of the last pass */
    uint64_t cutoff; /* no other item is evicted to rescue one up to this rank */
};

/* The pass of reclaim.c.  The atomic members are read without the lock. */
struct reclaim {
    _Atomic uint64_t floor; /* of versions, when the pass began */
    _Atomic uint32_t done;  /* `began` once the pass has ended, else 0 */
    struct spin lock;
    uint32_t began, reviewed; /* store seconds: this pass, and the last over all pages */
    bool all_pages;
    bool review;               /* all pages without a flush */
    uint32_t page, chunk, end; /* next position; last page + 1 */
    uint8_t class_id;          /* of that page */
    uint32_t items, freed;     /* in that page so far */
};

/* struct store_tuning with independent atomic fields. */
struct tuning {
    _Atomic bool moves, moves_eager, crawler, flat, compress;
    _Atomic double move_ratio;
    _Atomic unsigned move_window, window_percent, tombstone_life;
    _Atomic usec_t crawler_sleep;
    _Atomic uint32_t crawler_max, temporary_ttl;
    _Atomic uint64_t items_max;
};

#define TUNED(store, field) atomic_load_explicit(&(store)->tuning.field, memory_order_relaxed)

#define UNFOLDING_CLASSES       5u /* of buffers that are recycled; each twice the one before */

/* The state of unfolding.c. */
struct unfoldings {
    struct spin lock; /* a leaf */
    struct freelist spare[UNFOLDING_CLASSES];
    size_t spare_bytes;
    struct packed_decoder *decoders; /* list of the idle ones */
    _Atomic bool has_decoder;        /* idle or not */
    _Atomic size_t bytes;            /* of the sliding windows, as far as they are filled */
};

struct store {
    struct slab slab;
    struct hashtable table;
    struct store_config config;
    size_t classic_overhead; /* memcached's item header and cas, the key's NUL, and "\r\n" */
    struct tuning tuning;
    struct sizing_feed *feed; /* a part of sizing */
    struct pool_book *pools;  /* pool_count.h */
    _Atomic uint64_t pool_mark; /* likewise; 0: there are no pools */
    const struct pools *_Atomic ranked_pools; /* pool_limits_table() */
    _Atomic uint64_t ranked_initials;         /* pool_limits_may_concern() */
    struct evict_ghosts ghosts;
    struct removal_causes causes;
    _Atomic(store_keep_fn *) keeps; /* may be NULL */
    _Atomic(void *) keeps_arg;
    _Atomic uint64_t feed_rate;   /* for sizing_feed_samples(); sizing.c sets it */
    _Atomic bool age_leads;       /* evict_rank_set_order() */
    _Atomic uint32_t flush_bytes; /* that a thread writes before evict_rank_flush() */
    _Atomic uint32_t *sizes;      /* STORE_SIZES counts of items; NULL without track_sizes */
    _Atomic unsigned watched;          /* kinds of events that are kept */
    int64_t epoch;                  /* steady time of store second 0, in seconds */
    _Atomic uint64_t floor;         /* versions at or below are dead */
    _Atomic uint64_t dead_until;    /* ... and up to this one may be: prefix_rules.h */
    _Atomic uint64_t removed;       /* highest version of keys removed soon after a write, and of
                                       freed ctxs */
    _Atomic uint32_t flush_at;      /* store second of a pending flush, 0: none */
    _Atomic uint64_t flush_version; /* its floor */
    struct spin flush_lock;
    struct spin stamp_lock; /* see store_flush_begin() */
    _Atomic uint64_t ahead; /* lead of versions over the local time of day: whole ms */
    _Atomic usec_t step;    /* time of day minus steady time; changed under flush_lock */
    _Atomic int64_t step_seconds; /* the same, rounded */
    _Atomic usec_t step_least; /* the lowest step so far */
    _Atomic usec_t jumped_at;  /* steady time of the last jump of the versions; 0: none */
    _Atomic usec_t lead_end; /* see lead_time() in hlc.c; changed under flush_lock */
    _Atomic uint64_t seen;  /* highest remote version that was ahead of the local ones */
    _Atomic uint64_t resumed;    /* highest version of an earlier run; accepted despite the clock */
    _Atomic uint32_t now;         /* latest store second of any ctx, for statistics */
    _Atomic bool crawling;        /* the crawler is running */
    _Atomic bool moving;          /* a page is being drained */
    _Atomic int last_busy;        /* enum move_busy of the last page */
    _Atomic bool asked;           /* store_tick() has new work */
    _Atomic uint64_t asked_crawl; /* classes to be walked, until they have been */
    _Atomic uint32_t asked_move;  /* slab_automove.c; until it is done */
    struct spin ctx_lock;
    struct store_ctx *ctxs[STORE_CTX_MAX];
    struct store_class_stats *reset_base; /* by class; under ctx_lock */
    struct store_class_stats *gone;       /* counts of ctxs that were freed */
    struct item_age_clock age;
    struct reclaim reclaim;
    _Atomic uint8_t growing_class; /* has lately taken a page from a cheaper class; 0: none */
    _Atomic uint32_t bulk_steps;   /* of half an epoch's bytes, of evict_rank_note_bulk() */
    _Atomic uint32_t epoch_steps;  /* bulk_steps at the start of this epoch */
    _Atomic uint32_t bulk_until;   /* epoch in which the last such bytes leave the window */
    _Atomic uint32_t full_until;   /* epoch: standing.c */
    _Atomic float victim_worth;    /* typical of the last victims that were not spare */
    _Atomic bool has_lost;         /* an item for lack of memory, ever */
    /* Owned by the thread of store_tick(). */
    struct move move;
    uint32_t tick_class;    /* the crawler's next class */
    bool tick_crawler;      /* the crawler was on at the last tick */
    uint64_t tick_asked;    /* classes of asked_crawl that are being walked */
    usec_t crawled;         /* steady time of the last step of a walk */
    uint32_t tick_calm;     /* second when the lead of versions was last shortened */
    uint32_t tick_shrink;   /* second of the last look at the table's size */
    unsigned shrink_waits;  /* such looks in a row that found it too large */
    uint32_t tick_balance;  /* second of the last look at the classes */
    uint8_t reserve_class;  /* growing_class at the last look, */
    uint32_t reserve_pages; /* its pages then, */
    uint32_t reserve_credit; /* and pages that may be emptied for it */
    unsigned tick_failed;   /* pages that could not be emptied in this second */
    _Atomic int64_t tombstone_bytes;
    _Atomic int64_t unverified;        /* unverified items */
    _Atomic uint64_t unverified_total; /* the same, cumulative */
    struct removals removals;
    struct region_notes regions;
    _Atomic uint32_t kept_since; /* tombstones that expire after this store second stay; 0: none */
    bool tombstones_due;         /* kept ones were released, and are still in the table */
    uint64_t tombstones_cursor;  /* of the walk that removes them */
    struct compressor compressor;
    struct dictionary dictionaries[DICTIONARY_IDS];
    _Atomic int64_t packed_items;
    struct unfoldings unfoldings;
    struct kept_values kept;
    store_eviction_fn *on_eviction; /* may be NULL */
    void *on_eviction_arg;
    struct sizing *sizing;
    struct store_flash *flash; /* stub.h; NULL: there is no flash file */
    struct prefault prefault;
    struct prefix_rules prefixes;
    _Atomic unsigned lone;       /* enum store_lone */
    _Atomic uint64_t lone_until; /* records up to this version yield */
    uint64_t lone_cursor;
    struct {
        _Atomic uint64_t version;            /* the highest that is dated; it is set last */
        _Atomic uint32_t epoch, first_epoch; /* of the last dating, and of the one after the load */
        _Atomic usec_t since[DATED_AGES];    /* by age: a use before this time of day is older */
    } dated;                                 /* store_date_loaded(), store_date_resynced() */
};

/* Judges an item that is not flushed. */
static inline enum store_found
item_judge_unflushed(const struct store *s, uint32_t sec, uint32_t expires, uint32_t meta)
{
    if (expires != 0 && expires <= sec) {
        uint32_t kept = atomic_load_explicit(&s->kept_since, memory_order_relaxed);

        return meta_is_deletion(meta) && kept != 0 && expires > kept ? STORE_MISS : STORE_EXPIRED;
    }
    return meta & ITEM_TOMBSTONE ? STORE_MISS : STORE_HIT;
}

/* Returns STORE_HIT for a live item, else the kind of miss. A tombstone is not live. Ignores
 * deletions by prefix, because it lacks the key. */
static inline enum store_found
item_judge(const struct store *s, uint32_t sec, uint64_t version, uint32_t expires, uint32_t meta)
{
    return version <= atomic_load_explicit(&s->floor, memory_order_relaxed)
               ? STORE_FLUSHED
               : item_judge_unflushed(s, sec, expires, meta);
}

/* True if an item in the table may be flushed, or deleted by prefix. */
static inline bool
item_may_be_flushed(const struct store *s, uint64_t version)
{
    return __builtin_expect(version <= atomic_load_explicit(&s->dead_until, memory_order_relaxed),
                            0);
}

/* True if the record is flushed, or deleted by prefix. */
bool store_is_flushed(const struct store *s, struct slice key, uint64_t version);

/* As item_judge(), from the item itself, and with deletions by prefix. */
enum store_found store_liveness(const struct store *s, uint32_t sec, const struct item *it);
/* True if the item or tombstone has expired or was flushed. */
bool item_is_dead(const struct store_ctx *c, const struct item *it);

/* Returns a clock for surveys and the compressor: epochs, and the steps of bulk transfers, which
 * end none. */
static inline uint32_t
store_written_epochs(const struct store *s)
{
    return item_age_epoch(&s->age) + atomic_load_explicit(&s->bulk_steps, memory_order_relaxed);
}

/* Returns a number that changes with each second and with each of those epochs. What has failed is
 * retried at the next one. Recovery holds the seconds still. */
static inline uint32_t
store_moment(const struct store_ctx *c)
{
    return c->sec + store_written_epochs(c->store);
}

/* hlc.c */
uint64_t store_next_version(struct store_ctx *c, uint64_t above);
/* Returns the version of a write that depends on t->old. A flush removes both or neither. */
uint64_t store_derived_version(struct store_txn *t);
void store_note_removed(struct store_ctx *c, uint64_t version);
/* True if the version is more than config.clock_ahead_max ahead of the local clock. */
bool store_is_future(const struct store_ctx *c, uint64_t version);
void store_due_flush(struct store_ctx *c);
/* Gradually reduces the lead of versions. For store_tick(). */
void store_calm_clock(struct store_ctx *c);

/* store.c */
uint64_t store_hash_of_handle(const void *store, uint64_t handle);
uint64_t store_hash_item(const struct item *it);
/* The same for a chunk that may be in reuse; the key of `meta` must lie within its page. */
uint64_t store_hash_key_of(const struct item *it, uint32_t meta);
/* Prefetches the items and overflow buckets of the buckets after that one. Races are harmless. */
void store_prefetch_after(const struct store *s, uint64_t index);
void store_count_key(struct store_ctx *c, int delta);
/* Adds a ctx's tally of a class. */
void store_add_tally(struct store_class_stats *to, const struct store_ctx *c, unsigned id);

/* txn.c */
/* Takes over the private item of a record and links it in place of the old one. False: the table
 * is full. */
bool store_link(struct store_txn *t, struct item *it, const struct store_record *r);
/* Returns the value of t->old, which must not be BIG.  Valid until that changes or is unlocked. */
struct slice store_old_value(const struct store_txn *t);
/* As store_lock_fields(), but a leftover (store_flash.h) stays, as t->raw. */
void store_lock_any(struct store_ctx *c, struct slice key, uint64_t hash, struct store_txn *t);
/* Turns store_lock_fields() into store_lock(). */
void store_lock_value(struct store_txn *t);
/* Replaces t->old, which must not be BIG, by a plain item with the same fields and this value.
 * Returns false if out of memory. */
bool store_reshape(struct store_txn *t, struct slice value, uint32_t layout);
/* Unlinks the key's item or tombstone; leaves no tombstone. */
void store_forget(struct store_txn *t);
/* The same if the caller notes the removal, or another node answers for the record. With the cause
 * KEY_FATE_NONE, the caller notes that too. */
void store_forget_as(struct store_txn *t, enum key_fate_kind cause);

/* explain.c: each of these notes why a locked key goes */
void explain_note(struct store_ctx *c, uint64_t hash, enum key_fate_kind cause);
/* For a dead or hidden item.  found: its store_liveness(). */
void explain_note_dead(struct store_ctx *c, uint64_t hash, const struct item *it,
                       enum store_found found);
/* For a tombstone, or for the latest record of a key if it is not stored. */
void explain_note_record(struct store_ctx *c, uint64_t hash, const struct store_record *r);
/* True if this store has given the key's value up, so that only another node may have it. */
bool explain_may_be_elsewhere(const struct store_ctx *c, uint64_t hash);
/* Returns when an item has expired.  store_expiry() does not keep a time in the past. */
static inline uint32_t
explain_expiry_second(const struct store_ctx *c, uint32_t expires)
{
    return expires > STORE_CLOCK_START ? expires : c->sec;
}

/* merge.c */
/* Returns the record's marks as item bits; within a version, greater means later. */
uint32_t merge_marks(const struct store_record *r);
/* Returns <0, 0 or >0 if the linked item is older than r, equal or newer. Ignores values. */
int merge_compare(const struct store_txn *t, const struct store_record *r);
/* Returns the result of store_merge() for an absent key, assuming enough memory. */
enum store_merged merge_decide(const struct store_txn *t, struct store_record *r);

/* verify.c */
/* Replaces the marks of a linked item.  Bucket locked. */
void verify_set_marks(struct store_ctx *c, struct item *it, uint32_t marks);

/* tombstone_gc.c */
/* Notes a state that is not stored, because earlier ones may still arrive. Bucket locked. */
void tombstone_gc_note(struct store_ctx *c, uint64_t hash, const struct store_record *r);
/* The same for a linked item that is about to leave the table. */
void tombstone_gc_note_item(struct store_ctx *c, const struct item *it);
/* Returns the note for that. */
struct removal_note tombstone_gc_item_note(const struct store *s, const struct item *it);
enum tombstone_gc_verdict {
    RECORD_CURRENT,
    RECORD_IN_DOUBT, /* a newer record of its key, or of some other key, was removed */
    RECORD_OUTDATED, /* a newer record of its key was removed */
};
/* Judges the record of a node that may have missed the writes after r->as_of. */
enum tombstone_gc_verdict tombstone_gc_judge(struct store *s, uint64_t hash,
                                             const struct store_record *r);
/* Judges a replicated record, which a newer one may have overtaken. */
enum tombstone_gc_verdict tombstone_gc_judge_transit(const struct store_ctx *c, uint64_t hash,
                                                     const struct store_record *r);
/* Returns the version below which no removal matters, if no node was away at `whole`. */
uint64_t tombstone_gc_horizon(const struct store *s, uint64_t whole);
/* True if there is room for another tombstone. */
bool tombstone_gc_has_room(const struct store *s);
/* A tombstone enters (1) or leaves (-1) the table. */
void tombstone_gc_count(struct store_ctx *c, const struct item *it, int sign);

/* txn_record.c */
/* Fills a record from a linked item, except for key and value. */
void store_describe(const struct store *s, const struct item *it, struct store_record *ret);

/* alloc.c: chunks and items */
struct item *chunk_take(struct store_ctx *c, uint8_t class_id);
/* As above, but takes only what is free: evicts nothing.  grow: a page of the pool as well. */
struct item *chunk_take_free(struct store_ctx *c, uint8_t class_id, bool grow);
void chunk_give(struct store_ctx *c, struct item *chunk);
/* Drops one reference (of a BIG item) or the item itself, once it is out of the table. */
void item_release(struct store_ctx *c, struct item *it);
/* The same for items of one class.  Locks the class once.  Overwrites the array. */
void item_release_all(struct store_ctx *c, struct slab_class *k, struct item **items,
                      unsigned count);
/* Returns the item's size in memcached, which -I and classic tables use. */
size_t store_classic_size(const struct store *s, const struct store_spec *spec);
/* A private item with the layout bits `layout` at least; fields zero but the key. */
struct item *item_make(struct store_ctx *c, const struct store_spec *spec, uint32_t layout);
/* The same, but pieces are left to store_extend(). */
struct item *item_make_head(struct store_ctx *c, const struct store_spec *spec, uint32_t layout);
/* As item_make(), for optional work: evicts no item within the window.  NULL counts as no loss. */
struct item *item_make_optional(struct store_ctx *c, const struct store_spec *spec,
                                uint32_t layout);
/* Returns a private, plain copy of old, which must not be BIG, with another layout. */
struct item *item_reshape(struct store_ctx *c, struct item *old, struct slice value,
                          uint32_t layout);
/* Returns the bytes of header, key and value, as if it were plain. */
uint32_t item_total_bytes(const struct store *s, const struct item *it);
/* Updates curr_items and bytes when an item is linked (1) or unlinked (-1). Tombstones and
 * unverified items have their own counters. */
void item_count(struct store_ctx *c, const struct item *it, int sign);
/* The same without the counts of its pool.  Returns the class; 0 for a hidden item. */
unsigned item_count_in_class(struct store_ctx *c, const struct item *it, uint32_t meta, int sign);

/* get.c */
void store_fill_hit(const struct store_ctx *c, const struct item *it, struct store_hit *ret);
/* Returns the item with this key hash, even if dead, or NULL. Bucket locked. */
struct item *store_find_hash(const struct store *s, const struct bucket *b, uint64_t hash);

/* store_stats.c */
/* True if any chunk of the class is in use. */
bool store_class_in_use(struct store *s, uint8_t class_id);

/* evict.c */
/* True if an item stored now with this expiry is temporary (tuning.temporary_ttl). */
static inline bool
evict_is_temporary(const struct store_ctx *c, uint32_t expires)
{
    return expires > c->sec && expires - c->sec <= TUNED(c->store, temporary_ttl);
}
#define SURVEY_EPOCHS 4u /* for which a survey is valid */
#define SURVEYS_LOST  16u /* for one victim, while store_ctx.lost_picks is set */
/* Renews k->survey. */
void evict_survey(struct store_ctx *c, struct slab_class *k);
void evict_survey_locked(struct store_ctx *c, struct slab_class *k);
static inline bool
evict_survey_is_old(const struct store *s, const struct slab_class *k)
{
    uint32_t until = atomic_load_explicit(&k->survey.until, memory_order_relaxed);

    return until - store_written_epochs(s) - 1 >= SURVEY_EPOCHS;
}
static inline void
evict_survey_expire(const struct store *s, struct slab_class *k)
{
    atomic_store_explicit(&k->survey.until, store_written_epochs(s), memory_order_relaxed);
}
/* Corrects page_price of a class with one page by looking at every item, because none of them can
 * be rescued.  Returns true if the price rises. */
bool evict_price_last_page(struct store_ctx *c, struct slab_class *k);
/* Frees a chunk of the class by its last survey.  Returns false if that is used up. */
bool evict_next(struct store_ctx *c, struct slab_class *k, bool spares_window);
/* The same, with a new survey if necessary.  Returns false if nothing can be evicted. */
bool evict_one(struct store_ctx *c, struct slab_class *k);
/* As evict_one(), but spares the items within the window. */
bool evict_old(struct store_ctx *c, struct slab_class *k);
/* As evict_one(), but takes only items of pools above their max. */
bool evict_excess(struct store_ctx *c, struct slab_class *k);
/* Selects the counters for a removal. */
enum removal { REMOVE_EVICT_FLASH, REMOVE_EVICT, REMOVE_DEAD_WRITER, REMOVE_DEAD_CRAWLER };
/* Unlinks an item if it is dead and not in use.  The caller releases the item (item_release) once
 * no class is locked. */
bool evict_dead(struct store_ctx *c, struct slab_class *k, struct item *it, enum removal why);
/* Evicts a few items while there are more than items_max. */
void evict_to_count(struct store_ctx *c);
/* Evicts up to budget items after items_max was lowered.  Returns true if there is more to do. */
bool evict_count_tick(struct store_ctx *c, unsigned budget);
/* Takes an item out of the table and the counts.  Bucket locked. */
void evict_unlink(struct store_ctx *c, struct item *it, struct bucket *b, _Atomic uint32_t *slot);

/* standing.c */
struct item_lock;
/* True if the record's bytes count as written (item_age.h). The copies that a node may do without
 * must not shorten the window of its own items. */
static inline bool
standing_ages_others(const struct store_record *r)
{
    return !r->is_bulk && r->standing != STORE_SPARE && r->standing != STORE_HOT;
}
/* Returns the `seen` word for the item of a record. */
uint32_t standing_seen(const struct store_ctx *c, const struct store_record *r);
/* The same for a value that replaces the value in t->raw, which may be unverified. */
uint32_t standing_seen_over(const struct store_txn *t, const struct store_record *r);
/* Gives t->raw the record's standing, if that ranks higher. */
void standing_raise(struct store_txn *t, const struct store_record *r);
/* Notes that an item of the class is evicted, and tells the keeper. */
void standing_note_eviction(struct store_ctx *c, const struct slab_class *k, uint32_t seen,
                            const struct item_lock *g);
/* For store_has_been_full(). */
static inline void
standing_note_loss(struct store *s)
{
    if (!atomic_load_explicit(&s->has_lost, memory_order_relaxed)) {
        atomic_store_explicit(&s->has_lost, true, memory_order_relaxed);
    }
}
/* Notices that memory has become free. For store_tick(). */
void standing_tick(struct store *s);
bool standing_reprieve(struct store_ctx *c, const struct item_lock *g);
/* True if the store's keeper wants a locked victim to stay; the item then gets younger. */
static inline bool
standing_keeps(struct store_ctx *c, const struct item_lock *g)
{
    return __builtin_expect(atomic_load_explicit(&c->store->keeps, memory_order_relaxed) != NULL,
                            0) &&
           standing_reprieve(c, g);
}

/* touch.c */

/* Sets the expiry time and rank of t->raw, which may replace it. Returns false if out of memory. */
bool touch_apply(struct store_txn *t, uint32_t expires, uint32_t touches);
/* Does that if the record is a later touch of t->raw. Returns true if it has. */
bool touch_merge(struct store_txn *t, const struct store_record *r);

/* flash/stub.c */

/* Replaces the stub t->raw by one with room for an expiry time. Returns false if out of memory. */
bool stub_extend(struct store_txn *t);
/* Call before the expiry time of any linked item changes. */
void stub_note_expiry(struct store *s, const struct item *it, uint32_t was, uint32_t expires);
/* True if the item is a stub for which that call has cleared the bit in the live map. */
bool stub_is_unlisted(const struct store *s, const struct item *it);
/* True if the item is a stub in a region that store_region_fail() has marked. */
bool stub_is_unreadable(const struct store *s, const struct item *it);

/* event.c */
/* A relaxed load. */
bool event_is_watched(const struct store *s, enum store_event_kind kind);
/* Call before the locked item is evicted. */
void event_evicted(struct store_ctx *c, const struct item_lock *g, uint8_t class_id);
/* Allocates the queue once events are watched, so that it is not done under a lock. */
void event_turn(struct store_ctx *c);
void event_moved(struct store_ctx *c, uint8_t from, uint8_t to, bool ok);
void event_crawled(struct store_ctx *c, uint8_t class_id, uint64_t examined, uint64_t reclaimed,
                   uint32_t elapsed);
void event_fini(struct store_ctx *c);

/* census.c */
/* Takes the sample of c->evictions that is due.  Bucket locked. */
void census_note_eviction(struct store_ctx *c, const struct item *it);

/* evicted_log.c */
void evicted_log_add(struct store_ctx *c, const struct item *it);
void evicted_log_fini(struct store_ctx *c);
/* Records a flushed item if it was deleted by prefix. Release 0.2.0 knows no such deletion, and
 * would recover the item from the log. */
void evicted_log_flushed(struct store_ctx *c, const struct item *it);
/* Records a linked item that is removed and not replaced. */
static inline void
evicted_log_note(struct store_ctx *c, const struct item *it)
{
    if (__builtin_expect(c->gone.gone != NULL, 0)) {
        evicted_log_add(c, it);
    }
}

/* alloc_slow.c */
/* Frees some memory for the class; another call may be necessary.  Returns false if it cannot. */
bool alloc_slow(struct store_ctx *c, struct slab_class *k, bool may_reclaim);
/* The same for optional work: removes only dead items and those beyond the window. */
bool alloc_by_removal(struct store_ctx *c, struct slab_class *k);
/* Moves a page from a class with enough free chunks.  Returns false if there is none. */
bool alloc_spare_page(struct store_ctx *c, struct slab_class *to);
/* Returns the class with the cheapest page that is not in `excluded`; NULL: there is none. */
struct slab_class *alloc_cheapest_class(struct store *s, uint64_t excluded);
/* Returns the class from which `to` should take a page instead of evicting, or NULL. */
struct slab_class *alloc_donor_class(struct store_ctx *c, struct slab_class *to);
/* Returns the kind of move from such a donor. */
enum move_kind alloc_donor_move(const struct slab_class *from);
/* Renews one old survey, of each class in turn. */
void alloc_survey_next(struct store_ctx *c);

/* slab_automove.c */
/* Moves pages for about `budget` items; returns the time until the next step is due. */
usec_t slab_automove_tick(struct store_ctx *c, unsigned budget);
/* Returns true if slab_automove_tick() should empty pages ahead of the writers.  Any thread. */
bool slab_automove_wants_reserve(const struct store *s);

/* reclaim.c */
/* Schedules a sweep of a linked item's page for that store second; 0: never. */
void reclaim_note(struct store *s, const struct item *it, uint32_t expires);
/* Returns true if there may be dead items that reclaim_step() would find. */
static inline bool
reclaim_is_due(const struct store_ctx *c)
{
    const struct store *s = c->store;

    return atomic_load_explicit(&s->reclaim.done, memory_order_relaxed) < c->sec ||
           atomic_load_explicit(&s->reclaim.floor, memory_order_relaxed) !=
               atomic_load_explicit(&s->floor, memory_order_relaxed);
}
/* Looks at a few hundred chunks at most.  Returns the number of items that it has freed. */
unsigned reclaim_step(struct store_ctx *c, enum removal why);
/* Does steps for about `budget` items.  Returns true if there is more to do. */
bool reclaim_tick(struct store_ctx *c, unsigned budget);

/* expire.c */
/* A step of the crawler; returns the time until the next one is due, at most a second. */
usec_t expire_tick(struct store_ctx *c, unsigned budget);

/* stub.c */
/* A stub enters (1) or leaves (-1) the table.  Bucket locked. */
void stub_count(struct store_ctx *c, const struct item *it, int sign);
/* Counts a read of an absent key, if the flash file has evicted it.  The store has such a file. */
void stub_note_miss(struct store_ctx *c, uint64_t hash);
/* The stub's chunk is about to be freed. */
void stub_release(struct store *s, const struct item *it);
/* The last pin of a loose item has ended. */
void stub_release_loose(struct item *it);
/* Copies the flush state into the live map, if there is one.  flush_lock is held. */
void stub_save_flush_locked(struct store *s);
/* NULL is allowed. */
void stub_free_flash(struct store_flash *f);

/* spill.c */
/* Returns the free memory below which values go to flash, in bytes. */
size_t spill_reserve_bytes(const struct store *s);
/* True while values go to flash whenever less than that is free. */
bool spill_makes_room(const struct store *s);

/* unfolding.c */
void unfolding_free_all(struct unfoldings *all);
