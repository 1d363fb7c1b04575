/*
 * stat_sample.h - what a node's counters say at a moment, and what two moments say together.
 */
#pragma once
#include "base/clock.h"
#include "base/slice.h"
#include <stdint.h>

#define STAT_SAMPLE_BOUNDS 20

struct stat_sample {
    usec_t   when;     /* 0: there is none */
    uint64_t commands; /* for keys */
    uint64_t gets, hits, evictions;
    uint64_t items, bytes, limit, connections;
    /* How many commands took at most so long, in rising order. */
    struct {
        uint64_t us, count;
    } upto[STAT_SAMPLE_BOUNDS];
    unsigned bounds;
    uint64_t timed; /* commands whose time was taken */
};

/* Rows of "stats" and of "stats latency" (maybe empty), see stat_query.h. */
void stat_sample_read(struct stat_sample *s, usec_t now, struct slice stats, struct slice latency);
/* A second, between the two. */
double stat_sample_rate(const struct stat_sample *before, const struct stat_sample *now,
                        uint64_t from, uint64_t to);
/* Within how many microseconds that share (0.99) of the commands between the two were answered; -1:
 * there were none. */
double stat_sample_quantile(const struct stat_sample *before, const struct stat_sample *now,
                            double share);
