/*
 * store_census.h - samples the items of a store and its evictions, for statistics by key.
 *
 * A census visits a stratified sample of each slab class's chunks, in short steps and without
 * locking any key.  Classes of large items are sampled more densely, so both counts and bytes can
 * be estimated: about 40,000 samples whatever the size of the store, and every item of a small one.
 *
 * See store.h for threads and time.  Tested in t/unit/node/stats/stats_survey.c.
 */
#pragma once
#include "base/clock.h"
#include "base/slice.h"
#include <stdint.h>

struct store;
struct store_ctx;

#define STORE_CENSUS_CLASSES 64

/* An item, or a piece of a long value. */
struct store_sample {
    struct slice key; /* valid during the call */
    double weight;    /* the number of chunks that it stands for */
    bool is_piece;    /* it adds bytes, but no item */
    bool has_ttl;
    uint32_t value_len;    /* of the whole value, as clients see it */
    uint32_t plain_bytes;  /* this chunk's part of key and value, as clients see them */
    uint32_t memory_bytes; /* its part of the statistic "bytes" */
    uint32_t flash_bytes;
};

typedef void store_sample_fn(void *arg, const struct store_sample *sample);

/* Starts zeroed.  Private to store/. */
struct store_census {
    unsigned round;                        /* 0 estimates how full the classes are */
    unsigned classes;                      /* finished in this round */
    uint64_t visited;                      /* strata of the next class, in this round */
    double live[STORE_CENSUS_CLASSES];     /* chunks */
    uint64_t stride[STORE_CENSUS_CLASSES]; /* chunks in a stratum */
    uint64_t random;
};

/* Calls each() for the live items among the next few chunks.  Returns true at the end.  Any ctx
 * may do the next step. */
bool store_census_step(struct store_ctx *c, struct store_census *census, store_sample_fn *each,
                       void *arg);

/* Returns the fraction of the samples that the finished rounds have taken. */
double store_census_progress(const struct store_census *census);
/* True while curr_items may include flushed items.  Any thread. */
bool store_counts_flushed(struct store *s);

/* Gets a sample of the evicted keys; each stands for `weight` evictions.  Runs in any thread, under
 * the store's locks: it must neither wait nor use the store. */
typedef void store_eviction_fn(void *arg, struct slice key, uint32_t weight, usec_t now);
/* Call before the store has a ctx. */
void store_sample_evictions(struct store *s, store_eviction_fn *each, void *arg);

/* Returns a number that changes when a flush_all takes effect.  A relaxed load.  Any thread. */
uint64_t store_flush_mark(const struct store *s);
/* Calls sampler_review() for the sample of the thread's evictions. */
void store_review_sampler(struct store_ctx *c);
