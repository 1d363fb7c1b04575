/*
 * store_admin.h - runs a store's background work, sets its limit, reports events and statistics.
 *
 * See store.h for threads and time. Tested in t/unit/store/memory.c, slab_automove.c, expire.c and
 * event.c.
 */
#pragma once

#include "base/clock.h"
#include "types/limits.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct store;
struct store_ctx;

/* -- background work and limits ---------------------------------------------------------------- */

/*
 * Background work: expiry, eviction ahead of need, table growth, moving pages between classes,
 * shrinking to the limit.  Does about budget units (items looked at) and returns the microseconds
 * until it would like to be called again.  Any thread's ctx, but one caller at a time.
 */
usec_t store_tick(struct store_ctx *c, unsigned budget);

#define STORE_HELPERS_MAX 56u /* beside 64 workers, within STORE_CTX_MAX */

typedef void store_job_fn(struct store_ctx *c, void *arg);

/* Further threads for background work that grows with the writes or with the data. */
struct store_helpers {
    unsigned count;
    /* Calls the job in so many of them, 1 to count, each with its own ctx at the caller's time.
     * Returns when all calls have. */
    void (*run)(void *self, unsigned threads, store_job_fn *job, void *arg, usec_t now);
    void *self;
};

/* Lets the functions that are called with this ctx use them. */
void store_set_helpers(struct store_ctx *c, struct store_helpers helpers);
bool store_has_helpers(const struct store_ctx *c);
/* Runs the job in up to so many helpers, at least 1; in this thread if it has none. */
void store_run_job(struct store_ctx *c, unsigned threads, store_job_fn *job, void *arg);

/*
 * Compresses cold items while memory is nearly full, and trains dictionaries for that.  Tries about
 * `budget` values; a training takes up to 0.3 s.  Returns true if there is more to do.  Any thread;
 * a second caller waits.
 */
bool store_compress(struct store_ctx *c, unsigned budget);
/* Does all of that work, for a loader that does not advance the time. */
void store_compress_all(struct store_ctx *c);
/* True if writes come faster than store_compress() makes room.  Any thread. */
bool store_compress_is_behind(const struct store *s);

enum store_compression {
    STORE_COMPRESSION_ON,
    STORE_COMPRESSION_OFF,      /* by tuning.compress */
    STORE_COMPRESSION_NO_ZSTD,  /* the build lacks the library */
    STORE_COMPRESSION_CLASSIC,  /* memcached's slab classes are in use */
    STORE_COMPRESSION_NO_MOVES, /* pages do not move between classes (tuning.moves) */
    STORE_COMPRESSION_TOO_SMALL /* the memory limit is below STORE_COMPRESSION_LIMIT_MIN */
};
#define STORE_COMPRESSION_LIMIT_MIN (16u << 20)
/* Returns whether store_compress() works, or why not.  Any thread. */
enum store_compression store_compression(const struct store *s);
/* Returns true if any item is compressed.  Any thread. */
bool store_has_compressed(const struct store *s);

/* Presizes the hash table of a nearly empty store, as far as the memory limit allows. */
void store_expect(struct store_ctx *c, uint64_t records);

/* Sets the memory limit; store_tick() shrinks to it. Returns false above the reserved size. */
bool store_set_limit(struct store *s, size_t bytes);
/* Returns the memory limit, in bytes. Any thread. */
size_t store_limit(const struct store *s);
/* Returns the highest limit that fits the reserved address space, in bytes. */
size_t store_limit_max(const struct store *s);

/* -- operator requests ------------------------------------------------------------------------- */

/* store_tick() carries out accepted requests. */
enum store_asked {
    STORE_ASKED_OK,
    STORE_ASKED_BUSY,     /* such a request is in progress */
    STORE_ASKED_BADCLASS, /* there is no such class */
    STORE_ASKED_NOSPARE,  /* the source has no page to spare */
    STORE_ASKED_SAME,     /* source equals destination */
    STORE_ASKED_NOTHING,  /* the classes are empty */
    STORE_ASKED_OFF       /* the tuning or the configuration forbids it */
};

/*
 * Moves one page from class src (0: the pool of spare pages, -1: any class that can spare one) to
 * class dst (0: the pool).  BUSY while a page is being moved, or was asked for; BADCLASS for ids
 * that are none; NOSPARE if src has fewer than two pages (or the pool none); SAME.
 * Any thread.
 */
enum store_asked store_move_page(struct store *s, int src, int dst);
/*
 * Crawls classes (bit i: class i) for dead items, up to crawler_max items each. BADCLASS: no bit,
 * or one above the largest class. NOTHING: no chunk is in use. OFF: the crawler is off. Any thread.
 */
enum store_asked store_crawl(struct store *s, uint64_t classes);
/* Returns true if store_tick() has new work, from an operator or from writes: wake its thread.
 * A relaxed load.  Any thread. */
