/*
 * dir_repair.h - limits the harm when another program empties, moves or replaces the data directory
 * of a running node.  wal_writer_check_files() covers the segments and snapshots.
 *
 * Both calls are for daemon/os/file_watch.h; arg is a struct dir_repair.  Tested in
 * t/system/persist.py.
 */
#pragma once
#include "daemon/os/file_place.h"
#include "disk/datadir.h"

/* Owns nothing. */
struct dir_repair {
    struct datadir *dir;
    const char *name; /* of the directory's owner */
    struct file_place place;
};

/* Logs the loss of the directory, and marks a copy in its place as outdated. */
void dir_repair_lost(void *arg, bool is_new);
/* Writes the file "owner" and the marker of the run again if the first is missing.  Errors are
 * retried at the next call. */
void dir_repair_check(void *arg);
