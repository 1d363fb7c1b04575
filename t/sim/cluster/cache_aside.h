/*
 * cache_aside.h - simulates a client that reads keys by Zipf's law and stores those that miss.
 *
 * The client has one connection and one batch of gets in flight. Each call runs the simulation
 * until it is done. The history does not record these keys.
 */
#pragma once
#include "sim_host.h"

#define CACHE_ASIDE_VALUE 500u /* bytes of each value; they do not compress */
#define CACHE_ASIDE_KEY   16u  /* bytes of room for a key */

struct cache_aside {
    struct host *host; /* that it is connected to */
    struct tcp_end *tcp;
    struct buf in, out;
    struct rng rng;
    unsigned keys;
    double *up_to; /* by rank: the share of the reads that go to this key or a hotter one */
    uint64_t bytes_read;
    char value[CACHE_ASIDE_VALUE];
};

void cache_aside_init(struct cache_aside *c, unsigned keys, uint64_t seed);
void cache_aside_fini(struct cache_aside *c);
/* Closes the connection, if there is one, and connects to that host. */
void cache_aside_connect(struct cache_aside *c, struct host *h);

/* Returns the key with that prefix and number. A Zipf key has the prefix 'z' and its rank. */
struct slice cache_aside_key(char prefix, unsigned number, char room[static CACHE_ASIDE_KEY]);
/* Returns the share of the reads that go to the Zipf key of that rank. */
double cache_aside_share(const struct cache_aside *c, unsigned rank);

/* Sends about so many gets for Zipf keys, at most per_second in a second. */
void cache_aside_run(struct cache_aside *c, unsigned gets, unsigned per_second);
/* Reads count keys with that prefix, from the number first on, and stores those that miss. */
void cache_aside_read_each(struct cache_aside *c, char prefix, unsigned first, unsigned count);
