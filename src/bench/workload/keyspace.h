/*
 * keyspace.h - generates the keys and values of a benchmark load.
 *
 * A key's name, value and client flags are derived from its ID, so replies can be verified without
 * state. Values are slices of one precomputed random block. A slice's offset also depends on its
 * length, which exposes truncated values.
 *
 * Read-only after keyspace_init(). Any thread.
 */
#pragma once
#include "base/err.h"
#include "base/rng.h"
#include "base/slice.h"
#include "bench/workload/distribution.h"
#include "bench/workload/zipf.h"
#include <stdbool.h>
#include <stdint.h>

#define KEYSPACE_NAME_MAX 250           /* bytes of a key */
#define KEYSPACE_MAX      (UINT64_C(1) << 31) /* keys */

struct keyspace_config {
    uint64_t            count;     /* 1..KEYSPACE_MAX */
    uint64_t            counters;  /* 1..KEYSPACE_MAX; separate keys for incr */
    /* bytes; at least keyspace_name_min(), at most KEYSPACE_NAME_MAX */
    struct distribution name_len;
    struct distribution value_len; /* bytes */
    struct distribution ttl;       /* seconds; 0: no expiry */
    double              zipf;      /* exponent; 0: uniform */
    uint64_t            seed;      /* of the values */
    bool                flags;     /* true to derive client flags from the key; else 0 */
};

struct keyspace {
    struct keyspace_config    config;
    struct zipf               zipf, zipf_counters;
    struct distribution_table name_len, value_len, ttl;
    char                     *pattern;
};

/* Returns the minimum key length in bytes that keeps all names unique. */
size_t keyspace_name_min(const struct keyspace_config *c);

/* Fails with ERR_NOMEM. */
MUST_CHECK err_t keyspace_init(struct keyspace *k, const struct keyspace_config *c);
void keyspace_fini(struct keyspace *k);

/* Draw the ID of a key or a counter, counting from 0. */
uint64_t keyspace_pick(const struct keyspace *k, struct rng *r);
uint64_t keyspace_pick_counter(const struct keyspace *k, struct rng *r);
/* Draws a TTL in seconds; 0: no expiry. */
uint32_t keyspace_pick_ttl(const struct keyspace *k, struct rng *r);

/* Write a name to out, which has KEYSPACE_NAME_MAX bytes. The result points into out. */
struct slice keyspace_name(const struct keyspace *k, uint64_t id, char *out);
struct slice keyspace_counter_name(const struct keyspace *k, uint64_t id, char *out);

/* The result is valid until keyspace_fini(). */
struct slice keyspace_value(const struct keyspace *k, uint64_t id);
/* Like keyspace_value(), for a key identified by its hash. len is at most value_len.max. */
struct slice keyspace_value_of(const struct keyspace *k, uint64_t hash, uint32_t len);
uint32_t keyspace_flags(const struct keyspace *k, uint64_t id);
