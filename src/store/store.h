/*
 * store.h - stores items by key in bounded memory, for many threads: the storage engine.
 *
 * This header has setup, lookups and transactions; see also store_replication.h and store_admin.h.
 * The engine starts no thread, reads no clock, writes no file and logs nothing. Each thread has its
 * own struct store_ctx. Functions that take a struct store are for any thread.
 *
 * Reads take no lock. Writes hold the spin lock of the key's bucket from store_lock() to
 * store_unlock(). Meanwhile the thread must not block or lock a second key.
 *
 * Time: store_turn() passes in the steady time. Expiry times are seconds on the store's clock,
 * which starts at STORE_CLOCK_START so that 0 can mean "never".
 *
 * Versions are hybrid logical clock stamps: 43 bits of ms since 2024-01-01, 12 bits of counter and
 * 8 bits of node tag. Clients see them as "cas unique". A cas set by a client (meta E) is stored
 * separately and orders nothing. Versions follow the fastest clock among the nodes that send
 * records, so a new primary writes above all versions of the old one, even lost ones. Expiry uses
 * the local clock.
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
    unsigned new_percent; /* of the memory is written before an unread item may go; 0: 6 */
    /* Items with a TTL of at most this many seconds are evicted last; 0: off. */
    uint32_t temporary_ttl;
};

struct store_config {
    /* Bytes for pages, and for the part of the hash table above 5 % of the limit. With factor or
     * chunk_sizes as in memcached: pages only, and a class always gets its first page. */
    size_t memory_limit;
    size_t memory_max;   /* bytes of address space, the bound of store_set_limit(); 0: automatic */
    size_t item_size_max; /* bytes, counted as memcached counts an item (see store_fits) */
    size_t page_size;     /* bytes, a power of two, 64 KiB..1 MiB; 0: 64 KiB */
    double factor; /* memcached's -f, with its classes and item sizes; 0 and no chunk_sizes: the
                      finer default table */
    unsigned chunk_min;          /* bytes, with factor */
    uint32_t chunk_max;          /* bytes, with factor or chunk_sizes; 0: half a page */
    const uint32_t *chunk_sizes; /* instead of factor: sizes below chunk_max, ascending; copied */
    unsigned chunk_size_count;
    bool evict;           /* false: a full store refuses (-M) */
    bool no_cas;          /* clients see cas 0 (-C) */
    bool preallocate;     /* all memory is taken now, and the limit stays as it is */
    bool track_sizes;     /* for store_next_size() */
    bool pages_stay;      /* store_move_page() is refused */
    struct store_tuning tuning; /* initial values */
    size_t event_bytes;   /* of the queue of events of one thread; 0: 64 KiB */
    unsigned hash_power; /* begin with a table for 2^this items; 0: small */
    uint64_t items_max;  /* most items held; 0: no limit */
    /* Lifetime of tombstones in seconds, and the longest replication delay; 0: no tombstones. */
    unsigned tombstone_life;
    unsigned tombstone_percent; /* of the memory limit; 0: 2 */
    uint8_t node_tag;        /* low bits of versions */
    usec_t clock_ahead_max;  /* versions further ahead of the local clock are rejected; 0: only
                                impossible ones */
    usec_t start;            /* time of day now */
    bool in_file; /* items are in a memory file: see store_restart() */
    int file;     /* its read-write descriptor; must outlive the store */
};

/* Returns NULL on failure, with the reason in *d. */
struct store *store_new(const struct store_config *config, struct err_detail *d);
void store_free(struct store *s);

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
 * The store starts empty if the memory layout settings differ or the last run did not save.
 *
 * Malformed items are dropped. Items have no checksum, so a changed key, value or length goes
 * undetected.
 */
MUST_CHECK err_t store_restart(struct store *s, struct metrics *metrics, struct store_adopted *ret,
                               struct err_detail *d);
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
/* Prefetch a bucket, then its item, into the CPU cache. */
void store_prefetch_bucket(const struct store *s, uint64_t hash);
void store_prefetch_item(const struct store *s, uint64_t hash);

enum store_found {
    STORE_MISS,
    STORE_HIT,
    STORE_EXPIRED, /* a miss: the item has expired */
    STORE_FLUSHED, /* a miss: the item is older than a flush_all */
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
    uint32_t size; /* bytes of header, key and value */
    bool fetched;  /* hit before */
    bool stale, win_sent, key_binary;
};

enum {
    STORE_PEEK = 1,    /* do not count the access: no frequency, no fetched, no accessed */
    STORE_NO_VALUE = 2 /* only the fields: value empty, nothing pinned */
};

/* Looks a key up without a lock.  *ret is filled with STORE_HIT only. */
enum store_found store_get(struct store_ctx *c, struct slice key, uint64_t hash, int options,
                           struct store_hit *ret);
