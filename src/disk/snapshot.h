/*
 * snapshot.h - everything that a store held at some time, in one file.
 *
 * Written beside the old one under a temporary name, and whole or not there.  Records that change
 * meanwhile are in the log, from the segment on that the snapshot is numbered by.  Who takes one
 *
 *     1. has all written that waits in any thread's lane;
 *     2. has the log begin a segment, which the snapshot is numbered by;
 *     3. scans the store;
 *     4. has all written that has changed until now, and calls wal_sync();
 *     5. ends the snapshot and calls datadir_clean().
 *
 * All of 1 must lie in one segment, the last: a record may lie behind its deletion by another
 * thread by so much, and only that segment is kept for it.  Without 4 a crash may leave a
 * tombstone, or a record with an expiry, in the snapshot alone; when its time is over it is skipped
 * there, and what it replaced would come back from the log.
 *
 * One owner thread.  After an error only snapshot_drop() may follow.
 */
#pragma once
#include "base/err.h"
#include "disk/datadir.h"
#include "types/record.h"
#include <stdbool.h>
#include <stdint.h>
#include <sys/uio.h>

struct snapshot;

struct snapshot_sum {
    uint64_t records;
    uint64_t bytes; /* of the file */
};

/* number: of that segment, see wal_segment().  Gives. */
MUST_CHECK err_t snapshot_begin(struct datadir *dir, uint64_t number, struct snapshot **ret,
                                struct err_detail *d);
/*
 * Adds a record.  Its value is record->value if value is NULL, else it lies in so many spans of
 * record->value.len bytes together.  Blocks of up to 128 KiB are written as they fill up; a record
 * that is longer has one of its own.
 */
MUST_CHECK err_t snapshot_add(struct snapshot *s, const struct record *record,
                              const struct iovec *value, int spans, struct err_detail *d);
/* Adds a note: of the keys whose hash begins with the same 12 bits, and that have no record here,
 * all is gone up to that version. */
MUST_CHECK err_t snapshot_add_purged(struct snapshot *s, uint64_t hash, uint64_t version,
                                     struct err_detail *d);
/* Bytes so far. */
uint64_t snapshot_bytes(const struct snapshot *s);
/*
 * Writes the index, syncs, and gives the file its name.  flushes: as in wal_append(), told by the
 * index and no other block.  Takes *s, also on failure: then the old one is as it was, and
 * counts.  (If only the very last step failed, the new one may be there as well; it is whole.)
 */
MUST_CHECK err_t snapshot_end(struct snapshot **s, const struct block *flushes,
                              struct snapshot_sum *ret, struct err_detail *d);
/* Gives up and removes the file.  NULL is fine. */
void snapshot_drop(struct snapshot *s);
