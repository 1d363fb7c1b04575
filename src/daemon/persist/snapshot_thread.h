/*
 * snapshot_thread.h - the thread that takes snapshots: when the log has grown by as much as the
 * last one has, when the log lacks something, and once more when the node ends.
 */
#pragma once
#include "base/err.h"
#include "disk/datadir.h"

struct node;
struct snapshot_thread;
struct wal_thread;

struct snapshot_thread_config {
    struct node       *node;   /* kept */
    struct datadir    *dir;    /* kept */
    struct wal_thread *writer; /* kept */
    uint64_t           log_bytes; /* that lie in the log, not in the last snapshot */
    uint64_t           last_bytes; /* of the last snapshot; 0: there is none */
};

/* Starts the thread, named mp-snapshot, which counts in node->snapshots.  Gives. */
MUST_CHECK err_t snapshot_thread_start(const struct snapshot_thread_config *config,
                                       struct snapshot_thread **ret, struct err_detail *d);
/*
 * Ends the thread and frees it, before the writer ends.  last: nothing is changed any more, and the
 * next start is to find a snapshot alone, without a log to read.  NULL is fine.
 */
void snapshot_thread_stop(struct snapshot_thread *s, bool last);
