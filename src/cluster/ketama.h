/*
 * ketama.h - implements ketama consistent hashing, identical to libmemcached 1.1 on amd64.
 *
 * A ring is a sorted list of 32-bit points, each with its server. A key belongs to the first point
 * at or above its hash, with wrap-around. There are two kinds:
 * - weighted (MEMCACHED_BEHAVIOR_KETAMA_WEIGHTED): about 160 points for an average weight, four
 *   from each md5; keys are hashed by md5
 * - oat (MEMCACHED_BEHAVIOR_KETAMA): 100 points for each server, regardless of weight; points and
 *   keys are hashed by one_at_a_time
 *
 * A server's label is its host as configured in the clients, plus the port unless that is 11211. Of
 * two equal points, the server listed first wins.
 *
 * Results are the same on every machine. A ring is immutable; any thread may look up.
 */
#pragma once
#include "base/slice.h"
#include <stddef.h>
#include <stdint.h>

enum ketama_kind { KETAMA_WEIGHTED, KETAMA_OAT };

struct ketama_server {
    const char *host;   /* as clients write it */
    uint16_t    port;
    uint32_t    weight; /* 0 counts as 1 */
};

struct ketama_point {
    uint32_t value;
    uint32_t server; /* index in the list of servers */
};

/* Public only for ketama_find(). */
struct ketama {
    struct ketama_point *point;  /* count points, then a sentinel with the maximum value and the
                                    first point's server */
    uint32_t            *bucket; /* first candidate point, indexed by the top bits of a hash */
    uint32_t             count;
    unsigned             shift;  /* hash >> shift is the bucket */
};

/* count must be at least 1. Returns NULL if out of memory. Free with ketama_free(). */
struct ketama *ketama_new(enum ketama_kind kind, const struct ketama_server *servers, size_t count);
/* The same from unsorted points. Takes ownership of *points, which must come from malloc(). */
struct ketama *ketama_of(struct ketama_point **points, size_t count);
void ketama_free(struct ketama *k);

/* The hash functions for keys. */
uint32_t ketama_md5(struct slice key);
uint32_t ketama_oat(struct slice key);

/* Returns a server's number of points in a weighted ring of `live` servers with that total
 * weight. */
uint32_t ketama_share(uint32_t weight, uint64_t total, uint32_t live);

/* Returns the index in point[] for a hash, 0..count; count stands for 0. O(1), since there are
 * at least as many buckets as points. */
static inline uint32_t
ketama_find(const struct ketama *k, uint32_t hash)
{
    uint32_t at = k->bucket[hash >> k->shift];

    while (k->point[at].value < hash) {
        at++;
    }
    return at;
}
