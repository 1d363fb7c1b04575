/*
 * dir_repair.h - limits the harm when another program empties, moves or replaces the data directory
 * of a running node.  wal_writer_check_files() covers the segments and snapshots.
 *
 * The log writer's thread, unless noted.  Tested in t/system/persist.py.
 */
#pragma once
#include "daemon/os/file_place.h"
#include "disk/datadir.h"

struct metrics;
struct ring_file;

/* Starts zeroed, but for the first four members.  Owns nothing. */
struct dir_repair {
    struct datadir *dir;
    struct ring_file *ring;
    const char *name; /* of the directory's owner */
    struct file_place place;
    bool is_lost; /* at the last step */
};

/* Writes missing files again, and reports a lost directory in the log and in m.  Errors are retried
 * at the next call. */
void dir_repair_step(struct dir_repair *r, struct metrics *m);
