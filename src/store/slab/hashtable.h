/*
 * hashtable.h - maps key hashes to items in a hash table that resizes one bucket at a time.
 *
 * A bucket is 64 bytes: a sequence word, a link to an overflow bucket, and nine slots of 6 bytes
 * (8 bits of the hash as a tag, a 40-bit handle).  A key costs less than 10 bytes on average.  The
 * table grows by linear hashing (Litwin 1980): bucket `count - 2^k` is split in two, one at a time,
 * in reserved address space, so that there is neither a pause nor a second table.
 *
 * The sequence word is a seqlock over the bucket and its overflow chain: odd while a writer is at
 * work. Readers take no lock; see store_get().  A slot is written in three parts, so a reader
 * checks the sequence before it follows a handle.
 */
#pragma once
#include "base/err.h"
#include "base/slice.h"
#include "base/spin.h"
#include "store/slab/item.h"

#include <stddef.h>

#define HASHTABLE_START       1024u /* buckets: 64 KiB */
#define HASHTABLE_BUCKETS_MAX (UINT64_C(1) << 30) /* never reached; a scan's cursor has 34 bits */

#define HASHTABLE_SLOTS  9
#define HASHTABLE_LOAD   10u /* keys for each bucket, before one is split */
/* In a hash, and in the result of bucket_load().  Half of a tag is thus store_group_of(). */
#define SLOT_TAG_SHIFT   48
#define SLOT_HANDLE_MASK ((UINT64_C(1) << 40) - 1)

/* A pointer into slot[] stands for the whole slot.  An empty slot is all zero. */
struct bucket {
    _Alignas(64) _Atomic uint32_t seq;
    _Atomic uint32_t next; /* overflow bucket's number, 0: none */
    _Atomic uint8_t tag[HASHTABLE_SLOTS];
    _Atomic uint8_t high[HASHTABLE_SLOTS];  /* bits of the handle from 32 on, */
    _Atomic uint32_t slot[HASHTABLE_SLOTS]; /* and those below */
};
static_assert(sizeof(struct bucket) == 64, "a bucket is a cache line");

enum hashtable_phase {
    HASHTABLE_STABLE,
    HASHTABLE_MERGING,
    HASHTABLE_RELOCATING,
    HASHTABLE_DISCARDING
};

struct hashtable {
    struct bucket *buckets;  /* reserved: max */
    struct bucket *overflow; /* reserved: overflow_max; number 0 is not used */
    uint64_t max, overflow_max;
    _Alignas(64) _Atomic uint64_t count; /* buckets in use */
    _Atomic uint64_t mask;               /* see hashtable_bucket() */
    _Alignas(64) _Atomic int64_t keys;   /* approximate: updated in batches */
    struct spin grow_lock;
    uint64_t committed; /* buckets that are writable */
    struct spin overflow_lock;
    uint32_t overflow_free, overflow_fresh, overflow_committed;
    uint32_t overflow_base; /* start of the half of `overflow` that is in use */
    _Atomic size_t bytes; /* memory of both */
    /* hashtable_shrink.c; written under grow_lock */
    _Atomic enum hashtable_phase phase;
    _Atomic uint32_t shrinks;
    uint64_t shrink_at;           /* merging: the count to reach; relocating: the next bucket */
    uint64_t old_count;           /* buckets that still hold memory */
    uint32_t old_base, old_fresh; /* the same of the other half of `overflow` */
    _Atomic bool scanned;         /* set by every scan */
};

/* max: most buckets. The initial size is for 2^hash_power keys (0: minimal). */
MUST_CHECK err_t hashtable_init(struct hashtable *t, uint64_t max, unsigned hash_power,
                                struct err_detail *d);
void hashtable_fini(struct hashtable *t);
/* Presizes an unused table if there is memory, which is cheaper than growing it later. */
void hashtable_expect(struct hashtable *t, uint64_t keys);

static inline uint64_t
hashtable_index(uint64_t hash, uint64_t count)
{
    uint64_t half = UINT64_C(1) << (63 - __builtin_clzll(count));
    uint64_t i = hash & (2 * half - 1) & (UINT64_MAX >> 16);

    return i < count ? i : i & (half - 1);
}

/*
 * Like hashtable_index(), with a cached mask: 2^(k+1) - 1 from 2^k + 1 buckets on. The mask is
 * stored at 2^k buckets, where old and new give the same index, so it never lags the count read
 * before it. If it is ahead, the result is that for mask / 2 + 1 buckets, and the acquire load
 * makes their content visible.
 */
