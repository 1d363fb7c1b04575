/*
 * snapshot.h - writes all records of a store to a snapshot file.
 *
 * The file has a temporary name until it is complete. Concurrent changes are in the log, starting
 * at the segment with the snapshot's number. The caller:
 *
 * 1. writes out the log buffers of all threads;
 * 2. rotates the log; the new segment gives the snapshot its number;
 * 3. scans the store;
 * 4. writes out the log buffers again and calls wal_sync();
 * 5. ends the snapshot and calls datadir_clean().
 *
 * Step 1 must go into a single segment: a record can be logged that much later than its deletion by
 * another thread, and only one older segment is kept. Without step 4 a crash may leave a tombstone
 * or expiring record in the snapshot only. After it expires, the value that it replaced would
 * return from the log.
 *
 * One owner thread. After an error only snapshot_drop() is allowed.
 */
#pragma once
#include "base/err.h"
#include "disk/datadir.h"
#include "types/record.h"
#include "types/removal_note.h"
#include <stdbool.h>
#include <stdint.h>
#include <sys/uio.h>

struct snapshot;

struct snapshot_sum {
    uint64_t records;
    uint64_t bytes; /* of the file */
};

/* number: see wal_segment(). Free *ret with snapshot_end() or snapshot_drop(). */
MUST_CHECK err_t snapshot_begin(struct datadir *dir, uint64_t number, struct snapshot **ret,
                                struct err_detail *d);
/* Adds a record. Its value is in `value` (record->value.len bytes in total) or, if that is NULL,
 * in record->value. Blocks hold up to 128 KiB; a longer record gets its own. */
MUST_CHECK err_t snapshot_add(struct snapshot *s, const struct record *record,
                              const struct iovec *value, int spans, struct err_detail *d);
/* Adds a note on records that the store has removed. */
MUST_CHECK err_t snapshot_add_removal(struct snapshot *s, const struct removal_note *note,
                                      struct err_detail *d);
/* Bytes of the file so far. */
uint64_t snapshot_bytes(const struct snapshot *s);
/*
 * Writes the index with the flush state (see wal_append()), syncs and renames the file. Always
 * frees *s. After a failure the old snapshot stays valid; if only the last step failed, the
 * complete new one may exist too.
 */
MUST_CHECK err_t snapshot_end(struct snapshot **s, const struct block *flushes,
                              struct snapshot_sum *ret, struct err_detail *d);
/* Aborts and removes the file. NULL is allowed. */
void snapshot_drop(struct snapshot *s);
