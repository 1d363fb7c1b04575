/*
 * store.h - stores items by key in bounded memory, for many threads: the storage engine.
 *
 * This header has setup, lookups and transactions; see also store_replication.h, store_admin.h and
 * store_flash.h. The engine starts no thread, reads no clock, writes no file and logs nothing. Each
 * thread has its own struct store_ctx. Functions that take a struct store are for any thread.
 *
 * Reads take no lock. Writes hold the spin lock of the key's bucket from store_lock() to
 * store_unlock(). Meanwhile the thread must not block or lock a second key.
 *
 * Time: store_turn() passes in the steady time. Expiry times are seconds on the store's clock,
 * which starts at STORE_CLOCK_START so that 0 can mean "never".
 *
 * Versions are hybrid logical clock stamps: 43 bits of ms since 2024-01-01, 12 bits of counter and
 * 8 bits of node tag. The counter advances by four for each microsecond. Clients see versions as
 * "cas unique". A cas set by a client (meta E) is stored separately and orders nothing. Versions
 * follow the fastest clock among the nodes that send records, so a new primary writes above all
 * versions of the old one, even lost ones. Expiry uses the local clock.
 */
#pragma once
#include "base/clock.h"
#include "base/err.h"
#include "base/slice.h"
#include "types/limits.h"
#include "types/metrics.h"
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/uio.h>

struct bucket;
struct store;
struct store_ctx;
struct item; /* opaque outside store/ */

#define STORE_CLOCK_START 2u  /* seconds; as memcached's process_started */
#define STORE_CLASSES_MAX 64  /* class ids are 1..63 */
#define STORE_CTX_MAX     128 /* threads of one store */

/* Settings that can change at run time. */
struct store_tuning {
    bool moves;           /* pages move between classes automatically */
    bool moves_eager;     /* ... as with a move_ratio of 1 */
    double move_ratio;    /* a page moves if it costs less than this share of evicting; 0: 0.8 */
    unsigned move_window; /* seconds in a row for which that must have held; 0: it moves at once */
    bool crawler;         /* expired items are looked for in the background */
    usec_t crawler_sleep; /* between two steps of a walk */
    uint32_t crawler_max; /* items of a class that one walk looks at; 0: all of them */
    bool flat;            /* plain LRU ("lru mode flat") */
    unsigned window_percent; /* of the memory is written before a new item may go; 0: 42 */
    /* Items with a TTL of at most this many seconds are evicted last; 0: off. */
    uint32_t temporary_ttl;
    bool compress;      /* store_compress() makes room */
    uint64_t items_max; /* most items held; 0: no limit. store_tick() evicts down to a lower one */
    unsigned tombstone_life; /* seconds, in a store that has tombstones; 0: as in its config */
};

/* The memory for copies from other nodes' replies: kept_values.h. */
enum store_kept {
    STORE_KEPT_FREE,  /* a small share of the limit, and a part of the free memory */
    STORE_KEPT_SMALL, /* only that share, because free memory is resident too */
    STORE_KEPT_ALL,   /* most of the limit, because the store has only uploads */
};

