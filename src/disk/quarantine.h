/*
 * quarantine.h - moves unusable data files into a subfolder instead of deleting them.
 *
 * The folder is named by date and reason: "aside-20261224T031500Z-behind". `magpiectl restore`
 * reads it like a data directory.
 */
#pragma once
#include "base/err.h"
#include "disk/vfs.h"
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define QUARANTINE_NAME_MAX 64 /* bytes of a folder's name, with its NUL */

enum quarantine_why {
    QUARANTINE_BEHIND, /* the log is incomplete: values may be stale */
    QUARANTINE_LATER,  /* written by a newer release in an unknown format */
    QUARANTINE_OTHER,  /* written under an id that another node may be using */
    QUARANTINE_WHYS
};

struct quarantine {
    char                name[QUARANTINE_NAME_MAX];
    enum quarantine_why why;   /* QUARANTINE_WHYS: unknown */
    int64_t             time;  /* unix seconds, from the name; 0: unknown */
    uint64_t            bytes; /* of all files in it */
};

struct quarantine_folders {
    struct quarantine *list; /* the oldest first */
    size_t             count;
    size_t             cap;  /* private */
};

/* Returns the reason as text for log lines and lists. */
const char *quarantine_text(enum quarantine_why why);
/* Lists non-empty folders. May return ERR_IO or ERR_NOMEM. Free with quarantine_free(). */
MUST_CHECK err_t quarantine_list(struct vfs *v, struct quarantine_folders *ret,
                                 struct err_detail *d);
void quarantine_free(struct quarantine_folders *a);

/*
 * Moves all segments, snapshots and the ring file into a new folder and writes its name ("" if
 * there were none). QUARANTINE_LATER also moves all other files except hidden ones and the mark.
 * QUARANTINE_OTHER also moves the votes. with_owner: moves the owner file too, last. now: unix
 * seconds. Resumes an interrupted call.
 *
 * *ret_removed: the oldest segment was removed to make room for the folder. With QUARANTINE_LATER a
 * full disk is ERR_IO instead.
 */
MUST_CHECK err_t quarantine_take(struct vfs *v, enum quarantine_why why, bool with_owner,
                                 int64_t now, char folder[QUARANTINE_NAME_MAX], bool *ret_removed,
                                 struct err_detail *d);
/* Removes a folder with all its files. */
MUST_CHECK err_t quarantine_remove(struct vfs *v, const char *folder, struct err_detail *d);
