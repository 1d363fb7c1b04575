/*
 * pool_sum.h - adds up the replies of several nodes to "stats pools".
 *
 * The replies may come from any server. Tested in t/cluster/pools.py and t/fuzz/pools.c.
 */
#pragma once
#include "base/json.h"

#define POOL_SUM_OPTIONS_MAX 1024U /* bytes, with the NUL */
#define POOL_SUM_ROWS_MAX    1024U /* nodes differ during a change */

enum pool_figure {
    POOL_FIGURE_ITEMS,
    POOL_FIGURE_BYTES,
    POOL_FIGURE_FLASH,
    POOL_FIGURE_RESERVE,
    POOL_FIGURE_MAX,
    POOL_FIGURE_HITS,
    POOL_FIGURE_MISSES,
    POOL_FIGURE_NEAR,
    POOL_FIGURE_EVICTIONS,
    POOL_FIGURE_REFUSALS,
    POOL_FIGURE_SAVED,
    POOL_FIGURE_IN_VAIN,
    POOL_FIGURES
};

/* The texts are printable ASCII. */
struct pool_sum_row {
    char name[64], options[POOL_SUM_OPTIONS_MAX];
    int64_t of[POOL_FIGURES];
    bool is_counting, is_reserve_cut, has_quorum_commands; /* on any node */
};

/* Starts zeroed. */
struct pool_sum {
    struct pool_sum_row *row; /* sorted by name */
    unsigned rows, nodes;
};

/* Adds one reply. ERR_CORRUPT: it is no such reply. ERR_NOMEM. */
MUST_CHECK err_t pool_sum_add(struct pool_sum *r, struct slice rows);
void pool_sum_fini(struct pool_sum *r);
/* Writes the rows as an array of objects. */
void pool_sum_json(const struct pool_sum *r, struct json *j, const char *name);
