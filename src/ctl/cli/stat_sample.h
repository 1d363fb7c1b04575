/*
 * stat_sample.h - samples a node's counters; computes rates and latency quantiles from two samples.
 */
#pragma once
#include "base/clock.h"
#include "base/slice.h"
#include <stdint.h>

#define STAT_SAMPLE_BOUNDS 20

struct stat_sample {
    usec_t   when;     /* 0: no sample */
    uint64_t commands; /* key commands only */
    uint64_t gets, hits, evictions;
    uint64_t items, bytes, connections;
    double   used;     /* stat_sample_used() */
    /* Cumulative latency histogram, by ascending bound. */
    struct {
        uint64_t us, count;
    } upto[STAT_SAMPLE_BOUNDS];
    unsigned bounds;
    uint64_t timed; /* commands with a measured latency */
};

/* Rows of "stats" and of "stats latency" (maybe empty), see stat_query.h. */
void stat_sample_read(struct stat_sample *s, usec_t now, struct slice stats, struct slice latency);
/* Adds the rows PREFIXcount and PREFIXle_N to the histogram. */
void stat_sample_add_latency(struct stat_sample *s, struct slice rows, struct slice prefix);
/* Returns how full the memory is, from 0 to 1. node has the rows of "stats node", if any. */
double stat_sample_used(struct slice stats, struct slice node);
/* Returns a counter's increase per second between the samples. */
double stat_sample_rate(const struct stat_sample *before, const struct stat_sample *now,
                        uint64_t from, uint64_t to);
/* Returns a latency quantile (0.99) between the samples in microseconds; -1 without commands. */
double stat_sample_quantile(const struct stat_sample *before, const struct stat_sample *now,
                            double share);
