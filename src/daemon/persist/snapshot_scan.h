/*
 * snapshot_scan.h - a snapshot in the making: what the store holds, some buckets at a time.
 *
 * Clients go on meanwhile.  It starts no thread and reads no clock: daemon/persist/snapshot_thread
 * drives it, and so does the simulator.  One owner thread.
 */
#pragma once
#include "base/err.h"
#include "disk/snapshot.h"
#include "store/store.h"
#include <stdbool.h>
#include <stdint.h>

struct snapshot_scan {
    struct store_ctx *ctx;  /* kept */
    struct snapshot  *out;
    uint64_t          cursor;
    struct iovec     *span; /* of a long value */
    int               spans;
    err_t             error;
    struct err_detail detail;
};

/* number: of the segment that began before; see disk/snapshot.h. */
MUST_CHECK err_t snapshot_scan_begin(struct snapshot_scan *c, struct datadir *dir,
                                     struct store_ctx *ctx, uint64_t number, struct err_detail *d);
/* Adds what about so many buckets hold; *ret_end: there is no more.  After an error:
 * snapshot_scan_drop(). */
MUST_CHECK err_t snapshot_scan_step(struct snapshot_scan *c, unsigned buckets, bool *ret_end,
                                    struct err_detail *d);
/* The snapshot is whole, or there is none. */
MUST_CHECK err_t snapshot_scan_end(struct snapshot_scan *c, struct snapshot_sum *ret,
                                   struct err_detail *d);
/* Gives up. */
void snapshot_scan_drop(struct snapshot_scan *c);
