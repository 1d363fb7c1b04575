/*
 * zipf.h - samples a Zipf distribution: the probability of rank r is proportional to r^-exponent.
 */
#pragma once
#include "base/rng.h"
#include <stdint.h>

/* Read-only after zipf_init(). */
struct zipf {
    uint64_t count;
    double   exponent, top, bottom, shortcut;
};

/* count is at least 1, exponent above 0. */
void zipf_init(struct zipf *z, double exponent, uint64_t count);
/* Draws a rank in 1..count; 1 is the most frequent. */
uint64_t zipf_rank(const struct zipf *z, struct rng *r);
