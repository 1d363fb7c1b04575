/*
 * compare_stats.h - stores one load's results by server and round; computes medians and ranges.
 *
 * Ratios are computed per round, from measurements seconds apart, before the median is taken. This
 * cancels slow drift in the machine's speed.
 */
#pragma once
#include "base/err.h"
#include <stddef.h>

enum figure {
    FIGURE_RATE,      /* operations per second */
    FIGURE_COST,      /* server CPU time per operation, us */
    FIGURE_P50,       /* request latency percentiles, us */
    FIGURE_P99,
    FIGURE_P999,
    FIGURE_HITS,      /* hit ratio, % */
    FIGURE_ITEM,      /* growth of server_process_data() since startup, bytes per item */
    FIGURE_RESIDENT,  /* server RSS, MiB */
    FIGURE_CLIENT,    /* cores used by the load generator */
    FIGURES
};

/* How a figure is shown. */
struct compare_stats_row {
    const char *key;   /* in JSON and CSV */
    const char *title;
    int         decimals;
};
extern const struct compare_stats_row compare_stats_rows[FIGURES];

/* Unknown values are NAN, as are results derived from them. */
struct compare_stats {
    unsigned servers, rounds;
    double (*values)[FIGURES];
};

/* Sets all values to NAN. Both counts must be at least 1. */
MUST_CHECK err_t compare_stats_init(struct compare_stats *f, unsigned servers, unsigned rounds);
void compare_stats_fini(struct compare_stats *f);

/* The figures of one server in one round, to be set or read. */
static inline double *
compare_stats_of(const struct compare_stats *f, unsigned server, unsigned round)
{
    return f->values[(size_t)round * f->servers + server];
}

struct spread {
    double min, median, max;
};

/* Sorts the values in place. count must be at least 1. */
struct spread compare_stats_spread_of(double *values, unsigned count);
struct spread compare_stats_spread(const struct compare_stats *f, unsigned server,
                                   enum figure what);
/* Returns the spread of the per-round ratios server / by. */
struct spread compare_stats_ratio(const struct compare_stats *f, unsigned server, unsigned by,
                                  enum figure what);
