/*
 * flash_reclaim.h - frees regions of the flash file, one block at a time.
 *
 * The victim is the emptiest region if less than half of it is live; its values are then rewritten.
 * Otherwise it is the oldest.  Its values are evicted, except for up to half a region of those that
 * clients read.  So the device gets at most two bytes for each that leaves memory.
 *
 * The victim's directories name its stubs.  If one is unreadable, a scan of the hash table finds
 * them; the same scan removes leftovers.
 *
 * All calls: the flash thread.  Tested in t/unit/node/flash/flash_writer.c.
 */
#pragma once
#include "node/flash/flash_block.h"
#include "node/flash/flash_walk.h"

#define FLASH_RECLAIM_FREE 2u /* regions that are kept free; the last is for rewrites */

/* Starts zeroed, except for block. */
struct flash_reclaim {
    struct flash_block *block; /* empty between the calls */
    struct flash_walk walk;    /* of the victim */
    enum { FLASH_RECLAIM_IDLE, FLASH_RECLAIM_COMPACTS, FLASH_RECLAIM_EVICTS } state;
    uint64_t rewritable;  /* bytes of the victim that may still be rewritten */
    uint64_t cursor;      /* of the scan */
    bool drops_leftovers; /* as of the start of the scan */
};

enum flash_reclaim_result {
    FLASH_RECLAIM_DONE, /* there is nothing to do, or nothing that it may do */
    FLASH_RECLAIM_MORE,
    FLASH_RECLAIM_FAILED, /* a write */
};

/* Does a step toward so many free regions.  Without may_rewrite it only evicts. */
enum flash_reclaim_result flash_reclaim_step(struct flash_reclaim *r, uint32_t wanted,
                                             bool may_rewrite);
void flash_reclaim_fini(struct flash_reclaim *r);
