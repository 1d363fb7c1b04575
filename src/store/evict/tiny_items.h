/*
 * tiny_items.h - finds the age up to which items with tiny values are protected from eviction.
 *
 * A lock or a nonce is useful because it exists. It is rarely read, so it has no expected hits.
 * memcached evicts it only for items of its own size. Here the most recently used tiny items are
 * protected instead, within a share of the memory. A sample of the chunks gives the age at which
 * that share is used up. Unread items have their own share, so that hot counters cannot take it.
 * Longer values, up to 1 KiB, have further shares. Each share is divided among bands of sizes by
 * max-min fairness, so that a frequent size cannot take it from a rare one.
 *
 * Private to store/. Any thread. Tested in t/unit/store/evict/tiny_items.c.
 */
#pragma once
#include "store/evict/reuse_distance.h"

#define TINY_ITEMS_VALUE_MAX 128u  /* bytes; enough for a token with its holder's name */
#define TINY_ITEMS_BANDS_MAX 1024u /* bytes; the longest value in any band */
#define TINY_ITEMS_BANDS     10u   /* up to 16, 48, 80, 128, 192, 256, 384, 512, 768, 1024 bytes */

struct store_ctx;

/* Zeroed, it protects nothing, and a survey is due. */
struct tiny_items {
    /* The first age that is not protected: of unread and of read items, by band. */
    _Atomic uint16_t age_end[2][TINY_ITEMS_BANDS];
    _Atomic uint32_t until; /* store_written_epochs() at which the next survey is due */
};

/* value_len is at most TINY_ITEMS_BANDS_MAX. */
static inline unsigned
tiny_items_band(uint32_t value_len)
{
    static const uint8_t by_16_bytes[] = { 0, 0, 1, 1, 2, 2, 3, 3, 3 };
    static const uint8_t by_64_bytes[] = { 0, 0, 0, 4, 5, 6, 6, 7, 7, 8, 8, 8, 8, 9, 9, 9, 9 };

    return value_len <= TINY_ITEMS_VALUE_MAX ? by_16_bytes[(value_len + 15) / 16]
                                             : by_64_bytes[(value_len + 63) / 64];
}

static inline bool
tiny_items_protects(const struct tiny_items *t, uint32_t value_len, uint32_t seen, uint32_t age)
{
    return value_len <= TINY_ITEMS_BANDS_MAX &&
           age < atomic_load_explicit(
                     &t->age_end[(seen & SEEN_FREQ_MASK) != 0][tiny_items_band(value_len)],
                     memory_order_relaxed);
}

/* Estimated bytes of the items: the unread ones, and the others. */
struct tiny_items_census {
    struct tiny_items_band {
        uint64_t total, bytes[REUSE_DISTANCE_BINS]; /* by age */
    } band[2][TINY_ITEMS_BANDS];
};

/* Counts an item that stands for so many bytes. value_len is at most TINY_ITEMS_BANDS_MAX. */
void tiny_items_count(struct tiny_items_census *n, uint32_t value_len, uint32_t seen, uint32_t age,
                      uint64_t bytes);
/* Sets the ages for a memory of `limit` bytes. */
void tiny_items_decide(struct tiny_items *t, const struct reuse_distance *reuse,
                       const struct tiny_items_census *n, uint64_t limit);
/* Renews the ages if they are some epochs old. The caller holds no class lock. */
void tiny_items_survey(struct store_ctx *c);