static inline struct bucket *
hashtable_bucket(const struct hashtable *t, uint64_t hash)
{
    uint64_t count = atomic_load_explicit(&t->count, memory_order_acquire);
    uint64_t mask = atomic_load_explicit(&t->mask, memory_order_acquire);
    uint64_t i = hash & mask;

    return &t->buckets[i < count ? i : i & mask >> 1];
}

/* Returns 1 to 255. */
static inline uint8_t
slot_tag_of(uint64_t hash)
{
    uint8_t tag = (uint8_t)(hash >> SLOT_TAG_SHIFT);

    return tag != 0 ? tag : 1;
}

/* Returns the tag of slot i; 0: it is empty. */
static inline uint8_t
bucket_tag(const struct bucket *b, unsigned i)
{
    return atomic_load_explicit(&b->tag[i], memory_order_relaxed);
}

/*
 * Returns the set of slots that have this tag, without a branch; 0: none.  bucket_first() gives the
 * first of them, and `set &= set - 1` removes it.  Slot i has bit 8 i, the last one bit 63.
 */
static inline uint64_t
bucket_matches(const struct bucket *b, uint8_t tag)
{
    typedef uint64_t __attribute__((may_alias)) eight_tags;
    const uint64_t ones = UINT64_MAX / 255, low = ones * 0x7f;
    uint64_t x = __atomic_load_n((const eight_tags *)(const void *)b + 1, __ATOMIC_RELAXED);

    static_assert(offsetof(struct bucket, tag) == 8 && HASHTABLE_SLOTS == 9, "a word and a byte");
    x = (__BYTE_ORDER__ == __ORDER_BIG_ENDIAN__ ? __builtin_bswap64(x) : x) ^ ones * tag;
    return ~(((x & low) + low) | x | low) >> 7 | (uint64_t)(bucket_tag(b, 8) == tag) << 63;
}

/* set is not empty. */
static inline unsigned
bucket_first(uint64_t set)
{
    return ((unsigned)__builtin_ctzll(set) + 1) / 8;
}

/* Returns the handle in slot i; 0: it is empty. */
static inline uint64_t
bucket_handle(const struct bucket *b, unsigned i)
{
    return (uint64_t)atomic_load_explicit(&b->high[i], memory_order_relaxed) << 32 |
           atomic_load_explicit(&b->slot[i], memory_order_relaxed);
}

/* Returns tag and handle of slot i. */
static inline uint64_t
bucket_load(const struct bucket *b, unsigned i)
{
    return (uint64_t)bucket_tag(b, i) << SLOT_TAG_SHIFT | bucket_handle(b, i);
}

/* Takes what bucket_load() returns.  Bucket locked. */
static inline void
bucket_store(struct bucket *b, unsigned i, uint64_t v)
{
    atomic_store_explicit(&b->tag[i], (uint8_t)(v >> SLOT_TAG_SHIFT), memory_order_relaxed);
    atomic_store_explicit(&b->high[i], (uint8_t)(v >> 32), memory_order_relaxed);
    atomic_store_explicit(&b->slot[i], (uint32_t)v, memory_order_relaxed);
}

static inline struct bucket *
slot_bucket(const _Atomic uint32_t *slot)
{
    return (struct bucket *)((uintptr_t)slot & ~(uintptr_t)(sizeof(struct bucket) - 1));
}

static inline unsigned
slot_index(const _Atomic uint32_t *slot)
{
    return (unsigned)((uintptr_t)slot % sizeof(struct bucket) - offsetof(struct bucket, slot)) / 4;
}

static inline uint64_t
slot_handle(const _Atomic uint32_t *slot)
{
    return bucket_handle(slot_bucket(slot), slot_index(slot));
}

/* Keeps the tag.  Bucket locked. */
static inline void
slot_set_handle(_Atomic uint32_t *slot, uint64_t handle)
{
    atomic_store_explicit(&slot_bucket(slot)->high[slot_index(slot)], (uint8_t)(handle >> 32),
                          memory_order_relaxed);
    atomic_store_explicit(slot, (uint32_t)handle, memory_order_relaxed);
}

static inline struct bucket *
bucket_next(const struct hashtable *t, const struct bucket *b)
{
    uint32_t n = atomic_load_explicit(&b->next, memory_order_relaxed);

    return n != 0 ? &t->overflow[n] : NULL;
}