struct store_config {
    /* Bytes for pages, and for the part of the hash table above 5 % of the limit. With factor or
     * chunk_sizes as in memcached: pages only, and a class always gets its first page. */
    size_t memory_limit;
    size_t memory_max;   /* bytes of address space, the bound of store_set_limit(); 0: automatic */
    size_t reserve_max;  /* bytes of that which the process can spare; 0: no limit */
    size_t item_size_max; /* limits nothing; releases up to 0.3.0 expect it in a memory file */
    size_t page_size;     /* bytes, a power of two, 64 KiB..1 MiB; 0: 64 KiB */
    double factor; /* memcached's -f, with its classes and item sizes; 0 and no chunk_sizes: the
                      finer default table */
    unsigned chunk_min;          /* bytes, with factor */
    uint32_t chunk_max;          /* bytes, with factor or chunk_sizes; 0: half a page */
    const uint32_t *chunk_sizes; /* instead of factor: sizes below chunk_max, ascending; copied */
    unsigned chunk_size_count;
    enum store_kept kept;
    bool evict;           /* false: a full store refuses (-M) */
    bool no_short;        /* small items keep the long header, and so the slab classes of 0.1.0 */
    bool no_cas;          /* clients see cas 0 (-C) */
    bool preallocate;     /* all memory is taken now, and the limit stays as it is */
    bool (*is_stopping)(void); /* ends preallocation early by returning true; may be NULL */
    bool assert_intact;   /* a corrupt compressed item is a bug, and not only a miss */
    bool track_sizes;     /* for store_next_size() */
    struct store_tuning tuning; /* initial values */
    size_t event_bytes;   /* of the queue of events of one thread; 0: 64 KiB */
    unsigned hash_power; /* begin with a table for 2^this items; 0: small */
    /* Lifetime of tombstones in seconds, and the longest replication delay; 0: no tombstones. */
    unsigned tombstone_life;
    unsigned tombstone_percent; /* of the memory limit; 0: 2 */
    uint8_t node_tag;        /* low bits of versions */
    usec_t clock_ahead_max;  /* versions further ahead of the local clock are rejected; 0: only
                                impossible ones */
    usec_t start;            /* time of day now */
    bool in_file; /* items are in a memory file: see store_restart() */
    int file;     /* its read-write descriptor; must outlive the store */
    size_t file_reserve; /* bytes of its file system that only store_save() may take */
    bool saves_removals; /* the caller saves them itself, so the file's floors do not apply */
};

/* Returns NULL on failure, with the reason in *d. */
struct store *store_new(const struct store_config *config, struct err_detail *d);
void store_free(struct store *s);

/* The thread that calls store_restart(). */
struct store_loader {
    struct metrics *metrics;
    const struct store_helpers *helpers; /* store_admin.h; may be NULL */
};

/* Result of store_restart(). */
struct store_adopted {
    bool warm;             /* the content was restored; otherwise the store is empty */
    bool is_new;           /* unless warm: the file was never used */
    struct err_detail why; /* unless warm: why not, to follow "because" */
    uint64_t items;        /* restored, including tombstones */
    uint64_t lost;         /* that were damaged */
    usec_t until;          /* if warm: time of day of the shutdown, to the second */
};

/*
 * Restores what store_save() left in config.file. With config.in_file, call it once before any
 * other use. metrics: the row that counts the items. Fails only if there is no memory for an empty
 * store.
 *
 * Items keep all fields, and the downtime counts toward expiry. New versions exceed all old ones.
 * The store starts empty if the memory layout settings differ, the last run did not save, or
 * the file's length, file_bytes, is too small for its pages.
 *
 * Malformed items are dropped. Plain items have no checksum, so a changed key, value or length goes
 * undetected.
 */
MUST_CHECK err_t store_restart(struct store *s, uint64_t file_bytes, struct store_loader loader,
                               struct store_adopted *ret, struct err_detail *d);
/* Completes and syncs the memory file for store_restart(). Call it after all ctxs are freed;
 * only store_free() may follow. */
MUST_CHECK err_t store_save(struct store *s, struct err_detail *d);

/* Creates a thread's handle. metrics: the thread's row; it must outlive the ctx. Returns NULL
 * beyond STORE_CTX_MAX or if out of memory. Call store_ctx_free() before store_free(). */
struct store_ctx *store_ctx_new(struct store *s, struct metrics *metrics);
void store_ctx_free(struct store_ctx *c);
struct store *store_of(struct store_ctx *c);

/* Replaces the tuning; work in progress uses it from its next step. Any thread. */
void store_tune(struct store *s, const struct store_tuning *t);

/*
 * Sets the time of day to the steady time plus step (base/clock.h).  Stored items keep their
 * remaining time to live, and versions do not go back.  Returns the change.  Any thread.
 */
