/*
 * mini_cache.h - simulates the store with another memory limit, on a sample of the keys.
 *
 * This is a miniature simulation (Waldspurger et al., USENIX ATC 2017). It has no values, and each
 * key stands for all the keys that were not sampled in its place. It ranks them as the store does
 * (evict_rank.h), with an order and a clock of its own.
 *
 * Private to store/. The thread of store_tick(). Tested in t/unit/store/sizing/sizing.c.
 */
#pragma once
#include "store/sizing/sizing_keys.h"
#include "store/store_impl.h"

/* What the caches of one simulation have in common. */
struct mini_cache_world {
    const struct store *store;
    struct sizing_keys *keys;
    uint64_t rate;   /* of the sample, as for sizing_feed_samples() */
    double room;     /* bytes of plain items that one byte of memory holds */
    double own;      /* share of the written bytes that are not copies, which it does not see */
    uint32_t second; /* of the current event */
    struct rng rng;
};

struct mini_cache;

/* Returns the number of keys that a sampled item of so many bytes stands for. */
double mini_cache_weight(const struct mini_cache_world *w, uint32_t bytes);

/* index: into sizing_key.in. limit: bytes. Stores the pointer. Returns NULL if out of memory. The
 * caller frees the result with free(). */
struct mini_cache *mini_cache_new(struct mini_cache_world *w, unsigned index, double limit);

/* As evict_rank_set_order(). */
void mini_cache_set_order(struct mini_cache *m, bool by_age);
/* True if the cache has the key, and it has not expired. Frees it if it has. */
bool mini_cache_has(struct mini_cache *m, struct sizing_key *k);
/* Returns true for a hit. is_fetch: a client gets the value. */
bool mini_cache_read(struct mini_cache *m, struct sizing_key *k, bool is_fetch);
/* Stores the key and makes room for it. */
void mini_cache_write(struct mini_cache *m, struct sizing_key *k, uint32_t expires);
void mini_cache_delete(struct mini_cache *m, struct sizing_key *k);
/* Call before k->bytes becomes so many. */
void mini_cache_resize(struct mini_cache *m, const struct sizing_key *k, uint32_t bytes);
/* Call after the world's rate has changed, and the keys outside the sample were deleted. */
void mini_cache_reweigh(struct mini_cache *m);
/* Returns its clock, as item_age_epoch(). */
uint32_t mini_cache_epoch(const struct mini_cache *m);
/* True if it has ever evicted a live key. */
bool mini_cache_has_evicted(const struct mini_cache *m);
