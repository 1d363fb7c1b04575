/*
 * tiny_items.h - finds the age up to which items with tiny values are protected from eviction.
 *
 * A lock or a nonce is useful because it exists. It is rarely read, so it has no expected hits.
 * memcached evicts it only for items of its own size. Here the most recently used tiny items are
 * protected instead, within a share of the memory. A sample of the chunks gives the age at which
 * that share is used up. Unread items have their own share, so that hot counters cannot take it.
 *
 * Private to store/. Any thread. Tested in t/unit/store/tiny_items.c.
 */
#pragma once
#include "store/slab/item.h"

#define TINY_ITEMS_VALUE_MAX 128u /* bytes; enough for a token with its holder's name */

struct store_ctx;

/* Zeroed, it protects nothing, and a survey is due. */
struct tiny_items {
    _Atomic uint32_t age_end[2]; /* first age that is not protected: of unread and of read items */
    _Atomic uint32_t until;      /* store_written_epochs() at which the next survey is due */
};

static inline bool
tiny_items_protects(const struct tiny_items *t, uint32_t value_len, uint32_t seen, uint32_t age)
{
    return value_len <= TINY_ITEMS_VALUE_MAX &&
           age < atomic_load_explicit(&t->age_end[(seen & SEEN_FREQ_MASK) != 0],
                                      memory_order_relaxed);
}

/* Renews the ages if they are some epochs old. The caller holds no class lock. */
void tiny_items_survey(struct store_ctx *c);
