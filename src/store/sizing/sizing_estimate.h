/*
 * sizing_estimate.h - turns the outcomes of sampled reads into hit ratios for other memory limits.
 *
 * The ratio for the real limit is measured over all reads. Another limit adds the hits that its
 * simulation has gained or lost on the same sampled reads. So a hot key that every size hits adds
 * no error, whether or not it is in the sample.
 *
 * All sums decay together, as fast as a standard error of 0.7 points allows: with a time constant
 * between 2 s and an hour. A ratio is unknown while its standard error exceeds about one point.
 *
 * Private to store/. One thread. Tested in t/unit/store/sizing/sizing.c.
 */
#pragma once
#include "base/clock.h"
#include "types/size_report.h"

/* Zeroed, it knows nothing. */
struct sizing_estimate {
    double seconds, reads, hits;
    struct sizing_estimate_size {
        double gain;     /* hits more than the real store had */
        double misses;   /* of sampled keys that the largest cache had */
        double variance; /* of the gain */
        double doubt;    /* reads with an outcome that the simulation cannot know */
    } size[SIZE_REPORT_SIZES];
    double events, dropped;
    double weight; /* of a typical sampled key; 0: all keys fit into the smallest size */
};

/* What has happened since the last step. */
struct sizing_estimate_step {
    usec_t time;
    double reads, hits;
    double events, dropped; /* of the feed */
    double weight;
};

/* Adds a sampled read. hits and doubts have a bit for each size. */
void sizing_estimate_read(struct sizing_estimate *e, double weight, bool is_real_hit, unsigned hits,
                          unsigned doubts);
/* Adds the counts of all reads, and lets the past decay. */
void sizing_estimate_advance(struct sizing_estimate *e, const struct sizing_estimate_step *step);
struct size_report sizing_estimate_report(const struct sizing_estimate *e);
