/*
 * wal.h - the log: blocks at the end of a segment, and segments one after the other.
 *
 * One thread owns a log.  It decides nothing: when to sync, and what to do about an error, is the
 * caller's affair.  (Who never syncs is helped a little: WAL_OPEN.)  Entries may be merged in any
 * order, so a block is written once, whole, and never changed.
 */
#pragma once
#include "base/err.h"
#include "disk/datadir.h"
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/uio.h>

#define WAL_OPEN 16 /* ended segments that wait for wal_sync(); one more, and the first is synced */

struct wal;

struct wal_config {
    struct datadir *dir; /* kept */
    /* Bytes of zeros that are written ahead of the end, so that a sync has only data to write and
     * no sizes; 0: none.  For who syncs often. */
    uint64_t ahead;
    /* Has the disk begin with what is written before a sync asks for it.  For who syncs now and
     * then. */
    bool eager;
};

/* It has no segment yet, as after an error.  Gives. */
MUST_CHECK err_t wal_open(const struct wal_config *config, struct wal **ret, struct err_detail *d);
/* Ends it without a sync.  NULL is fine. */
void wal_close(struct wal *l);

/*
 * Appends one block of entries, which lie in so many spans, in order; at most BLOCK_MAX bytes, and
 * none is fine, too (a block that only tells the flushes).  flushes: its fields flushed,
 * flush_version and flush_at.
 *
 * After an error nothing more can be appended to this segment, and nobody knows what of it is on
 * the disk: wal_rotate(), and write again what matters.
 */
MUST_CHECK err_t wal_append(struct wal *l, const struct iovec *entries, int count,
                            const struct block *flushes, struct err_detail *d);
/* Everything appended so far, in earlier segments too, is on the disk when it returns
 * ERR_OK.  After an error: as above, and so for all that was appended since the last one that went
 * well. */
MUST_CHECK err_t wal_sync(struct wal *l, struct err_detail *d);
/* Ends the segment and begins the next one, numbered dir->next; wal_sync() will sync both, unless
 * an error made this necessary.  After an error the log has no segment, and this may be tried
 * again. */
MUST_CHECK err_t wal_rotate(struct wal *l, struct err_detail *d);
/* After an error, when nothing of this segment matters: removes it, and the next one gets its
 * number.  So who tries again and again does not fill the disk.  Does nothing without an error. */
void wal_remove_segment(struct wal *l);

/* Number of the segment that the next block goes to. */
uint64_t wal_segment(const struct wal *l);
/* Bytes of blocks in that segment. */
uint64_t wal_segment_bytes(const struct wal *l);
/* Bytes of blocks appended since wal_open(). */
uint64_t wal_bytes(const struct wal *l);
