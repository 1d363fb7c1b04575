/*
 * flash_save.h - writes what is only in memory to the flash file, at a clean stop.
 *
 * Values that may go to flash become stubs.  All other records follow in blocks of their own, which
 * only the next start reads.  What does not fit in time or space counts as evicted.  A cluster node
 * adds its ring and its removals, and then returns as if from a memory file.
 *
 * The flash thread, after the last write of all other threads.  No step may follow.
 * Tested in t/unit/node/flash/flash_restart.c.
 */
#pragma once
#include "node/flash/flash_writer.h"

struct flash_save {
    /* Set by the caller; the rest starts zeroed. */
    usec_t until;      /* steady time; no record is written later */
    struct slice ring; /* empty: the node is standalone, or has none */
    bool in_cluster;

    struct flash_saved saved; /* for the header */
    uint64_t written, lost;   /* values */
};

void flash_save(struct flash_writer *wr, struct flash_save *save);