usec_t store_set_step(struct store *s, usec_t step, usec_t now);
/* Returns the time of day at a steady time.  Any thread. */
usec_t store_wall(const struct store *s, usec_t time);
/* Sets the ctx's steady time. Call once per loop iteration. */
void store_turn(struct store_ctx *c, usec_t now);
/* Makes the ctx's next versions at least as late as that steady time, within an iteration. */
void store_advance_versions(struct store_ctx *c, usec_t now);
/* Seconds on the store's clock, as of the last store_turn(). */
uint32_t store_seconds(const struct store_ctx *c);
/* The unix time (seconds) that corresponds to 0 on the store's clock; it moves with a step. */
int64_t store_epoch(const struct store *s);
/*
 * Turns a client's exptime into seconds on the store's clock: 0 stays 0 (never), negative is
 * already expired (1), up to 30 days relative to now, larger a unix time; a unix time before the
 * start is already expired.
 */
uint32_t store_expiry(const struct store_ctx *c, int64_t exptime);

/* -- lookups ----------------------------------------------------------------------------------- */

uint64_t store_hash(struct slice key);
/* Loads a key's bucket into the CPU cache. */
void store_prefetch_bucket(const struct store *s, uint64_t hash);

#define STORE_PREFETCH_MAX 64u /* keys; further ones replace the first */

/* The keys of a batch.  It is empty if count is 0. */
struct store_prefetch {
    unsigned count;
    struct store_prefetch_key {
        const struct bucket *bucket;
        uint64_t hash;
    } key[STORE_PREFETCH_MAX];
};
/* Adds a key, and prefetches its bucket. */
void store_prefetch_add(const struct store *s, struct store_prefetch *p, uint64_t hash);
/* Prefetches the items of these keys a little later, and empties p. */
void store_prefetch_items(const struct store *s, struct store_prefetch *p);

enum store_found {
    STORE_MISS,
    STORE_HIT,
    STORE_EXPIRED, /* a miss: the item has expired */
    STORE_FLUSHED, /* a miss: the item is older than a flush_all */
    STORE_ON_FLASH, /* only of store_get(): a hit with its value on flash (store_flash.h) */
};

struct store_hit {
    struct slice
        value; /* small value: valid until the ctx's next store_get() or store_lock() */
    struct item
        *pinned; /* large value: not NULL; walk it with a value_cursor, then store_unpin() */
    uint32_t value_len;
    uint32_t client_flags;
    uint32_t expires;  /* store seconds, 0 never */
    uint32_t accessed; /* store seconds of the access before this one */
    uint64_t cas;      /* what the client sees: 0 with no_cas */
    uint64_t version;
    uint8_t class_id;
    uint32_t size; /* bytes of header, key and value, uncompressed */
    bool fetched;  /* hit before */
    bool stale, win_sent, key_binary;
    bool is_hot;    /* STORE_ON_FLASH: the value is read so often that it belongs in memory */
    uint64_t place; /* STORE_ON_FLASH: see types/live_map.h */
};

enum {
    STORE_PEEK = 1,    /* do not count the access: no frequency, no fetched, no accessed */
    STORE_NO_VALUE = 2 /* only the fields: value empty, nothing pinned */
};

/* Looks a key up without a lock.  *ret is filled with STORE_HIT and STORE_ON_FLASH only.  A pinned
 * value is for this thread, and only its latest span or iovec is valid. */
enum store_found store_get(struct store_ctx *c, struct slice key, uint64_t hash, int options,
                           struct store_hit *ret);
/* Counts a read on another node for eviction, so that this replica stays as long. Does not set
 * `fetched`; a spare copy becomes a hot one. Returns false if no item has this hash. */
