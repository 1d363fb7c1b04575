/*
 * wal_thread.h - the thread that drives daemon/persist/wal_writer: it writes the log.
 */
#pragma once
#include "base/err.h"
#include "base/slice.h"
#include "disk/datadir.h"
#include <stdbool.h>
#include <stdint.h>

struct ring_file;
struct node;
struct wal_writer;
struct worker_threads;
struct wal_thread;

struct wal_thread_config {
    struct node      *node; /* kept; node->journal is there */
    struct datadir   *dir;  /* kept */
    struct ring_file *facts; /* kept */
    struct slice      notes; /* see struct wal_writer_config */
    /* wal_writer_wants_stop().  Called in the writer's thread. */
    void          (*stop)(void *arg);
    void             *arg;
};

/* Starts the thread, named mp-journal, which counts in node->disk.  Gives. */
MUST_CHECK err_t wal_thread_start(const struct wal_thread_config *config, struct wal_thread **ret,
                                  struct err_detail *d);
/* Whom to wake when the disk has what they wait for; NULL: nobody any more.  Any thread. */
void wal_thread_serve(struct wal_thread *w, struct worker_threads *workers);
/* Somebody waits for the disk, or for room in a lane.  Any thread. */
void wal_thread_wake(struct wal_thread *w);
/* For what may be asked of it in any thread. */
struct wal_writer *wal_thread_scribe(struct wal_thread *w);
/*
 * Begins a segment for a snapshot: everything that was changed before the return is in the store
 * for its scan, or in that segment or a later one.  Returns its number; 0: the disk does not work.
 * *ret_lacks: wal_writer_gaps() then.  Any other thread.
 */
uint64_t wal_thread_rotate(struct wal_thread *w, uint64_t *ret_lacks);
/* Everything that was changed before the call is on the disk; false: the disk does not work.  Any
 * other thread. */
bool wal_thread_sync(struct wal_thread *w);
/* Once wal_writer_bytes() is more than that the log grows no more than fsync asks for, and clients
 * that write wait.  UINT64_MAX, as at first: it may grow.  Any thread. */
void wal_thread_bound(struct wal_thread *w, uint64_t bytes);
/* Writes and syncs all that is there, ends the thread and frees it.  NULL is fine. */
void wal_thread_stop(struct wal_thread *w);
