/*
 * ring_file.h - keeps the ring's facts in a file beside the records.  A cluster whose nodes all
 * ended starts from them; see membership/membership_restore.c.
 *
 * The file is written by the thread that writes the log.  Any thread, except where said.
 */
#pragma once
#include "base/slice.h"
#include "disk/datadir.h"
#include <stdbool.h>

struct ring_file;

/* Keeps dir.  NULL without memory.  Gives. */
struct ring_file *ring_file_new(struct datadir *dir);
/* NULL is fine. */
void ring_file_free(struct ring_file *f);
/* These are the facts from now on. */
void ring_file_set(struct ring_file *f, struct slice facts);
/* Has the file say what is true.  Owner thread: the log's. */
void ring_file_step(struct ring_file *f);
