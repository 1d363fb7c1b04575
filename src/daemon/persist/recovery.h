/*
 * recovery.h - the data of the last run, from the data directory into the store.
 *
 * Clients are not served meanwhile, and the node has no place in its cluster yet.
 */
#pragma once
#include "base/buf.h"
#include "base/err.h"
#include "disk/datadir.h"
#include "disk/recovery_scan.h"
#include <stdbool.h>

struct node;
struct recovery;

struct recovery_config {
    struct node    *node;    /* kept */
    struct datadir *dir;     /* kept */
    unsigned        threads; /* 1 at least */
    /* All is read, or it failed: call recovery_end().  Called in a thread of the recovery. */
    void          (*done)(void *arg);
    void           *arg;
};

/* Starts the threads, mp-recovery-0 and so on; they count in node->recovery.  Gives. */
MUST_CHECK err_t recovery_start(const struct recovery_config *config, struct recovery **ret,
                                struct err_detail *d);
/* Any thread. */
bool recovery_is_done(const struct recovery *r);
/*
 * Ends the threads, whether they are done or not, and frees it.  *ret: what was read; *notes, which
 * is empty: entries for the log, of what found no room (gives).  ERR_CORRUPT:
 * recovery=strict, and something is damaged.  NULL is fine.
 */
err_t recovery_end(struct recovery **r, struct recovery_scan_sum *ret, struct buf *notes,
                   struct err_detail *d);
