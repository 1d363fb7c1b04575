/*
 * wal_thread.h - runs the writer of the write-ahead log (wal_writer.h) in a thread.
 */
#pragma once
#include "base/clock.h"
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
    struct node      *node; /* not owned; node->wal is there */
    struct datadir   *dir;  /* not owned */
    struct ring_file *ring; /* not owned */
    struct slice      notes; /* see struct wal_writer_config */
    /* wal_writer_wants_stop().  Called in the writer's thread, or by wal_thread_watch(). */
    void          (*stop)(void *arg);
    void             *arg;
};

/* Starts the thread mp-wal, with metrics in node->disk.  The caller owns the result. */
MUST_CHECK err_t wal_thread_start(const struct wal_thread_config *config, struct wal_thread **ret,
                                  struct err_detail *d);
/* Sets the workers to wake when their changes are on disk; NULL: none.  Any thread. */
void wal_thread_serve(struct wal_thread *w, struct worker_threads *workers);
/* Signals that a client waits for fsync or for log buffer space.  Any thread. */
void wal_thread_wake(struct wal_thread *w);
/* Applies on_disk_error if the disk hangs.  Never waits for the disk.  One other thread,
 * every WAL_HANG_LOOK_EVERY. */
void wal_thread_watch(struct wal_thread *w, usec_t now);
/* Returns the writer, for its thread-safe calls. */
struct wal_writer *wal_thread_writer(struct wal_thread *w);
/*
 * Starts a segment for a snapshot.  Every change before the return is visible to the scan, or is in
 * that or a later segment.  Returns the segment number, or 0 on disk failure.  *ret_lacks gets
 * wal_writer_gaps() as of then.  Any other thread.
 */
uint64_t wal_thread_rotate(struct wal_thread *w, uint64_t *ret_lacks);
/* Waits until all earlier changes are on disk.  False on disk failure.  Any other thread. */
bool wal_thread_sync(struct wal_thread *w);
/* Sets the backpressure limit.  Once wal_writer_bytes() exceeds it, the log grows only as the
 * fsync policy requires, and writing clients wait.  Initially UINT64_MAX.  Any thread. */
void wal_thread_bound(struct wal_thread *w, uint64_t bytes);
/* Writes and syncs all that is there, ends the thread and frees it.  NULL is allowed. */
void wal_thread_stop(struct wal_thread *w);
