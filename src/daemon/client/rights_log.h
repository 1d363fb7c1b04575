/*
 * rights_log.h - logs the refusals of tenants.
 *
 * Tested in t/cluster/rights.py.
 */
#pragma once
#include "daemon/os/log_limit.h"
#include "node/core/worker.h"

/* Logs the worker's refusals within the limit, and passes them on. The worker's thread. */
void rights_log_refusals(struct log_limit *limit, struct worker *w);
