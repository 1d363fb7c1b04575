/*
 * sizing_keys.h - holds the sampled keys that the simulated caches of sizing.h share.
 *
 * The table has a fixed size, and keeps the feed's filter equal to its keys. A key stays after its
 * eviction from all caches until its entry is needed, as a ghost.
 * Private to store/. The thread of store_tick(). Tested in t/unit/store/sizing/sizing.c.
 */
#pragma once
#include "store/sizing/sizing_feed.h"
#include "types/size_report.h"

/* Each size has three caches, at these offsets: the two of order_duel.h, and one that follows the
 * leader as a store would. A change of order takes a turnover to have its full effect. */
#define SIZING_KEYS_FOLLOWER 0u
#define SIZING_KEYS_BY_WORTH SIZE_REPORT_SIZES
#define SIZING_KEYS_BY_AGE   (2 * SIZE_REPORT_SIZES)
#define SIZING_KEYS_CACHES   (3 * SIZE_REPORT_SIZES)

/* A key in one simulated cache. Zeroed: the cache has never had it. */
struct sizing_keys_place {
    uint32_t expires;    /* store second; 0: never */
    uint16_t position;   /* in the cache's list, from 1; 0: the cache lacks the key */
    uint16_t epoch : 13; /* of the last access; of the eviction for a ghost */
    uint16_t reads : 3;  /* SEEN_READS */
};

struct sizing_key {
    uint64_t hash;
    uint32_t bytes;   /* of the plain item; 0: the entry is unused */
    uint32_t expires; /* of the real item when it was last seen */
    uint32_t ttl;     /* seconds that its last write gave it; 0: no expiry */
    uint16_t next;    /* in the chain; an index from 1, or 0 */
    uint16_t missed;  /* sizing.c: the real store has missed the key since its last write */
    struct sizing_keys_place in[SIZING_KEYS_CACHES];
};

struct sizing_keys {
    struct sizing_feed *feed;
    uint32_t count, used;
    uint32_t hand; /* the next entry to reuse */
    uint16_t chain[SIZING_FEED_WORDS];
    struct sizing_key key[];
};

/* count is below 65,536. Stores the pointer. Returns NULL if out of memory. The caller frees the
 * result with sizing_keys_free(). */
struct sizing_keys *sizing_keys_new(struct sizing_feed *feed, uint32_t count);
/* Also clears the filter. NULL is allowed. */
void sizing_keys_free(struct sizing_keys *t);

/* Returns NULL if the table lacks the key. */
struct sizing_key *sizing_keys_find(struct sizing_keys *t, uint64_t hash);
/* Returns the next entry to try for a new key: an unused one, else each in turn. */
struct sizing_key *sizing_keys_next(struct sizing_keys *t);
/* Gives the entry to a new key, with all else zero. No cache may have the entry's former key. */
void sizing_keys_assign(struct sizing_keys *t, struct sizing_key *k, uint64_t hash, uint32_t bytes);
/* Makes the entry unused. No cache may have its key. */
void sizing_keys_remove(struct sizing_keys *t, struct sizing_key *k);
/* Takes the keys that the table lacks out of the filter's word for this hash. */
void sizing_keys_refilter(struct sizing_keys *t, uint64_t hash);
