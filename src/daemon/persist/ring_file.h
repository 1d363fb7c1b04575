/*
 * ring_file.h - saves the ring entries in the data directory, for a restart of the whole cluster.
 *
 * See cluster/start_plan.h.  Any thread, unless noted.  Tested in t/cluster/restart.py.
 */
#pragma once
#include "base/slice.h"
#include "disk/datadir.h"
#include <stdbool.h>

struct ring_file;

/* Stores dir.  Returns NULL if out of memory.  The caller owns the result. */
struct ring_file *ring_file_new(struct datadir *dir);
/* NULL is allowed. */
void ring_file_free(struct ring_file *f);
/* Replaces the entries to be saved. */
void ring_file_set(struct ring_file *f, struct slice saved_ring);
/* Appends to them, if this run has set any. */
void ring_file_append(struct ring_file *f, struct slice more);
/* Lets the next step write the entries again if another program has removed or changed the file.
 * For daemon/os/file_watch.h; arg is the struct ring_file. */
void ring_file_check(void *arg);
/* Takes the entries for the next step.  True if they have changed.  The log writer's thread. */
bool ring_file_take(struct ring_file *f);
/* Writes the entries that were taken.  The log writer's thread. */
void ring_file_step(struct ring_file *f);
