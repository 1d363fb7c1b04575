/*
 * size_sum.h - combines the nodes' hit ratios at other memory limits into those of the cluster.
 *
 * Each node counts by its rate of reads. A ratio is unknown if it is unknown for more than 2 % of
 * the reads, so an idle node does not hide it. Tested in t/unit/node/stats/size_sum.c.
 */
#pragma once
#include "types/size_report.h"

/* Zeroed: no nodes. */
struct size_sum {
    double rate, measured; /* reads of all nodes, and of those with a measured ratio */
    double hits[SIZE_REPORT_SIZES], unknown[SIZE_REPORT_SIZES];
};

void size_sum_add(struct size_sum *sum, const struct size_report *node);
struct size_report size_sum_report(const struct size_sum *sum);
