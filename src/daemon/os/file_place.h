/*
 * file_place.h - notices that a file which the process holds open was removed, moved or replaced.
 *
 * Such a file still works, but the next start would not find it.  A folder counts as a file.
 *
 * Any thread.  Tested in t/system/persist.py and t/integration/findings.py.
 */
#pragma once
#include <limits.h>
#include <sys/types.h>

struct file_place {
    char path[PATH_MAX]; /* absolute */
    dev_t device;
    ino_t inode; /* 0: unknown */
};

/* Makes a path absolute, because a daemon changes to / once it serves.  Call before that.  The path
 * stays relative if the working directory is unknown or too long. */
void file_place_complete(const char *path, char out[PATH_MAX]);
/* Records the file that the path leads to now. */
void file_place_init(struct file_place *p, const char *path);
/* True if the path leads to another file, or to none.  False if that cannot be told. */
bool file_place_is_lost(const struct file_place *p);
