/*
 * wal.h - appends blocks to the segments of the write-ahead log.
 *
 * One owner thread. The caller decides when to sync (but see WAL_OPEN) and how to handle errors.
 * Entries may be merged in any order, so a written block is never changed.
 */
#pragma once
#include "base/err.h"
#include "disk/datadir.h"
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/uio.h>

#define WAL_OPEN 16 /* most unsynced old segments; one more syncs the oldest */

struct wal;

struct wal_config {
    struct datadir *dir; /* must outlive the log */
    /* Bytes to zero-fill ahead, so that frequent syncs need not update the file size; 0: none. */
    uint64_t ahead;
    /* Starts writeback before a sync; for infrequent syncs. */
    bool eager;
};

/* The log has no segment until wal_rotate(). Free with wal_close(). */
MUST_CHECK err_t wal_open(const struct wal_config *config, struct wal **ret, struct err_detail *d);
/* Does not sync. NULL is allowed. */
void wal_close(struct wal *l);
/* Changes these fields of the wal_config.  eager applies from the next segment on. */
void wal_tune(struct wal *l, uint64_t ahead, bool eager);

/*
 * Appends a block with 0 to BLOCK_MAX bytes of entries, and with the fields flushed, flush_version
 * and flush_at of `flushes`.
 *
 * After an error the segment's content is unknown: call wal_rotate() and write the data again.
 */
MUST_CHECK err_t wal_append(struct wal *l, const struct iovec *entries, int count,
                            const struct block *flushes, struct err_detail *d);
/* Makes all appended blocks durable, in earlier segments too. An error is handled as above, and
 * affects everything since the last successful sync. */
MUST_CHECK err_t wal_sync(struct wal *l, struct err_detail *d);
/* Starts segment dir->next. wal_sync() also syncs the previous one, unless that had an error. On
 * failure the log has no segment; a retry is allowed. */
MUST_CHECK err_t wal_rotate(struct wal *l, struct err_detail *d);
/* Removes the current segment if it had an error, and reuses its number, so that retries do not
 * fill the disk. The caller must not need its content. */
void wal_remove_segment(struct wal *l);
/* True if another program has replaced, emptied or overwritten the current segment since the last
 * call, even if it has grown again. */
bool wal_was_changed(struct wal *l);

/* Number of the segment that the next block goes to. */
uint64_t wal_segment(const struct wal *l);
/* Bytes of blocks in that segment. */
uint64_t wal_segment_bytes(const struct wal *l);
/* Bytes of blocks appended since wal_open(). */
uint64_t wal_bytes(const struct wal *l);
/* Counts the appends, syncs and new segments that the disk has answered. Any thread. */
uint64_t wal_steps(const struct wal *l);
