/*
 * sizing_note.h - selects the accesses that sizing.h wants, and queues them (sizing_feed.h).
 *
 * An access to a key outside the sample costs one inline test. `bytes` is the size of the plain
 * item. Private to store/. Any thread. Tested in t/unit/store/sizing/sizing.c.
 */
#pragma once
#include "store/store_impl.h"

/* The slow paths of the functions below. */
void sizing_note_sampled(struct store_ctx *c, uint64_t hash, uint32_t bytes,
                         enum sizing_feed_kind kind);
void sizing_note_sampled_repeat(struct store_ctx *c, uint64_t hash, uint32_t bytes);
void sizing_note_sampled_absent(struct store_ctx *c, uint64_t hash, bool is_read);

static inline bool
sizing_note_wants(const struct store *s, uint64_t hash, uint32_t bytes)
{
    return sizing_feed_samples(atomic_load_explicit(&s->feed_rate, memory_order_relaxed), hash,
                               bytes);
}

/* Notes a write, or a read that changes the item's `seen` word. */
static inline void
sizing_note_access(struct store_ctx *c, uint64_t hash, uint32_t bytes, enum sizing_feed_kind kind)
{
    if (sizing_note_wants(c->store, hash, bytes)) {
        sizing_note_sampled(c, hash, bytes, kind);
    }
}

/* Notes a hit that leaves the `seen` word as it is. A smaller store may have missed the key. */
static inline void
sizing_note_repeat(struct store_ctx *c, uint64_t hash, uint32_t bytes)
{
    if (sizing_note_wants(c->store, hash, bytes)) {
        sizing_note_sampled_repeat(c, hash, bytes);
    }
}

/* Notes a miss (is_read) or a removal. */
static inline void
sizing_note_absent(struct store_ctx *c, uint64_t hash, bool is_read)
{
    if (sizing_feed_may_have(c->store->feed, hash)) {
        sizing_note_sampled_absent(c, hash, is_read);
    }
}
