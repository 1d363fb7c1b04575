/*
 * pool_report.h - passes a gateway's counts by pool (pool_counts.h) on to the nodes.
 *
 * Each count goes to one node, as those of app_stats.h do, so the counts of all nodes add up. A
 * pool travels as the hash of its name, because its id differs between processes.
 *
 * Tested in t/unit/node/forward/near_read.c.
 */
#pragma once
#include "node/core/pool_counts.h"
#include "types/app_report.h"

struct node;
struct tenant;
struct worker;

/* Sets the report's pools to the counts beyond `reported`, and raises that. One thread only. */
void pool_report_take(const struct node *n, struct pool_counts *reported, struct app_report *ret);
/* Adds the report's pools to the worker's counts. Ignores a pool that this node lacks, and the
 * reads of one that is closed to the sender, which may be NULL. */
void pool_report_add(struct worker *w, const struct app_report *r, const struct tenant *sender);
