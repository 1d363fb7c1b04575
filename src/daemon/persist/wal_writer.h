/*
 * wal_writer.h - writes the log buffers (node/wal/wal_buffer.h) to the write-ahead log
 * (disk/wal.h).
 *
 * Decides when to write, fsync and rotate segments, and applies on_disk_error.  It does not parse
 * records, starts no thread and reads the clock only to time an fsync.  wal_thread.c or the
 * simulator drives it.  One owner thread, unless noted.
 */
#pragma once
#include "base/clock.h"
#include "base/err.h"
#include "base/slice.h"
#include "disk/datadir.h"
#include <stdbool.h>
#include <stdint.h>

struct wal_buffer;
struct metrics;
struct wal_writer;
struct settings;
struct store;

struct wal_writer_config {
    const struct settings *settings; /* not owned; the section "disk" */
    struct store      *store;   /* not owned */
    struct wal_buffer *wal; /* not owned */
    struct datadir    *dir;     /* not owned */
    struct metrics    *metrics; /* the owner thread's row; not owned */
    struct slice       notes;   /* notes that the log begins with: proto/block.h.  May be empty */
};

/* Starts a segment.  A disk failure is not an error here: the first rounds fail and
 * on_disk_error applies.  The caller owns the result. */
MUST_CHECK err_t wal_writer_new(const struct wal_writer_config *config, usec_t now,
                                struct wal_writer **ret, struct err_detail *d);
/* NULL is allowed. */
void wal_writer_free(struct wal_writer *s);

/*
 * Runs one round: writes all log buffers, and syncs if that is due or sync is set.  cut then starts
 * a segment for a snapshot.  Returns false on disk failure; retry after wal_writer_idle_time().
 */
bool wal_writer_run(struct wal_writer *s, usec_t now, bool cut, bool sync);
/* False with fsync=no. */
bool wal_writer_syncs(const struct wal_writer *s);
/* Marks the directory as incomplete if another program has removed or changed a needed file since
 * the last call.  Make the first call right after the recovery: it accepts what it finds. */
void wal_writer_check_files(struct wal_writer *s);
/* Returns the bit set of log buffers with a thread that waited for the last round. */
uint64_t wal_writer_awaited(struct wal_writer *s);
/* Returns the time until the next round, unless a buffer becomes urgent. */
usec_t wal_writer_idle_time(const struct wal_writer *s, usec_t now);
/* Returns the longest delay of the next round that the fsync policy allows. */
usec_t wal_writer_max_delay(const struct wal_writer *s, usec_t now);
/* Number of the segment that is written to. */
uint64_t wal_writer_segment(const struct wal_writer *s);
/* True if the disk is failing and clients must not wait for it.  A round then releases waiters,
 * even before a retry is due. */
bool wal_writer_goes_on(const struct wal_writer *s);
/* Applies on_disk_error while a call of the owner thread hangs (node/wal/wal_hang.h).  Returns true
 * if the workers must be woken.  One other thread, which calls it regularly. */
bool wal_writer_set_hanging(struct wal_writer *s, bool hangs);
/* Returns wal_steps() of the log.  Any thread. */
uint64_t wal_writer_steps(const struct wal_writer *s);
/* True if the node must stop because of a disk failure.  Any thread. */
bool wal_writer_wants_stop(const struct wal_writer *s);

/* Bytes written to the log so far.  Any thread. */
uint64_t wal_writer_bytes(const struct wal_writer *s);
/* Returns how often the log has missed changes.  After such a gap the files may be stale until a
 * snapshot started later completes.  Any thread. */
uint64_t wal_writer_gaps(const struct wal_writer *s);
/* Reports a completed snapshot.  lacks: wal_writer_gaps() at its start.  Any thread. */
void wal_writer_gaps_closed(struct wal_writer *s, uint64_t lacks);
/* True if snapshots cover all gaps and the directory is marked so.  Any thread. */
bool wal_writer_is_complete(struct wal_writer *s);
/* Removes all files before segment if the directory is marked incomplete, as they are useless.
 * Call before a snapshot, in the thread that calls wal_writer_gaps_closed(). */
void wal_writer_make_room(struct wal_writer *s, uint64_t segment);
