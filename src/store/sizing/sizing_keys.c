#include "store/sizing/sizing_keys.h"

#include <assert.h>
#include <stdlib.h>

struct sizing_keys *
sizing_keys_new(struct sizing_feed *feed, uint32_t count)
{
    struct sizing_keys *t = calloc(1, sizeof *t + count * sizeof *t->key);

    assert(count > 0 && count <= UINT16_MAX);
    if (t != NULL) {
        t->feed = feed;
        t->count = count;
    }
    return t;
}

void
sizing_keys_free(struct sizing_keys *t)
{
    for (unsigned i = 0; t != NULL && i < SIZING_FEED_WORDS; i++) {
        atomic_store_explicit(&t->feed->filter[i], 0, memory_order_relaxed);
    }
    free(t);
}

/* Returns the link that points to the key, or the last one of its chain. */
static uint16_t *
link_find(struct sizing_keys *t, uint64_t hash)
{
    uint16_t *link = &t->chain[hash % SIZING_FEED_WORDS];

    while (*link != 0 && t->key[*link - 1].hash != hash) {
        link = &t->key[*link - 1].next;
    }
    return link;
}

struct sizing_key *
sizing_keys_find(struct sizing_keys *t, uint64_t hash)
{
    uint16_t index = *link_find(t, hash);

    return index != 0 ? &t->key[index - 1] : NULL;
}

struct sizing_key *
sizing_keys_next(struct sizing_keys *t)
{
    if (t->used < t->count) {
        return &t->key[t->used++];
    }
    t->hand %= t->count;
    return &t->key[t->hand++];
}

/* This may clear the bits of a key that is still in the queue. They return with its event. */
void
sizing_keys_refilter(struct sizing_keys *t, uint64_t hash)
{
    uint64_t bits = 0;

    for (uint16_t at = t->chain[hash % SIZING_FEED_WORDS]; at != 0; at = t->key[at - 1].next) {
        bits |= sizing_feed_bits(t->key[at - 1].hash);
    }
    atomic_store_explicit(sizing_feed_word(t->feed, hash), bits, memory_order_relaxed);
}

void
sizing_keys_remove(struct sizing_keys *t, struct sizing_key *k)
{
    if (k->bytes != 0) {
        *link_find(t, k->hash) = k->next;
        sizing_keys_refilter(t, k->hash);
        *k = (struct sizing_key){ .bytes = 0 };
    }
}

void
sizing_keys_assign(struct sizing_keys *t, struct sizing_key *k, uint64_t hash, uint32_t bytes)
{
    assert(bytes > 0);
    sizing_keys_remove(t, k);
    *k = (struct sizing_key){ .hash = hash, .bytes = bytes };
    *link_find(t, hash) = (uint16_t)(k - t->key + 1);
    atomic_fetch_or_explicit(sizing_feed_word(t->feed, hash), sizing_feed_bits(hash),
                             memory_order_relaxed);
}
