/*
 * maintenance.h - runs the store's background work in a thread.
 *
 * store_tick() decides how long the thread sleeps.  An idle store is checked once a second, and at
 * once on request.  Tested in t/system/slabs.py.
 */
#pragma once
#include <stdbool.h>

#include "base/err.h"

struct node;
struct maintenance;
struct worker_threads;

/* Starts the thread mp-maint and its helpers, with metrics in node->maintenance.  Stores workers,
 * to wake them for watchers.  The caller owns the result. */
MUST_CHECK err_t maintenance_start(struct node *n, struct worker_threads *workers,
                                   struct maintenance **ret, struct err_detail *d);
/* Triggers store_tick() now.  Any thread.  NULL is allowed. */
void maintenance_wake(struct maintenance *u);
/* Ends and frees it.  NULL is allowed. */
void maintenance_stop(struct maintenance *u);
/* Removes the items of deleted prefixes, after the workers have ended. A standalone node's memory
 * or flash file keeps items, but no such deletions. ends_delays: the delayed flushes of tenants
 * apply now, because no data directory keeps them. Returns false if out of memory. */
bool maintenance_sweep_prefixes(struct node *n, bool ends_delays);
