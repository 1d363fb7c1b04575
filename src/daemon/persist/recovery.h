/*
 * recovery.h - loads the snapshot and write-ahead log into the store at startup.
 *
 * Meanwhile the node serves no clients and has not joined its cluster.  Tested in
 * t/system/persist.py.
 */
#pragma once
#include "base/buf.h"
#include "base/clock.h"
#include "base/err.h"
#include "disk/datadir.h"
#include "disk/recovery_scan.h"
#include <stdbool.h>

struct node;
struct recovery;

struct recovery_config {
    struct node    *node;    /* not owned */
    struct datadir *dir;     /* not owned */
    unsigned        threads; /* 1 at least */
    bool            in_cluster;
    usec_t          whole_until; /* time of day: see membership_saved_whole_at() */
    /* All is read, or it failed: call recovery_end().  Called in a thread of the recovery. */
    void          (*done)(void *arg);
    void           *arg;
};

/* Starts the threads mp-recovery-N, with metrics in node->recovery.  The caller owns the result. */
MUST_CHECK err_t recovery_start(const struct recovery_config *config, struct recovery **ret,
                                struct err_detail *d);
/* Any thread. */
bool recovery_is_done(const struct recovery *r);
/*
 * Stops the threads, finished or not, and frees *r.  *ret gets the summary.  The empty *notes gets
 * log entries for records that did not fit; the caller frees it.  ERR_CORRUPT: damaged data with
 * recovery=strict.  NULL is allowed.
 */
err_t recovery_end(struct recovery **r, struct recovery_scan_sum *ret, struct buf *notes,
                   struct err_detail *d);