bool store_count_access(struct store_ctx *c, uint64_t hash);
/* Adds a pin to a pinned item. */
void store_pin(struct store_ctx *c, struct item *item);
/* Returns a pinned value as a pinned item for a second reader; NULL if out of memory. */
struct item *store_share(struct store_ctx *c, struct item *item);
/* Ends a pin; any ctx of the store may do it, once per pin. */
void store_unpin(struct store_ctx *c, struct item *item);
/* Returns about how many pins an item has that the caller has pinned; at least 1. */
uint32_t value_pins(const struct item *item);

/* True if a pinned value is decompressed as it is read, which takes time. */
bool value_is_compressed(const struct item *item);

/* A position in a value, which consists of contiguous spans. */
struct value_cursor {
    struct item *item;
    struct item *chunk; /* the piece it is in */
    uint32_t at;        /* offset in the piece's bytes */
    uint32_t left;      /* bytes of the value from here on */
};
void value_cursor_init(struct value_cursor *v, const struct store *s, struct item *item);
/* Returns the contiguous bytes at the cursor. *len is 0 at the end of the value or of its
 * allocated part (store_extend()). Writable until the item is published. */
void *value_cursor_span(const struct value_cursor *v, const struct store *s, size_t *len);
/* n is at most the span's length. */
void value_cursor_advance(struct value_cursor *v, const struct store *s, size_t n);
/* The same for n <= left bytes. */
void value_cursor_skip(struct value_cursor *v, const struct store *s, size_t n);
/* Writes to an unpublished item, up to the end of its allocated part, and advances. Returns the
 * bytes written. Uses relaxed atomics: readers of the chunks' previous items may remain. */
size_t value_cursor_write(struct value_cursor *v, const struct store *s, struct slice bytes);
/* Up to max spans from here as an iovec, without moving; returns how many. They may end after
 * 64 KiB, because a compressed value is decompressed as it is read. */
int value_cursor_iov(const struct value_cursor *v, const struct store *s, struct iovec *iov,
                     int max);
/* Copies the whole value of an item that is pinned or private to out. */
void store_read_value(const struct store *s, struct item *item, char *out);

/* -- writing ----------------------------------------------------------------------------------- */

/* Describes a new item. */
struct store_spec {
    struct slice key; /* 1..KEY_MAX bytes */
    uint32_t value_len;
    uint32_t client_flags;
    uint32_t expires; /* store seconds, 0 never */
    uint64_t cas;     /* what clients shall see instead of the version; 0: the version */
    bool key_binary;
};

/* False if an item of this shape exceeds max_bytes by memcached's sum:
 * 48 + 8 (cas) + key + 1 + (flags ? 4 : 0) + value + 2. */
bool store_fits(const struct store *s, const struct store_spec *spec, size_t max_bytes);
/* True if memcached would chunk the item: that sum exceeds the largest chunk, which is 512 KiB
 * unless this store's classic table has another. */
bool store_is_chunked(const struct store *s, const struct store_spec *spec);

/* Allocates a private item with key and fields set, but not the value. Returns NULL if out of
 * memory. A key may be locked. Pass the result to store_publish() or store_drop(). */
struct item *store_alloc(struct store_ctx *c, const struct store_spec *spec);
/* The same, but a chunked value gets its memory from store_extend() as it arrives, so a client
 * that never sends it evicts nothing. Publish only after the cursor has reached the end. */
struct item *store_begin(struct store_ctx *c, const struct store_spec *spec);
/*
 * Adds a piece to an item from store_begin() if its only cursor is at the end of the allocated
 * part. The cursor must not be at the value's end, and does not move. Returns false, without a
 * change, if out of memory.
 */
bool store_extend(struct store_ctx *c, struct value_cursor *v);
/* Returns about how much memory store_extend() takes for the next n bytes at the cursor. */
size_t store_extend_bytes(const struct store *s, const struct value_cursor *v, size_t n);
/* Frees an unpublished item. NULL is allowed. */
void store_drop(struct store_ctx *c, struct item *item);
/* Copies bytes into a private item's value at offset. */
void item_write(struct store_ctx *c, struct item *item, uint32_t offset, const void *bytes,
                size_t n);
