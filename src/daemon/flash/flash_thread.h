/*
 * flash_thread.h - runs the flash tier: opens its files, and loads, writes and saves in mp-flash.
 *
 * Main thread, unless noted.  All calls but the first allow NULL, which means no flash.
 * Tested in t/system/flash.py.
 */
#pragma once
#include "base/clock.h"
#include "base/err.h"
#include "base/slice.h"
#include "membership/last_run.h"
#include "types/cluster.h"

struct file_watch;
struct flash_thread;
struct node;
struct read_pool;

struct flash_thread_config {
    struct node *node;
    struct file_watch *files; /* file_watch_finish() must precede flash_thread_free() */
    node_id id;               /* of a cluster's node, else 0 */
    bool has_data_dir;
    bool has_last_ring; /* in that directory */
    bool is_outdated;   /* the node has run without the file */
    /* Both are called in the flash thread. */
    void (*loaded)(void *arg);
    void (*wake)(void *arg, uint64_t workers);
    void *arg;
};

/* Opens the files and gives the node its flash tier.  Call it before workers exist.  *ret is NULL
 * without flash_path.  The caller frees the result with flash_thread_free(), also on failure. */
MUST_CHECK err_t flash_thread_open(const struct flash_thread_config *config,
                                   struct flash_thread **ret, struct err_detail *d);
/* Returns the threads that read for the workers. */
struct read_pool *flash_thread_pool(struct flash_thread *t);

/* Starts the thread, which first restores the last run's values if flash_thread_is_loading(). */
MUST_CHECK err_t flash_thread_start(struct flash_thread *t, struct err_detail *d);
bool flash_thread_is_loading(const struct flash_thread *t);

/* After the load: true if it has run out of memory.  The node must then not serve. */
bool flash_thread_has_failed(const struct flash_thread *t);
/* Returns what it has found.  Valid until flash_thread_free(). */
struct last_run flash_thread_last_run(const struct flash_thread *t);
/* Lets the thread write, once the store has all its data. */
void flash_thread_serve(struct flash_thread *t);

/* Any thread. */
void flash_thread_wake(struct flash_thread *t);

/* Ends the threads.  Call it when the workers have ended, and before they are freed. */
void flash_thread_stop(struct flash_thread *t);
/* Writes what is in memory, for up to that time, and closes the file cleanly.  No other thread may
 * use the store any more. */
void flash_thread_save(struct flash_thread *t, struct slice ring, usec_t time);
/* Call it after node_free(). */
void flash_thread_free(struct flash_thread *t);
