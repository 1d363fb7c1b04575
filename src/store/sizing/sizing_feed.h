/*
 * sizing_feed.h - passes the accesses to a sample of the keys from the workers to sizing.h.
 *
 * A key is sampled with a probability proportional to its item's size. A miss does not know that
 * size. It asks a blocked Bloom filter of the sampled keys instead: one bit inline, and two more of
 * the same word before it is queued.
 *
 * Repeated hits on a hot key are left out, because every size has the key.
 *
 * The queue is a ring with many producers and one consumer. A full ring drops events.
 *
 * Private to store/. Any thread and without locks, unless stated. Tested in
 * t/unit/store/sizing/sizing.c.
 */
#pragma once
#include <stdatomic.h>
#include <stdint.h>

#define SIZING_FEED_WORDS  8192u /* of the filter */
#define SIZING_FEED_EVENTS 4096u
#define SIZING_FEED_RECENT 1024u
#define SIZING_FEED_WAKE   512u /* events between two wakeups of the consumer */
#define SIZING_FEED_KINDS  16u  /* room for them in a slot */

enum sizing_feed_kind {
    SIZING_FEED_HIT, /* a client has read the item */
    SIZING_FEED_USE, /* another access that eviction counts as a read */
    SIZING_FEED_WRITE,
    SIZING_FEED_COPY, /* a replica has stored a copy that stays as long as the primary's item */
    SIZING_FEED_MISS,
    SIZING_FEED_REMOVAL, /* the key was deleted, or its dead item was freed */
};

struct sizing_feed_event {
    uint64_t hash;
    uint32_t bytes;  /* of the plain item; 0 for a miss or a removal */
    uint32_t second; /* of the store */
    enum sizing_feed_kind kind;
};

/* Zeroed, it is empty. */
struct sizing_feed {
    _Atomic uint64_t filter[SIZING_FEED_WORDS];
    _Atomic uint32_t window; /* events within which no size evicts a key that was just read */
    char gap[64];            /* between cache lines that different threads write */
    _Atomic uint32_t head, dropped;
    _Atomic uint32_t tail;
    _Atomic uint16_t recent[SIZING_FEED_RECENT]; /* by hash: head at the last event */
    struct sizing_feed_slot {
        _Atomic uint64_t hash;
        _Atomic uint32_t bytes;
        _Atomic uint32_t info; /* second 28 | kind + 1; 0: not written yet */
    } slot[SIZING_FEED_EVENTS];
};

/* True if the key is in a sample that has one key for every 2^32 / rate bytes of items. */
static inline bool
sizing_feed_samples(uint64_t rate, uint64_t hash, uint32_t bytes)
{
    return (uint32_t)(hash >> 16) < rate * bytes;
}

static inline _Atomic uint64_t *
sizing_feed_word(struct sizing_feed *f, uint64_t hash)
{
    return &f->filter[hash % SIZING_FEED_WORDS];
}

/* Returns the bits that a key sets in its word. */
static inline uint64_t
sizing_feed_bits(uint64_t hash)
{
    return UINT64_C(1) << (hash >> 58) | UINT64_C(1) << (hash >> 48 & 63) |
           UINT64_C(1) << (hash >> 16 & 63);
}

/* True if the key's last event is so recent that another hit would tell nothing. */
static inline bool
sizing_feed_is_recent(const struct sizing_feed *f, uint64_t hash)
{
    uint16_t at = atomic_load_explicit(&f->recent[hash % SIZING_FEED_RECENT], memory_order_relaxed);
    uint16_t since = (uint16_t)(atomic_load_explicit(&f->head, memory_order_relaxed) - at);

    return since <= atomic_load_explicit(&f->window, memory_order_relaxed) &&
           atomic_load_explicit(&f->slot[at % SIZING_FEED_EVENTS].hash, memory_order_relaxed) ==
               hash;
}

/* False for about nine in ten keys that are not in the sample. */
static inline bool
sizing_feed_may_have(struct sizing_feed *f, uint64_t hash)
{
    return atomic_load_explicit(sizing_feed_word(f, hash), memory_order_relaxed) >> (hash >> 58) &
           1;
}

static inline bool
sizing_feed_has(struct sizing_feed *f, uint64_t hash)
{
    uint64_t word = atomic_load_explicit(sizing_feed_word(f, hash), memory_order_relaxed);

    return (word & sizing_feed_bits(hash)) == sizing_feed_bits(hash);
}

/* Enters a key that is written, because its removal may come before the consumer has seen it. */
static inline void
sizing_feed_enter(struct sizing_feed *f, uint64_t hash)
{
    if (!sizing_feed_has(f, hash)) {
        atomic_fetch_or_explicit(sizing_feed_word(f, hash), sizing_feed_bits(hash),
                                 memory_order_relaxed);
    }
}

/* Returns true if the consumer should be woken. */
static inline __attribute__((always_inline)) bool
sizing_feed_put(struct sizing_feed *f, struct sizing_feed_event e)
{
    uint32_t at = atomic_load_explicit(&f->head, memory_order_relaxed);

    do {
        /* If `at` is outdated, the difference may be negative; the exchange then fails. */
        if ((int32_t)(at - atomic_load_explicit(&f->tail, memory_order_acquire)) >=
            (int32_t)SIZING_FEED_EVENTS) {
            atomic_fetch_add_explicit(&f->dropped, 1, memory_order_relaxed);
            return false;
        }
    } while (!atomic_compare_exchange_weak_explicit(&f->head, &at, at + 1, memory_order_relaxed,
                                                    memory_order_relaxed));
    struct sizing_feed_slot *slot = &f->slot[at % SIZING_FEED_EVENTS];

    atomic_store_explicit(&f->recent[e.hash % SIZING_FEED_RECENT], (uint16_t)at,
                          memory_order_relaxed);
    atomic_store_explicit(&slot->hash, e.hash, memory_order_relaxed);
    atomic_store_explicit(&slot->bytes, e.bytes, memory_order_relaxed);
    atomic_store_explicit(&slot->info, e.second * SIZING_FEED_KINDS + e.kind + 1,
                          memory_order_release);
    return at % SIZING_FEED_WAKE == 0;
}

/* Returns false if the queue is empty. One thread at a time. */
bool sizing_feed_take(struct sizing_feed *f, struct sizing_feed_event *ret);
