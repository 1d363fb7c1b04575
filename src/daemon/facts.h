/*
 * facts.h - keeps the ring's facts in a file beside the records.  A cluster whose nodes all ended
 * starts from them; see node/control_restore.c.
 *
 * The file is written by the thread that writes the log.  Any thread, except where said.
 */
#pragma once
#include "base/slice.h"
#include "disk/datadir.h"
#include <stdbool.h>

struct facts;

/* Keeps dir.  NULL without memory.  Gives. */
struct facts *facts_new(struct datadir *dir);
/* NULL is fine. */
void facts_free(struct facts *f);
/* These are the facts from now on. */
void facts_learn(struct facts *f, struct slice facts);
/* Has the file say what is true.  Owner thread: the log's. */
void facts_step(struct facts *f);