bool store_is_asked(const struct store *s);

/* -- events ------------------------------------------------------------------------------------ */

/* Internal events for watchers; not deletions, expiry or replacements. */
enum store_event_kind { STORE_EVENT_EVICTED = 1, STORE_EVENT_MOVED = 2, STORE_EVENT_CRAWLED = 4 };

struct store_event {
    enum store_event_kind kind;
    uint8_t class_id; /* EVICTED, CRAWLED; MOVED: the class it leaves, 0 for the pool */
    uint8_t to_class; /* MOVED; 0 for the pool */
    bool fetched;     /* EVICTED: hit before */
    bool ok;          /* MOVED: false if the page could not be drained */
    uint8_t key_len;  /* EVICTED */
    char key[KEY_MAX];
    int64_t ttl;        /* EVICTED: seconds it had left, -1: for ever */
    uint32_t idle;      /* EVICTED: seconds since its last access */
    uint32_t value_len; /* EVICTED */
    uint64_t examined;  /* CRAWLED: items looked at */
    uint64_t reclaimed; /* CRAWLED: of these, the dead */
    uint32_t elapsed;   /* CRAWLED: seconds that the walk took */
};

/* Sets the mask of event kinds to record; 0: none. Any thread. */
void store_watch_events(struct store *s, unsigned kinds);
/*
 * Takes the oldest event that this ctx caused; returns false if there is none. The first
 * store_turn() after store_watch_events() allocates a queue of config.event_bytes. Events that do
 * not fit are dropped and counted.
 */
bool store_take_event(struct store_ctx *c, struct store_event *ret);
/* How many were lost since the last call. */
uint64_t store_lost_events(struct store_ctx *c);

/* -- statistics -------------------------------------------------------------------------------- */

/* Per-class command counters, in the order of "stats slabs". */
enum store_count {
    SC_GET_HITS,
    SC_CMD_SET,
    SC_DELETE_HITS,
    SC_INCR_HITS,
    SC_DECR_HITS,
    SC_CAS_HITS,
    SC_CAS_BADVAL,
    SC_TOUCH_HITS,
    STORE_COUNTS
};
/* Counts one event of a class in this ctx. */
void store_count(struct store_ctx *c, uint8_t class_id, enum store_count what);

struct store_class_stats {
    uint32_t chunk_size, chunks_per_page;
    uint64_t pages, chunks_used, chunks_free;
    uint64_t items, items_temp; /* without tombstones and unverified items */
    /* The items that are not temporary, by their reads so far.  Estimated from a sample in a class
     * of more than 256 chunks, like the ages. */
    uint64_t items_unread, items_once, items_often;
    uint64_t bytes; /* of headers, keys, values, as stored */
    uint64_t items_compressed, bytes_saved; /* bytes that those would take more if plain */
    uint32_t age, age_unread, age_often; /* longest time without an access, in seconds */
    uint32_t evicted_time; /* seconds between the last victim's access and its eviction */
    int64_t evicted, evicted_nonzero, outofmemory, reclaimed, expired_unfetched, evicted_unfetched,
        evicted_active, crawler_reclaimed, crawler_checked, lrutail_reflocked, moves_to_cold,
        moves_to_warm, moves_within, direct_reclaims;
    /* Hits by the item's state before the hit. */
    int64_t hits_unread, hits_once, hits_often, hits_temp;
    int64_t counts[STORE_COUNTS];
};

struct store_stats {
    size_t limit, pages_bytes, table_bytes; /* pages: those in classes and in the pool */
    uint64_t table_buckets, pages_global;   /* pages in the pool */
    unsigned hash_power; /* log2 of the bucket count, rounded up */
    bool growing, moving, crawling; /* moving, crawling: from the request on */
    /*
     * Obstacle of the last page move: 0 none; 1 a locked bucket; 2 a pinned value; 3 no room for an
     * item that must stay; 4 chunks that other threads allocated but did not link yet.
     */
    int last_busy;
    unsigned classes; /* ids 1..classes */
};

/* Any thread; other threads keep running, so the values are approximate. */
void store_get_stats(struct store *s, struct store_stats *ret);
void store_get_class_stats(struct store *s, uint8_t class_id, struct store_class_stats *ret);
/* The same without the costly sample of items: the ages and the items by their reads are 0. */
void store_get_class_counts(struct store *s, uint8_t class_id, struct store_class_stats *ret);

#define STORE_SIZE_STEP 32u        /* bytes */
#define STORE_SIZES     (1u << 16) /* steps; the last takes all larger items */
/*
 * Advances *step to the next size that items have, in units of STORE_SIZE_STEP, and returns their
 * number.  *step starts at 0.  Returns 0 at the end, and without config.track_sizes.  Any thread.
 */
uint32_t store_next_size(const struct store *s, unsigned *step);
/* Resets the per-class counters for "stats reset". */
void store_reset_stats(struct store *s);
