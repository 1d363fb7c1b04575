/*
 * file_watch.h - checks the files of a running process each second, so that no event loop does.
 *
 * Each owner of a file adds a row to one table.  The rows of a file system share a thread,
 * mp-files, so a file system that hangs holds up no other.  Its inputs have a second thread,
 * because the files of such a row may be anywhere.  A check leaves to the owner's thread whatever
 * must be done there.
 *
 * Main thread, unless noted.  Tested in t/cluster/watched_files.py and t/scenarios/hung_disk.py.
 */
#pragma once
#include "base/err.h"
#include "daemon/os/file_place.h"

struct file_watch;
struct metrics;

enum file_watch_kind {
    FILE_WATCH_INPUT, /* the operator writes it, and the owner loads it again */
    FILE_WATCH_STATE, /* the owner writes it again if another program removes or changes it */
    FILE_WATCH_HELD,  /* the owner holds it open; the metric file_removed shows its loss */
};

/* The callbacks run in mp-files, and may wait for the file system.  Each may be NULL. */
struct file_watch_row {
    enum file_watch_kind kind;
    const char *path;               /* chooses the thread; only its folder has to exist */
    const struct file_place *place; /* of FILE_WATCH_HELD; not owned */
    void (*check)(void *arg);
    void (*lost)(void *arg, bool is_new); /* at each check that finds the place lost */
    void *arg;
    bool is_idle; /* needs no thread before the first file_watch_wake() */
};

/* Stores m.  Returns NULL if out of memory.  The caller frees the result with file_watch_free(). */
struct file_watch *file_watch_new(struct metrics *m);
/* Adds a row, which is checked after the earlier ones of its thread.  Returns false if no
 * thread can be started.  Touches the file system, so it is only for the start of the process. */
bool file_watch_add(struct file_watch *w, const struct file_watch_row *row);
/* Runs the checks now, where no file system hangs. */
void file_watch_wake(struct file_watch *w);
/* Checks all rows but the inputs a last time, and ends them.  Waits for their file systems.  NULL
 * is allowed. */
void file_watch_finish(struct file_watch *w);
/* Ends all checks, after file_watch_finish().  Returns false if the check of an input hangs; all
 * that it uses must then stay until the process exits.  NULL is allowed. */
MUST_CHECK bool file_watch_free(struct file_watch *w);
