/*
 * persist.h - coordinates persistence: data directory, recovery, write-ahead log and snapshots.
 *
 * All calls do nothing without the setting data_dir.  Main thread.  Tested in t/system/persist.py.
 */
#pragma once
#include "base/err.h"
#include "base/slice.h"
#include "types/cluster.h"
#include <stdbool.h>
#include <sys/types.h>

struct file_watch;
struct last_run_files;
struct node;
struct own_id;
struct persist;
struct settings;
struct worker_threads;

struct persist_config {
    struct node *node;    /* not owned */
    struct file_watch *files; /* not owned; file_watch_finish() must precede persist_close() */
    node_id      id;      /* of a cluster's node, else 0 */
    struct own_id *own;   /* NULL unless own_id.h has chosen it; not owned */
    const char  *name;    /* node_id, "" if it has none; not owned */
    /* persist_is_ready(), persist_wants_stop() or node->votes_saved may have changed.  Any
     * thread. */
    void       (*changed)(void *arg);
    void        *arg;
};

/* Creates a missing directory for the unprivileged user.  Call before dropping privileges.
 * Errors show in persist_open(). */
void persist_make_dir(const struct settings *s, uid_t uid, gid_t gid);
/* Opens the directory and creates the node's log buffers.  Call before workers exist.  *ret is
 * NULL without data_dir.  The caller owns the result. */
MUST_CHECK err_t persist_open(const struct persist_config *config, struct persist **ret,
                              struct err_detail *d);
/* Starts recovery; node->recovering is set until persist_serve(). whole_until: as in
 * struct recovery_config. */
MUST_CHECK err_t persist_recover(struct persist *p, usec_t whole_until, struct err_detail *d);
/* True if the directory has no data and no ring.  Call it before persist_recover(). */
bool persist_is_new(const struct persist *p);
/* True if recovery has finished or failed. */
bool persist_is_ready(const struct persist *p);
/* Ends recovery and starts logging changes.  On error the node must not start, or the unread
 * data would be lost. */
MUST_CHECK err_t persist_serve(struct persist *p, struct worker_threads *workers,
                               struct err_detail *d);
/* Fills in the data directory's part of *files, which is valid until persist_close().  Only for a
 * cluster's node, after persist_serve().  NULL is allowed for p. */
void persist_last_run(const struct persist *p, struct last_run_files *files);
/* Applies on_disk_error if the disk hangs.  Call it every WAL_HANG_LOOK_EVERY.  NULL is allowed. */
void persist_watch(struct persist *p, usec_t now);
/* True if the node must end because of its disk (on_disk_error=stop). */
bool persist_wants_stop(const struct persist *p);
/* Get the ring entries of the last run, and set the current ones (ring_file.h).  The setter
 * allows NULL for p. */
struct slice persist_last_ring(const struct persist *p);
void persist_set_ring(struct persist *p, struct slice ring);
/* Saves votes (vote_file.h).  Only for a cluster's node, after persist_serve(). */
void persist_set_votes(struct persist *p, struct slice votes, uint64_t number);
/* Wakes the log writer for an urgent change.  Any thread.  NULL is allowed. */
void persist_wake(struct persist *p);
/* Call when the workers have stopped.  Stops waking them and syncs their changes, if the disk
 * works.  If the log is then complete, appends clean_stop to the saved ring.  NULL is allowed. */
void persist_unserve(struct persist *p, struct slice clean_stop);
/* Flushes the log, takes a final snapshot and frees p; snapshot_thread_stop() explains
 * snapshot_until.  Call after the last change and before node_free().  NULL is allowed. */
void persist_close(struct persist *p, usec_t snapshot_until);

/* True if the directory has had a flash file, and its last run had none. NULL is allowed. */
bool persist_has_skipped_flash(struct persist *p);
/* Records whether this run has a flash file. Call once that is open. NULL is allowed. */
void persist_note_flash(struct persist *p, bool has_flash);
