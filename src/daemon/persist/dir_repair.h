/*
 * dir_repair.h - limits the harm when another program empties, moves or replaces the data directory
 * of a running node.  wal_writer_check_files() covers the segments and snapshots.
 *
 * The calls with arg, a struct dir_repair, are for daemon/os/file_watch.h.  Tested in
 * t/system/persist.py and t/cluster/watched_files.py.
 */
#pragma once
#include "daemon/os/file_place.h"
#include "disk/datadir.h"

/* Starts zeroed, but for the first three members.  Owns nothing. */
struct dir_repair {
    struct datadir *dir;
    const char *name; /* of the directory's owner */
    struct file_place place;
    uint64_t owner_hash; /* of the file "owner" */
};

/* Accepts the present files. */
void dir_repair_begin(struct dir_repair *r);
/* Logs the loss of the directory, and marks a copy in its place as outdated. */
void dir_repair_lost(void *arg, bool is_new);
/* Writes the file "owner" again if it is missing or has changed since dir_repair_begin(), and a
 * missing marker of the run with it.  Errors are retried at the next call. */
void dir_repair_check(void *arg);
