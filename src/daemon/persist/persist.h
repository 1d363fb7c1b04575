/*
 * persist.h - everything about the data directory, as the rest of the daemon sees it: open it, have
 * the last run's data read, keep it up to date, leave it in order.
 *
 * Without the setting data_dir there is none, and all calls do nothing.  Main thread.
 */
#pragma once
#include "base/err.h"
#include "base/slice.h"
#include "types/cluster.h"
#include <stdbool.h>
#include <sys/types.h>

struct node;
struct persist;
struct settings;
struct worker_threads;

struct persist_config {
    struct node *node;    /* kept */
    node_id      id;      /* of a cluster's node, else 0 */
    const char  *name;    /* node_id, "" if it has none; kept */
    /* persist_is_ready() may have become true, or the node is to stop for a disk that fails.  Any
     * thread. */
    void       (*changed)(void *arg);
    void        *arg;
};

/* Makes the directory if it is missing, for the user that the node will run as: before root is
 * given up.  Whether that was possible is seen by who opens it. */
void persist_make_dir(const struct settings *s, uid_t uid, gid_t gid);
/* Opens the directory and gives the node a journal.  Before there are workers.  *ret is NULL
 * without data_dir.  Gives. */
MUST_CHECK err_t persist_open(const struct persist_config *config, struct persist **ret,
                              struct err_detail *d);
/* Begins to read what is there; node->recovering is set until persist_serve(). */
MUST_CHECK err_t persist_recover(struct persist *p, struct err_detail *d);
/* All is read, or it failed. */
bool persist_is_ready(const struct persist *p);
/* The data is there: what is changed from now on is written down.  An error: it cannot be read, and
 * must not be lost by starting without it. */
MUST_CHECK err_t persist_serve(struct persist *p, struct worker_threads *workers,
                               struct err_detail *d);
/* The newest version that the last run left; 0: it left no data. */
uint64_t persist_last_version(const struct persist *p);
/* True if the node must end because of its disk (on_disk_error=stop). */
bool persist_wants_stop(const struct persist *p);
/* The facts about the ring that the last run kept its records by, see ring_file.h; and those of
 * this one.  p may be NULL in the latter. */
struct slice persist_last_facts(const struct persist *p);
void persist_learn_facts(struct persist *p, struct slice facts);
/* A worker has changed something that does not wait.  Any thread; NULL is fine. */
void persist_wake(struct persist *p);
/* The workers' threads have ended, and are not to be woken any more: what they changed is on the
 * disk when this returns, if that works.  NULL is fine. */
void persist_unserve(struct persist *p);
/* Nothing is changed any more: writes what is missing, takes a last snapshot, and frees it.  Before
 * the node is freed.  NULL is fine. */
void persist_close(struct persist *p);
