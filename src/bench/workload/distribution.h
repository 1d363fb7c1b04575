/*
 * distribution.h - parses and samples distributions of sizes and TTLs, such as "32:50,1024:40".
 *
 * Sampling is a lookup in a precomputed quantile table. The same 64 random bits always give the
 * same number, so a size can be derived from a key.
 */
#pragma once
#include "base/err.h"
#include <stdint.h>

#define DISTRIBUTION_PARTS 8    /* of a weighted list */
#define DISTRIBUTION_STEPS 4096 /* quantiles; tails rarer than 1 in 8192 are cut */
#define DISTRIBUTION_CAP   1000000 /* default maximum of lognormal and geometric */

enum distribution_form {
    DISTRIBUTION_EVEN,      /* uniform in min..max */
    DISTRIBUTION_LOGNORMAL, /* median and sigma of the logarithm, cut at max */
    DISTRIBUTION_GEOMETRIC, /* 1, 2, 3...: mean, cut at max */
    DISTRIBUTION_WEIGHTS,   /* parts */
};

struct distribution_part {
    uint32_t min, max;
    double   weight;
};

struct distribution {
    enum distribution_form   form;
    uint32_t                 min, max; /* bounds of every sample */
    double                   middle;   /* median or mean */
    double                   sigma;
    struct distribution_part part[DISTRIBUTION_PARTS];
    unsigned                 parts;
};

struct distribution_table {
    struct distribution dist;
    uint32_t            quantile[DISTRIBUTION_STEPS]; /* unused for DISTRIBUTION_EVEN */
};

/*
 * Parses N, MIN-MAX, lognormal:MEDIAN:SIGMA[:MAX], geometric:MEAN[:MAX], or a comma-separated list
 * of N:WEIGHT and MIN-MAX:WEIGHT. Numbers must be in min..max. Lognormal and geometric samples are
 * clamped to that range.
 */
MUST_CHECK err_t distribution_parse(const char *text, uint32_t min, uint32_t max,
                                    struct distribution *ret, struct err_detail *d);

void distribution_table_init(struct distribution_table *t, const struct distribution *d);

/* Maps 64 uniform random bits to a sample. */
static inline uint32_t
distribution_pick(const struct distribution_table *t, uint64_t bits)
{
    if (t->dist.form == DISTRIBUTION_EVEN) {
        uint64_t span = (uint64_t)t->dist.max - t->dist.min + 1;

        return t->dist.min + (uint32_t)((bits >> 32) * span >> 32);
    }
    return t->quantile[bits >> 52];
}
