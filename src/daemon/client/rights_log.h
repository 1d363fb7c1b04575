/*
 * rights_log.h - logs the refusals of tenants, and warns where pools do not protect the keys.
 *
 * Tested in t/cluster/rights.py.
 */
#pragma once
#include "daemon/os/log_limit.h"
#include "node/core/worker.h"

/* What the last review has seen. Starts zeroed. */
struct rights_log {
    const struct pools *pools;
    bool is_open, is_unnamed, has_older;
    usec_t older_at; /* when to look for older releases again */
};

/* Logs and clears the worker's refusals, within the limit. The worker's thread. */
void rights_log_refusals(struct log_limit *limit, struct worker *w);
/* Warns of what has changed since the last call. Main thread. */
void rights_log_review(struct rights_log *l, const struct node *n, usec_t time);
