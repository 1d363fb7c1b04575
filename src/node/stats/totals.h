/*
 * totals.h - reports a node's items, memory and hits to a gateway, and adds the reports up there.
 *
 * A gateway asks with a ping, and only for a client: see link_gateway_awaits_totals().
 * All calls: the worker's thread. Tested in t/cluster/gateway_stats.py.
 */
#pragma once
#include "node/core/worker.h"
#include "types/cache_totals.h"

struct totals_sum {
    unsigned nodes; /* that have reported */
    struct cache_totals totals;
};

/* Returns a node's report. May take a sample of its items, of bounded size. */
struct cache_totals totals_report(struct worker *w);
/* Adds up the last reports on a gateway's links. */
struct totals_sum totals_sum(const struct worker *w);

/* Sums the commands that a gateway has forwarded, under the metrics that a node uses for them. */
void totals_forwarded(const struct node *n, struct metrics_sum *ret);
/* Turns a gateway's metrics and memory limit into those of the cache that its clients see: their
 * own commands, and the cluster's contents. Has no effect on a node. */
void totals_show(const struct worker *w, struct metrics_sum *counts, size_t *limit);
