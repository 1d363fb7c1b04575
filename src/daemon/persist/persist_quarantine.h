/*
 * persist_quarantine.h - opens the data directory, and sets aside the files that this node cannot
 * go on with, so that it starts empty and nothing is deleted: those of a later format, and those of
 * a disk that did not take all that was changed.
 *
 * Folders that were set aside stay until an operator removes them, or the disk is short of room:
 * less than PERSIST_QUARANTINE_FREE percent are free, or the node's own writes fail for want of
 * room.  Then the log says which folder will go, and PERSIST_QUARANTINE_NOTICE later the oldest one
 * goes, unless there is room by then.
 */
#pragma once
#include "base/clock.h"
#include "base/err.h"
#include "disk/datadir.h"

#define PERSIST_QUARANTINE_FREE   10
#define PERSIST_QUARANTINE_NOTICE (3600 * USEC_PER_SEC)

struct settings;

/* Does what datadir_open() does, sets files aside where that is needed, and logs how all that lies
 * aside is brought back.  ERR_FORMAT: recovery=strict, and a file is of a later format. */
MUST_CHECK err_t persist_quarantine_open(struct vfs *v, const struct settings *s, uint64_t node,
                                         const char *name, struct datadir *ret,
                                         struct err_detail *d);
/*
 * Removes the oldest folder if the disk is short of room and the notice is over.  *warned: when the
 * log has said so; 0 at first.  To be called now and then while there are folders; one thread.
 */
void persist_quarantine_step(struct datadir *dir, usec_t *warned, usec_t now);
