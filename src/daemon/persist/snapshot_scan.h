/*
 * snapshot_scan.h - copies the store into a snapshot, a few buckets at a time.
 *
 * Clients are served meanwhile.  Uses no thread or clock; snapshot_thread.c or the simulator drives
 * it.  One owner thread.  Tested in t/unit/daemon/persist/recovery_apply.c.
 */
#pragma once
#include "base/err.h"
#include "disk/snapshot.h"
#include "store/store.h"
#include <stdbool.h>
#include <stdint.h>

struct snapshot_scan {
    struct store_ctx *ctx;  /* not owned */
    struct snapshot  *out;
    uint64_t          cursor;
    uint64_t          mark; /* of the regions, at the start: the first records are no newer */
    struct iovec     *span; /* of a long value */
    size_t            spans; /* that it has room for */
    err_t             error;
    struct err_detail detail;
};

/* number: of the segment that began before; see disk/snapshot.h. */
MUST_CHECK err_t snapshot_scan_begin(struct snapshot_scan *c, struct datadir *dir,
                                     struct store_ctx *ctx, uint64_t number, struct err_detail *d);
/* Adds about this many buckets and sets *ret_end after the last.  On error, call
 * snapshot_scan_drop(). */
MUST_CHECK err_t snapshot_scan_step(struct snapshot_scan *c, unsigned buckets, bool *ret_end,
                                    struct err_detail *d);
/* Commits the snapshot.  On error none is created. */
MUST_CHECK err_t snapshot_scan_end(struct snapshot_scan *c, struct snapshot_sum *ret,
                                   struct err_detail *d);
/* Discards the unfinished snapshot. */
void snapshot_scan_drop(struct snapshot_scan *c);
