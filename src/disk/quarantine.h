/*
 * quarantine.h - moves files that a node must not use, and does not delete, into a folder of their
 * own in the data directory, named by date and reason: "aside-20261224T031500Z-behind".
 *
 * Such a folder is read like a data directory: `magpiectl restore` stores what it holds.
 */
#pragma once
#include "base/err.h"
#include "disk/vfs.h"
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define QUARANTINE_NAME_MAX 64 /* bytes of a folder's name, with its NUL */

enum quarantine_why {
    QUARANTINE_BEHIND, /* the disk did not take all that was changed: values may be old */
    QUARANTINE_LATER,  /* a later version wrote it, in a format that this one does not know */
    QUARANTINE_WHYS
};

struct quarantine {
    char                name[QUARANTINE_NAME_MAX];
    enum quarantine_why why;   /* QUARANTINE_WHYS: the name says none of them */
    int64_t             time;  /* unix seconds, by the name; 0: it says none */
    uint64_t            bytes; /* of all files in it */
};

struct quarantine_folders {
    struct quarantine *list; /* the oldest first */
    size_t             count;
    size_t             cap;  /* private */
};

/* For log lines and lists: "a later version wrote it". */
const char *quarantine_text(enum quarantine_why why);
/* Lists the folders that have files.  ERR_IO, ERR_NOMEM.  Gives, if ERR_OK. */
MUST_CHECK err_t quarantine_list(struct vfs *v, struct quarantine_folders *ret,
                                 struct err_detail *d);
void quarantine_free(struct quarantine_folders *a);

/*
 * Moves all segments, snapshots and the facts into a new folder, whose name it writes; "": there
 * were none.  QUARANTINE_LATER: and all other files but hidden ones and the directory's mark;
 * with_owner: the owner's line too, last.  now: unix seconds.  If it is interrupted the next call
 * goes on.
 *
 * *ret_removed: the disk had no room for a folder, and the oldest segment was removed for it; with
 * QUARANTINE_LATER that is an error instead, ERR_IO.
 */
MUST_CHECK err_t quarantine_take(struct vfs *v, enum quarantine_why why, bool with_owner,
                                 int64_t now, char folder[QUARANTINE_NAME_MAX], bool *ret_removed,
                                 struct err_detail *d);
/* Removes a folder with all its files. */
MUST_CHECK err_t quarantine_remove(struct vfs *v, const char *folder, struct err_detail *d);
