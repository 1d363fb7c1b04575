/*
 * memfile_room.h - compares the room in a memory file's file system with what the cache needs.
 *
 * The file grows with the cache, but leaves a reserve free: a stop appends to the file, and systemd
 * fails if /run is full.  Main thread.  Tested in t/scenarios/memory_file_unusable.py.
 */
#pragma once
#include "daemon/os/file_watch.h"
#include "node/core/node.h"

/* Starts zeroed. */
struct memfile_room {
    struct node *node;
    struct file_place place;
    bool has_warned;
};

/* Returns the bytes that the file must leave free. */
size_t memfile_room_reserve(int fd, const struct settings *s);

/* Reports missing room in the log and in a metric.  All room is missing if the node runs without
 * its file.  Stores the pointer n. */
void memfile_room_init(struct memfile_room *r, struct node *n);
/* Lets w repeat that, if the node has a memory file.  Returns false as file_watch_add() does. */
bool memfile_room_watch(struct memfile_room *r, struct file_watch *w);
