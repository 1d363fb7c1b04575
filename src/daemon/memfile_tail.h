/*
 * memfile_tail.h - saves a cluster node's removals and ring at the end of its memory file.
 *
 * The tail follows all that the store has saved (store/memfile/restart.h), and exists only while no
 * process uses the file. A file without one is not a cluster node's. Numbers have the machine's
 * byte order, like the rest of the file:
 *
 *     notes (entry_write_removal()) . ring . bytes of notes u64 . bytes of ring u64 .
 *     XXH3 of notes and ring u64 . magic u64
 *
 * Main thread, while no other thread uses the store.  Tested in t/system/memory_file.py,
 * t/scenarios/returns.py and t/fuzz/tail.c.
 */
#pragma once
#include "base/buf.h"
#include "base/clock.h"
#include "base/slice.h"

struct store;

enum memfile_tail {
    MEMFILE_TAIL_NONE,
    MEMFILE_TAIL_DAMAGED, /* or unreadable */
    MEMFILE_TAIL_TAKEN,
};

/* Gives the removals to the store and the ring to the empty *ring, and cuts the tail off. */
enum memfile_tail memfile_tail_take(int fd, struct store *s, usec_t now, struct buf *ring);
/* Appends a tail.  Returns false and sets errno on failure. */
MUST_CHECK bool memfile_tail_append(int fd, struct store *s, struct slice ring);