/* Counts a read on another node for eviction, so that this replica stays as long. Does not set
 * `fetched`. Returns false if no item has this hash. */
bool store_count_access(struct store_ctx *c, uint64_t hash);
/* Adds a pin to a pinned item. */
void store_pin(struct store_ctx *c, struct item *item);
/* Ends a pin; any ctx of the store may do it, once per pin. */
void store_unpin(struct store_ctx *c, struct item *item);
/* Returns about how many pins an item has that the caller has pinned; at least 1. */
uint32_t value_pins(const struct item *item);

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
/* Writes to an unpublished item, up to the end of its allocated part, and advances. Returns the
 * bytes written. Uses relaxed atomics: readers of the chunks' previous items may remain. */
size_t value_cursor_write(struct value_cursor *v, const struct store *s, struct slice bytes);
/* Up to max spans from here as an iovec, without moving; returns how many. */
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

/* False if an item of this shape exceeds item_size_max by memcached's sum:
 * 48 + 8 (cas) + key + 1 + (flags ? 4 : 0) + value + 2. */
bool store_fits(const struct store *s, const struct store_spec *spec);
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

/* Locks the key's bucket and looks the key up. Removes an expired or flushed item. */
void store_lock(struct store_ctx *c, struct slice key, uint64_t hash, struct store_txn *t);
void store_unlock(struct store_txn *t);

/*
 * Replaces the key's item with *item, which it takes over and stores in t->old. Returns the new
 * version, which exceeds the clock and the old one. Returns 0 if the hash table is out of memory;
 * *item is then freed and the old item stays.
 */
uint64_t store_publish(struct store_txn *t, struct item **item);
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
/* Counts an access, as store_get() does. */
void store_bump(struct store_txn *t);
/* Pins the old item if its value is large, else copies it to the ctx's scratch: fills t->hit.value
 * or .pinned. */
void store_fetch(struct store_txn *t);

/* -- records for replication, the write-ahead log and handoff ---------------------------------- */

struct store_record {
    struct slice key;
    struct slice value; /* empty for a tombstone; ptr is NULL with `pinned` */
    struct item *item; /* input: or a private item with key and value; the store takes it over */
    /* Output only: a large value, to be read with a value_cursor. */
    struct item *pinned;
    uint32_t client_flags;
    uint32_t expires; /* store seconds, 0 never; tombstones expire too */
    uint32_t touches;
    uint64_t version;
    uint64_t cas; /* chosen by a client, else 0 */
    bool tombstone, stale, win_sent, key_binary;
    /* The tombstone is stored only over an older record, so absent keys take no memory. */
    bool only_over;
    /* The record was current at this version; 0: unknown. Set by store_scan(). Prevents
     * STORE_PURGED for records that are old but current. */
    uint64_t as_of;
    uint8_t frequency; /* reads so far, 0..3: only a hint for eviction */
    /* Ignored by store_merge(). */
    uint32_t accessed; /* store seconds of the last access */
    uint32_t size;     /* bytes of header, key and value */
    bool fetched;      /* hit before */
};

/*
 * Describes the transaction's change for replicas; returns false if there is none. Call it last
 * before store_unlock(). A removal yields a tombstone, even if none was stored. The key is the
 * transaction's. A small value is valid until store_unlock(); a large one needs store_unpin().
 */
bool store_txn_record(struct store_txn *t, struct store_record *ret);
/* Fast path for a small value without expiry, flags, marks or client cas. If it returns false,
 * call store_txn_record(). */
struct store_plain {
    const char *bytes; /* key, then value; valid until store_unlock() */
    uint32_t    key_len, value_len;
    uint64_t    version;
    uint8_t     frequency;
};
bool store_txn_record_plain(const struct store_txn *t, struct store_plain *ret);
/* For an absent key that replicas may still have: yields a tombstone with a new version and
 * only_over. Returns false if the key exists, or did before this transaction. */
bool store_txn_absent_record(struct store_txn *t, struct store_record *ret);

enum store_merged {
    STORE_MERGED, /* applied */
    STORE_OLDER,  /* no change was needed */
    STORE_REFUSED, /* flushed, or out of memory */
    STORE_FUTURE,  /* beyond config.clock_ahead_max: a clock is wrong */
    STORE_PURGED,  /* below a version floor: possibly replaced or deleted */
    STORE_MISSING  /* the value is needed: store_verify(), store_decide_handoff() */
};

/*
 * Merges a record: the higher (version, touches) wins. Ties go to a tombstone, then win_sent, then
 * stale, then the greater XXH3 of the value. Commutative, associative and idempotent. Advances the
 * ctx's version clock past the record.
 *
 * An eviction, or a delete without room for a tombstone, leaves a version floor for 1/4096 of the
 * keys during config.tombstone_life. A record of an absent key below the floor is STORE_PURGED, so
 * older values never return.
 */
