/*
 * memfile_room.h - compares the room in a memory file's file system with what the cache needs.
 *
 * The file grows with the cache, but leaves a reserve free: a stop appends to the file, and systemd
 * fails if /run is full.  Main thread.  Tested in t/scenarios/memory_file_unusable.py.
 */
#pragma once
#include "daemon/os/file_place.h"
#include "net/loop.h"
#include "node/core/node.h"

struct memfile_room {
    struct ev_timer timer;
    struct node *node;
    struct file_place place;
    bool has_warned;
};

/* Returns the bytes that the file must leave free. */
size_t memfile_room_reserve(int fd, const struct settings *s);

/* Reports missing room in the log and in a metric, now and for as long as the loop runs.  All room
 * is missing if the node runs without its file.  Another metric shows a removed file.  Stores the
 * pointer n. */
void memfile_room_watch(struct memfile_room *r, struct node *n, struct loop *loop);
