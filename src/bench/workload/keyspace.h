/*
 * keyspace.h - the keys of a load, how they are chosen, and the values that belong to them.
 *
 * A key's name, value and client flags follow from its number alone, so that any answer can be
 * verified without remembering what was stored.  Values are pieces of one block of random bytes:
 * nothing has to be made while the clock runs.  Where a piece begins depends on its length too,
 * so that a value that was cut shows.
 *
 * After keyspace_init() nothing changes: any thread.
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

/* What the keys of a load are like; part of its plan. */
struct keyspace_config {
    uint64_t            count;     /* 1..KEYSPACE_MAX */
    uint64_t            counters;  /* 1..KEYSPACE_MAX; they are other keys, for increments */
    /* bytes; at least keyspace_name_min(), at most KEYSPACE_NAME_MAX */
    struct distribution name_len;
    struct distribution value_len; /* bytes */
    struct distribution ttl;       /* seconds, 0: for ever */
    double              zipf;      /* exponent; 0: every key is as likely as the others */
    uint64_t            seed;      /* of the values */
    bool                flags;     /* client flags follow from the key; else they are 0 */
};

struct keyspace {
    struct keyspace_config    config;
    struct zipf               zipf, zipf_counters;
    struct distribution_table name_len, value_len, ttl;
    char                     *pattern;
};

/* The shortest names that hold so many keys, bytes. */
size_t keyspace_name_min(const struct keyspace_config *c);

/* Fails with ERR_NOMEM. */
MUST_CHECK err_t keyspace_init(struct keyspace *k, const struct keyspace_config *c);
void keyspace_fini(struct keyspace *k);

/* The number of the next key, or counter, to ask for: 0..count-1. */
uint64_t keyspace_pick(const struct keyspace *k, struct rng *r);
uint64_t keyspace_pick_counter(const struct keyspace *k, struct rng *r);
/* How long the next value is to be kept, seconds; 0: for ever. */
uint32_t keyspace_pick_ttl(const struct keyspace *k, struct rng *r);

/* Write a name to out, which has KEYSPACE_NAME_MAX bytes and lends the result. */
struct slice keyspace_name(const struct keyspace *k, uint64_t id, char *out);
struct slice keyspace_counter_name(const struct keyspace *k, uint64_t id, char *out);

/* Lent until keyspace_fini(). */
struct slice keyspace_value(const struct keyspace *k, uint64_t id);
/* ... of a key that goes by another name: its hash; len is at most value_len.max. */
struct slice keyspace_value_of(const struct keyspace *k, uint64_t hash, uint32_t len);
uint32_t keyspace_flags(const struct keyspace *k, uint64_t id);
