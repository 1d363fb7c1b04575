/*
 * snapshot_thread.h - schedules and takes snapshots in a thread.
 *
 * One is due when the write-ahead log has grown by the size of the last snapshot, when the log is
 * incomplete, and at shutdown.  Tested in t/system/persist.py.
 */
#pragma once
#include "base/clock.h"
#include "base/err.h"
#include "disk/datadir.h"

struct node;
struct snapshot_thread;
struct wal_thread;

struct snapshot_thread_config {
    struct node       *node;   /* not owned */
    struct datadir    *dir;    /* not owned */
    struct wal_thread *writer; /* not owned */
    uint64_t           log_bytes; /* logged since the last snapshot */
    uint64_t           last_bytes; /* of the last snapshot; 0: there is none */
};

/* Starts the thread mp-snapshot, with metrics in node->snapshots.  The caller owns the result. */
MUST_CHECK err_t snapshot_thread_start(const struct snapshot_thread_config *config,
                                       struct snapshot_thread **ret, struct err_detail *d);
/* Stops the thread and frees s; call before the writer stops.  Takes a final snapshot, so that
 * the next start replays no log; no change may follow.  It is abandoned at until (clock_now()) if
 * the log is complete, and not begun if until is 0.  NULL is allowed. */
void snapshot_thread_stop(struct snapshot_thread *s, usec_t until);
