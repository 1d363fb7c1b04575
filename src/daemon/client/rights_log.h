/*
 * rights_log.h - logs the refusals of tenants, and warns when a tenant gets all rights.
 *
 * Tested in t/cluster/rights.py.
 */
#pragma once
#include "daemon/os/log_limit.h"
#include "node/core/worker.h"

/* What the last review has seen. Starts zeroed. */
struct rights_log {
    const struct pools *pools;
};

/* Logs the worker's refusals within the limit, and passes them on. The worker's thread. */
void rights_log_refusals(struct log_limit *limit, struct worker *w);
/* Warns of what has changed since the last call. Main thread. */
void rights_log_review(struct rights_log *l, const struct node *n);