enum store_merged store_merge(struct store_ctx *c, struct store_record *record);
/*
 * The same, but leaves the key locked, so that the caller can replicate in order. Call
 * store_unlock() unless the result is STORE_FUTURE. t->old is the live item, if any; after
 * STORE_MERGED store_txn_record() describes it.
 */
enum store_merged store_merge_lock(struct store_ctx *c, struct store_record *record,
                                   struct store_txn *t);

/* Removes the item or tombstone of another node's key if its version is at most newest. Leaves
 * no tombstone. Returns true if it removed one. */
bool store_drop_foreign(struct store_ctx *c, struct slice key, uint64_t hash, uint64_t newest);
/* For a version that exists but could not be stored: removes the key's record unless it is
 * newer, and makes store_merge() reject older ones. */
void store_drop_outdated(struct store_ctx *c, struct slice key, uint64_t hash, uint64_t version);
/*
 * Marks the key's item or tombstone as unverified if its version is at most newest; returns true if
 * so. After missed updates this saves transferring values that are still current. An unverified
 * record counts as absent and is evicted first, but older records do not replace it.
 */
bool store_mark_unverified(struct store_ctx *c, struct slice key, uint64_t hash, uint64_t newest);
/* Like store_merge(), but reuses the value of the unverified item with this version and
 * value.len. Returns STORE_MISSING if there is none; the full record is then needed. */
enum store_merged store_verify(struct store_ctx *c, const struct store_record *record);
/* Return the current and the cumulative number of unverified items. Any thread. */
int64_t store_unverified(const struct store *s);
uint64_t store_unverified_total(const struct store *s);
/*
 * Makes the key's unverified record visible; it was current at version as_of.  Removes it instead
 * if another node may have lost a newer one since.  Returns true if a record became visible.
 */
bool store_revive(struct store_ctx *c, struct slice key, uint64_t hash, uint64_t as_of);
/* Removes the key's record if it is unverified and not newer than that version. */
void store_drop_unverified(struct store_ctx *c, struct slice key, uint64_t hash, uint64_t version);
/*
 * Judges another node's unverified record, which was current at record->as_of, without its value.
 * MISSING: it is to be merged.  OLDER: this store has it, or a newer one.  PURGED: a newer one may
 * have been lost.  REFUSED: it has expired or was flushed.  FUTURE: as for store_merge().
 */
enum store_merged store_decide_handoff(struct store_ctx *c, const struct store_record *record);
/*
 * While keep is true, tombstones outlive their time; the oldest go when their memory runs out.
 * Looks at up to budget buckets for released ones, and returns true if there are more to look at.
 * The thread of store_tick().
 */
bool store_keep_deletions(struct store_ctx *c, bool keep, unsigned budget);
/*
 * Returns about the version of what was written at that steady time, or a lower one if versions
 * have jumped since.  store_time_of() returns the time of day in a version.
 */
uint64_t store_version_at(const struct store *s, usec_t time);
usec_t store_time_of(uint64_t version);
/* Returns the greatest version that is not too far ahead (config.clock_ahead_max). */
uint64_t store_version_limit(const struct store_ctx *c);
/*
 * Continues this store's versions from a trusted one, however far ahead it is.  They then advance
 * at half speed until the time of day has caught up.  Any thread.
 */
void store_accept(struct store *s, uint64_t version, usec_t now);
/* Returns the current version while the time of day is catching up, else 0.  Any thread. */
uint64_t store_lead(const struct store *s, usec_t now);
/* Returns an upper bound of all versions issued so far. */
uint64_t store_last_version(struct store_ctx *c);
/* Makes this ctx's future versions exceed this one. If it is ahead of the local clock, all
 * threads follow after the next store_turn(). Ignored beyond config.clock_ahead_max. */
void store_observe_version(struct store_ctx *c, uint64_t version);
/* Resumes above the highest version of an earlier run. The clock never again counts as earlier
 * than that version, so records are not rejected if it was set back. */
void store_resume(struct store_ctx *c, uint64_t version);

/* -- flushes and scans ------------------------------------------------------------------------- */

/* Invalidates all earlier items at store second `at` (at <= now: at once). The last call wins.
 * Combines store_flush_stamp() and store_flush_below(). */
void store_flush(struct store_ctx *c, uint32_t at);
/* Returns a version for store_flush_below() on any node: above all that this store will have
 * issued or seen by store second `at`. */
uint64_t store_flush_stamp(struct store_ctx *c, uint32_t at);
/* Invalidates all items up to this version at store second `at`; later writes get greater ones.
 * Ignores a version that is not above the flush floor, and caps it at config.clock_ahead_max. */
void store_flush_below(struct store_ctx *c, uint32_t at, uint64_t version);
/* Reports the flush floor and the pending flush (*ret_at is 0 if none) for a joining node. That
 * node applies them in this order, converting *ret_at with store_epoch(). Any thread. */
