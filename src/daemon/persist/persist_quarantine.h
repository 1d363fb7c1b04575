/*
 * persist_quarantine.h - opens the data directory and quarantines files that the node cannot use.
 *
 * These are files of a newer format, those of a clone's original, or files left incomplete by a
 * disk failure.  The node then starts empty without deleting them.
 *
 * Quarantine folders stay until an operator removes them or space is low: less than
 * PERSIST_QUARANTINE_FREE percent is free, or writes fail for lack of space.  A warning then names
 * the oldest folder.  It is removed PERSIST_QUARANTINE_NOTICE later if space is still low.
 *
 * Tested in t/system/aside.py.
 */
#pragma once
#include "base/clock.h"
#include "base/err.h"
#include "disk/datadir.h"

#define PERSIST_QUARANTINE_FREE   10
#define PERSIST_QUARANTINE_NOTICE (3600 * USEC_PER_SEC)

struct settings;

struct persist_quarantine_owner {
    uint64_t node;    /* as for datadir_open(), with the name */
    const char *name;
    uint64_t former;  /* the files of this id are quarantined; 0: none */
};

/* Like datadir_open(), but quarantines files as needed and logs how to restore them.
 * ERR_FORMAT: a file has a newer format and recovery=strict. */
MUST_CHECK err_t persist_quarantine_open(struct vfs *v, const struct settings *s,
                                         struct persist_quarantine_owner owner, struct datadir *ret,
                                         struct err_detail *d);
/* Removes the oldest folder if space is low and the notice period has passed.  *warned: time of
 * the warning, initially 0.  Call periodically from one thread while folders exist. */
void persist_quarantine_step(struct datadir *dir, usec_t *warned, usec_t now);