/* Both begin a read; they spin while a writer holds the bucket. */
uint32_t bucket_read_wait(const struct bucket *b);
static inline uint32_t
bucket_read_begin(const struct bucket *b)
{
    uint32_t seq = atomic_load_explicit(&b->seq, memory_order_acquire);

    return __builtin_expect(seq & 1, 0) ? bucket_read_wait(b) : seq;
}
/* True if nothing changed since. */
static inline bool
bucket_read_ok(const struct bucket *b, uint32_t seq)
{
    atomic_thread_fence(memory_order_acquire);
    return atomic_load_explicit(&b->seq, memory_order_relaxed) == seq;
}

/* Locks the bucket that the hash belongs to now. */
struct bucket *hashtable_lock(struct hashtable *t, uint64_t hash);
/* Returns NULL if the bucket is locked. */
struct bucket *hashtable_trylock(struct hashtable *t, uint64_t hash);
/* For the holder of grow_lock: without that, the bucket may leave the table. */
void bucket_lock(struct bucket *b);
void bucket_unlock(struct bucket *b);
/*
 * Locks a bucket that is unchanged since seq, to write words that the sequence does not protect (an
 * item's seen); release with bucket_untouch(), after which readers do not notice.
 */
static inline bool
bucket_touch(struct bucket *b, uint32_t seq)
{
    return atomic_compare_exchange_strong_explicit(&b->seq, &seq, seq + 1, memory_order_acquire,
                                                   memory_order_relaxed);
}
static inline void
bucket_untouch(struct bucket *b, uint32_t seq)
{
    atomic_store_explicit(&b->seq, seq, memory_order_release);
}

/* The slot that holds this handle, or NULL.  Bucket locked. */
_Atomic uint32_t *hashtable_slot_of(const struct hashtable *t, struct bucket *b, uint64_t handle);
/* Puts a handle into an empty slot, if need be of a new overflow bucket.  Returns NULL if out of
 * memory.  Bucket locked. */
_Atomic uint32_t *hashtable_insert(struct hashtable *t, struct bucket *b, uint64_t hash,
                                   uint64_t handle);
/* Empties a slot. A later entry of the chain may move into it, which invalidates slot pointers.
 * Bucket locked. */
void hashtable_remove(struct hashtable *t, struct bucket *b, _Atomic uint32_t *slot);

/* True if `keys`, or the current number of keys, exceeds the load limit. */
bool hashtable_is_small(const struct hashtable *t, uint64_t keys);
bool hashtable_wants_growth(const struct hashtable *t);
/* Splits one bucket; hash_of() gives the hash of the item with that handle. False: not now. */
bool hashtable_split(struct hashtable *t, uint64_t (*hash_of)(const void *arg, uint64_t handle),
                     const void *arg);

/* Overflow buckets, by number.  Returns an empty one, or 0 if out of memory. */
uint32_t hashtable_overflow_take(struct hashtable *t);
/* Frees one and those that are chained to it; 0 is a no-op. */
void hashtable_overflow_give(struct hashtable *t, uint32_t n);
/* The caller holds overflow_lock or grow_lock. */
static inline bool
hashtable_overflow_is_current(const struct hashtable *t, uint32_t n)
{
    return n - t->overflow_base < t->overflow_max / 2;
}

/* hashtable_shrink.c */
/* Returns the buckets for the table's keys, but for keys_min at least; 0 if shrinking does not
 * pay and is not under way. */
uint64_t hashtable_shrink_target(const struct hashtable *t, uint64_t keys_min);
/* Starts to shrink to so many buckets, unless that is under way. */
void hashtable_shrink_begin(struct hashtable *t, uint64_t target);
/* Goes on for up to `budget` buckets.  Returns true if there is more to do. */
bool hashtable_shrink(struct hashtable *t, unsigned budget);

enum hashtable_scan { HASHTABLE_SCAN_BUCKET, HASHTABLE_SCAN_WAIT, HASHTABLE_SCAN_END };
/*
 * Checks the cursor of a scan, which starts at 0, and resets it if the table has shrunk.  After
 * BUCKET the caller visits hashtable_lock(t, *cursor) and adds 1.  After WAIT it asks again.
 */
enum hashtable_scan hashtable_scan_at(struct hashtable *t, uint64_t *cursor);
