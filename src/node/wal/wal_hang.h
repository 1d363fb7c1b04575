/*
 * wal_hang.h - decides whether the disk under the write-ahead log hangs.
 *
 * The log's writer cannot tell, because it waits in the kernel. So another thread looks at its
 * progress. A disk that is only slow does not hang: it makes clients wait (wal_buffer.h).
 *
 * One thread. Tested in t/unit/node/wal/wal_hang.c.
 */
#pragma once
#include "base/clock.h"

#include <stdint.h>

/* Of one call. The links from other nodes wait for the disk too, and must answer again before those
 * nodes report this one as unreachable, which takes 4 s (node/peer/link_route.h). */
#define WAL_HANG_AFTER      (3 * USEC_PER_SEC)
/* The hang ends after so long without a call of half that duration. Otherwise a disk that answers
 * now and then would make clients wait nearly all the time. */
#define WAL_HANG_CALM       (2 * USEC_PER_SEC)
#define WAL_HANG_LOOK_EVERY (250 * USEC_PER_MSEC)

/* Starts zeroed. */
struct wal_hang {
    usec_t looked_at;
    uint64_t progress; /* at that time */
    usec_t waited;     /* in the current call */
    usec_t calm;       /* since the last long call */
    bool hangs;
};

/* Returns true while the disk hangs. is_busy: the writer uses the disk. progress changes whenever
 * the disk has answered. Call it every WAL_HANG_LOOK_EVERY. */
bool wal_hang_look(struct wal_hang *h, bool is_busy, uint64_t progress, usec_t now);