void store_flush_state(struct store *s, uint64_t *ret_floor, uint32_t *ret_at,
                       uint64_t *ret_version);

/*
 * Calls each() for the live items and unexpired tombstones of about `budget` buckets. A record that
 * exists throughout the scan is seen at least once (twice after a resize). *cursor starts at 0 and
 * stays below 2^34. Returns true at the end. each() runs without a lock; the record and its pinned
 * value are valid during the call.
 */
typedef void store_scan_fn(void *arg, const struct store_record *record, uint8_t class_id);
bool store_scan(struct store_ctx *c, uint64_t *cursor, unsigned budget, store_scan_fn *each,
                void *arg);
/* The same for records of these kinds; store_scan() shows the verified ones. */
enum store_scan_kind { STORE_VERIFIED = 1, STORE_UNVERIFIED = 2, STORE_ANY = 3 };
bool store_scan_kinds(struct store_ctx *c, uint64_t *cursor, unsigned budget, unsigned kinds,
                      store_scan_fn *each, void *arg);
/* The same for the record with this key hash, if any. */
void store_show(struct store_ctx *c, uint64_t hash, unsigned kinds, store_scan_fn *each, void *arg);

#define STORE_PARTS 4096 /* of the keys, by the upper bits of their hash; each has a floor */

/* Iterates over the version floors of store_merge(), for a snapshot. *part starts at 0;
 * *ret_hash is a hash in the floor's partition. Returns false at the end. */
bool store_next_purged(const struct store_ctx *c, unsigned *part, uint64_t *ret_hash,
                       uint64_t *ret_version);
/* Restores a floor of an earlier run. Any thread. */
void store_resume_purged(struct store *s, uint64_t hash, uint64_t version);
/* Takes a floor of a node that this one copies from.  It applies to unverified records only. */
void store_learn_purged(struct store_ctx *c, unsigned part, uint64_t version);

/*
 * Background work: expiry, eviction ahead of need, table growth, moving pages between classes,
 * shrinking to the limit.  Does about budget units (items looked at) and returns the microseconds
 * until it would like to be called again.  Any thread's ctx, but one caller at a time.
 */
usec_t store_tick(struct store_ctx *c, unsigned budget);

/* Presizes the hash table of a nearly empty store, as far as the memory limit allows. */
void store_expect(struct store_ctx *c, uint64_t records);

/* Sets the memory limit; store_tick() shrinks to it. Returns false above the reserved size. */
bool store_set_limit(struct store *s, size_t bytes);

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
 * that are none; NOSPARE if src has fewer than two pages (or the pool none); SAME; OFF with
 * config.pages_stay.  Any thread.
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

/* -- evictions for the write-ahead log --------------------------------------------------------- */

#define STORE_GONE_MAX 8192 /* queued per thread */

/* A record that was evicted or dropped, and not replaced. */
struct store_evicted {
    uint64_t hash; /* of its key */
    uint64_t version;
};

/*
 * Takes an eviction by this ctx, in any order; returns false if there is none. The first call
 * starts the recording. Expiry, flushes and deletes are not recorded. Evictions beyond
 * STORE_GONE_MAX are only counted (M_GONE_MISSED).
 */
bool store_next_evicted(struct store_ctx *c, struct store_evicted *ret);
/* Lets the queue grow beyond STORE_GONE_MAX. Not for threads that serve clients. */
void store_keep_all_evicted(struct store_ctx *c);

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
    uint64_t bytes; /* of headers, keys, values */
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
     * item, with eviction off (-M); 4 chunks that other threads allocated but did not link yet.
     */
    int last_busy;
    unsigned classes; /* ids 1..classes */
};

/* Any thread; other threads keep running, so the values are approximate. */
void store_get_stats(struct store *s, struct store_stats *ret);
void store_get_class_stats(struct store *s, uint8_t class_id, struct store_class_stats *ret);

#define STORE_SIZE_STEP 32u        /* bytes */
#define STORE_SIZES     (1u << 16) /* steps; the last takes all larger items */
/*
 * Advances *step to the next size that items have, in units of STORE_SIZE_STEP, and returns their
 * number.  *step starts at 0.  Returns 0 at the end, and without config.track_sizes.  Any thread.
 */
uint32_t store_next_size(const struct store *s, unsigned *step);
/* Resets the per-class counters for "stats reset". */
void store_reset_stats(struct store *s);
/* Calls each() for the live items in the next few chunks of a class, and for no tombstone; as
 * store_scan() otherwise.  *cursor starts at 0.  Returns true at the end. */
bool store_walk_class(struct store_ctx *c, uint8_t class_id, uint64_t *cursor, store_scan_fn *each,
                      void *arg);
