/*
 * snapshots.h - the thread that takes snapshots: when the log has grown by as much as the last one
 * has, when the log lacks something, and once more when the node ends.
 */
#pragma once
#include "base/err.h"
#include "disk/datadir.h"

struct node;
struct snapshots;
struct writer;

struct snapshots_config {
    struct node    *node;    /* kept */
    struct datadir *dir;     /* kept */
    struct writer  *writer;  /* kept */
    uint64_t        log_bytes; /* that lie in the log, not in the last snapshot */
    uint64_t        last_bytes; /* of the last snapshot; 0: there is none */
};

/* Starts the thread, named mp-snapshot, which counts in node->snapshots.  Gives. */
MUST_CHECK err_t snapshots_start(const struct snapshots_config *config, struct snapshots **ret,
                                 struct err_detail *d);
/*
 * Ends the thread and frees it, before the writer ends.  last: nothing is changed any more, and the
 * next start is to find a snapshot alone, without a log to read.  NULL is fine.
 */
void snapshots_stop(struct snapshots *s, bool last);