uint32_t item_value_len(const struct item *item);
uint8_t item_class(const struct store *s, const struct item *item);

/* A transaction on one locked key. old is the live item, or NULL with the reason in found. With
 * old, hit is filled except for the value. */
struct store_txn {
    struct store_ctx *ctx;
    struct slice key;
    uint64_t hash;
    enum store_found found;
    struct item *old;
    struct store_hit hit;
    bool changed; /* there is a change to replicate: see store_txn_record() */
    /* Private to store/. */
    struct item *raw; /* the linked item, even if dead or a tombstone */
    void *bucket;
    void *slot;
    uint64_t gone; /* version of a removal that left no tombstone; 0: it has none yet */
};

/* Locks the key's bucket and looks the key up. Removes an expired, flushed or corrupt item, and one
 * with its value on flash. */
void store_lock(struct store_ctx *c, struct slice key, uint64_t hash, struct store_txn *t);
/* The same for a change of the expiry. A value on flash stays there, and must not be fetched. */
void store_lock_to_expire(struct store_ctx *c, struct slice key, uint64_t hash,
                          struct store_txn *t);
/* Returns the place of the item's value on flash; 0 if it is in memory, or there is no item. */
uint64_t store_txn_place(const struct store_txn *t);
/* Like store_lock() if the old value is replaced or removed, but not read; it may be on flash. */
void store_lock_fields(struct store_ctx *c, struct slice key, uint64_t hash, struct store_txn *t);
void store_unlock(struct store_txn *t);

/*
 * Replaces the key's item with *item, which it takes over and stores in t->old. Returns the new
 * version, which exceeds the clock and the old one. Returns 0 if the hash table is out of memory;
 * *item is then freed and the old item stays.
 */
uint64_t store_publish(struct store_txn *t, struct item **item);
/* The same for a write that depends on the old item, if there is one. A flush by another thread
 * removes both or neither. store_concat() and store_new_version() also promise that. */
uint64_t store_publish_derived(struct store_txn *t, struct item **item);
/* Does store_lock_fields() and store_publish() without a new item, if the key's live item has the
 * same size and form. Otherwise returns false, with nothing changed or locked. */
bool store_overwrite(struct store_ctx *c, const struct store_spec *spec, uint64_t hash,
                     const char *value, struct store_txn *t);
/* Copies the old value (value_len bytes) to room. Returns false from ITEM_BIG bytes on. */
bool store_copy_value(struct store_txn *t, void *room);
/* Appends or prepends to the old value: makes a new item with all fields of the old one.  False: no
 * memory. The added bytes may come in from a private item (from != NULL) or as a slice. */
bool store_concat(struct store_txn *t, bool prepend, struct slice bytes, struct item *from);
/* Overwrites a small old value in place with bytes of the same length; new version.  False: not
 * possible (large, or the cas asked for needs room). cas as in store_spec. */
bool store_rewrite(struct store_txn *t, struct slice bytes, uint64_t cas);
/* Removes the old item and leaves a tombstone, if enabled. Without an old item the delete is
 * only replicated, because replicas may still have the key. */
void store_remove(struct store_txn *t);
/* Sets the expiry, keeping the version (raises the touch count).  False: no memory. */
bool store_set_expiry(struct store_txn *t, uint32_t expires);
/* Marks: stale and win_sent are set to the given values; version and value stay. */
void store_mark(struct store_txn *t, bool stale, bool win_sent);
/* Gives the old item a new version (and cas, if not 0). False: no memory. */
bool store_new_version(struct store_txn *t, uint64_t cas);
/* Counts a hit, as store_get() does. Unlike that, it also renews the age of an unread item. */
void store_bump(struct store_txn *t);
/* Counts as a read of t->old for eviction, but not as a fetch or a hit. */
void store_use(struct store_txn *t);
/* Pins the old item if its value is large, else copies it to the ctx's scratch: fills t->hit.value
 * or .pinned. */
void store_fetch(struct store_txn *t);
