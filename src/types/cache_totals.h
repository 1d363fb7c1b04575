/*
 * cache_totals.h - holds the figures that a node reports to a gateway, or their sum.
 */
#pragma once
#include <stdint.h>

/* The order is part of the cluster protocol. */
enum cache_total {
    TOTAL_KEYS, /* in a node's report: its part of the distinct keys, times CACHE_TOTALS_KEY */
    TOTAL_ITEMS,
    TOTAL_BYTES,
    TOTAL_LIMIT,
    TOTAL_EVICTIONS,
    TOTAL_HITS,
    TOTAL_MISSES,
    TOTAL_SETS,
    TOTAL_COMPRESSIONS,
    TOTALS
};

#define CACHE_TOTALS_KEY 840u /* a multiple of any number of replicas */

struct cache_totals {
    uint64_t of[TOTALS];
};
