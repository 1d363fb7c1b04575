/*
 * wal_writer.h - from the lanes of node/wal/wal_buffer.h into the log of disk/wal.h: when it is
 * written and synced, when a segment ends, and what is done about a disk that fails
 * (on_disk_error).
 *
 * It starts no thread and reads no clock but to time a sync: daemon/persist/wal_thread drives it,
 * and so does the simulator.  It knows nothing of records.  One owner thread, except where said.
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
    const struct settings *settings; /* kept; the section "disk" */
    struct store      *store;   /* kept */
    struct wal_buffer *journal; /* kept */
    struct datadir    *dir;     /* kept */
    struct metrics    *metrics; /* the owner thread's row; kept */
    struct slice       notes;   /* notes that the log begins with: proto/block.h.  May be empty */
};

/* Begins a segment.  A disk that does not take it is no error here: the first rounds fail then, and
 * it is done what on_disk_error says.  Gives. */
MUST_CHECK err_t wal_writer_new(const struct wal_writer_config *config, usec_t now,
                                struct wal_writer **ret, struct err_detail *d);
/* NULL is fine. */
void wal_writer_free(struct wal_writer *s);

/*
 * Reads all lanes once, writes what is there, and syncs it if it is time, or if sync is set.  cut:
 * then begins a new segment, for a snapshot.  False: the disk does not take it; call again after
 * wal_writer_idle_time().
 */
bool wal_writer_run(struct wal_writer *s, usec_t now, bool cut, bool sync);
/* The lanes, as bits, whose threads waited for the last round. */
uint64_t wal_writer_awaited(struct wal_writer *s);
/* How long nothing has to be done, if nobody is in a hurry. */
usec_t wal_writer_idle_time(const struct wal_writer *s, usec_t now);
/* How long the next round may be put off, if need be, for no more to be lost than fsync says. */
usec_t wal_writer_max_delay(const struct wal_writer *s, usec_t now);
/* Number of the segment that is written to. */
uint64_t wal_writer_segment(const struct wal_writer *s);
/* The disk fails, and nobody is to wait for it: a round lets go who does, also when it is too early
 * to ask the disk again. */
bool wal_writer_goes_on(const struct wal_writer *s);
/* The disk fails, and the node is to end for it.  Any thread. */
bool wal_writer_wants_stop(const struct wal_writer *s);

/* Bytes written to the log so far.  Any thread. */
uint64_t wal_writer_bytes(const struct wal_writer *s);
/*
 * How often the log came to lack something that was changed: from then on the files may say what is
 * old, until a snapshot is whole that was begun later.  Any thread.
 */
uint64_t wal_writer_gaps(const struct wal_writer *s);
/* A snapshot is whole, and when it was begun wal_writer_gaps() was so much.  Any thread. */
void wal_writer_gaps_closed(struct wal_writer *s, uint64_t lacks);
/* True if nothing is lacking that a snapshot has not made up for, and the directory says so.  Any
 * thread. */
bool wal_writer_is_complete(struct wal_writer *s);
/* Before a snapshot: if the directory is marked as behind, nothing in it is of use but this segment
 * and later ones, and the rest is removed.  Whoever calls wal_writer_gaps_closed(). */
void wal_writer_make_room(struct wal_writer *s, uint64_t segment);
