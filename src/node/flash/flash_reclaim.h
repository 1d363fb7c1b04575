/*
 * flash_reclaim.h - frees regions of the flash file, one block at a time.
 *
 * The victim is the emptiest region if less than half of it is live; its values are then rewritten.
 * Otherwise it is the oldest.  Its values are evicted, except for up to half a region of those that
 * clients read.  Values that are promised to stay are rewritten beyond that half: copies at all and
 * quorum, and items that a touch has renewed.  Later victims pay that back, so the device still
 * gets at most two bytes for each that leaves memory.  If that debt grows too large, the newest of
 * those values go last.
 *
 * While the ring changes, moved keys need the room of dead values and spare copies, which lie
 * between the node's own values.  Each such byte then earns a credit for rewriting cold values.
 *
 * The values of a pool below its reserve are always rewritten.  While a pool is above its max, so
 * are those of all other pools.  The victim is then the oldest region that frees at least half as
 * much as the average one, so regions of idle, reserved values are left alone.
 *
 * Invariant: a victim that is chosen for pools above their max adds nothing to the debt of other
 * pools.  Such a victim frees nothing if its values are promised to stay, and the search then finds
 * the same values again.  So these victims have their own account.  The size of those pools limits
 * its debt, and not that of the file.
 *
 * The victim's directories name its stubs.  If one is unreadable, a scan of the hash table finds
 * them; the same scan removes leftovers.  A node with replicas marks the region as failed instead.
 *
 * All calls: the flash thread.  Tested in t/unit/node/flash/flash_writer.c,
 * t/unit/node/flash/flash_pools.c and t/scenarios/rollouts.py.
 */
#pragma once
#include "node/flash/flash_block.h"
#include "node/flash/flash_walk.h"

#define FLASH_RECLAIM_FREE 2u /* regions that are kept free; the last is for rewrites */

/* The rewrites of one kind of victims. */
struct flash_reclaim_account {
    int64_t balance; /* bytes that may still be rewritten; negative: a debt */
    int64_t size;    /* bytes among which its last victim was chosen; they limit the debt */
};

/* Starts zeroed, except for block. */
struct flash_reclaim {
    struct flash_block *block; /* empty between the calls */
    struct flash_walk walk;    /* of the victim */
    enum { FLASH_RECLAIM_IDLE, FLASH_RECLAIM_COMPACTS, FLASH_RECLAIM_EVICTS } state;
    struct flash_reclaim_account excess;   /* of the victims with takes_excess */
    struct flash_reclaim_account ordinary; /* of all others */

    int64_t credit;       /* further bytes, while the ring changes */
    bool takes_excess;    /* the victim loses only values of pools above their max */
    bool is_unreadable;   /* values of the victim could not be rewritten */
    uint64_t cursor;      /* of the scan */
    bool drops_leftovers; /* as of the start of the scan */
};

enum flash_reclaim_result {
    FLASH_RECLAIM_DONE, /* there is nothing to do, or nothing that it may do */
    FLASH_RECLAIM_MORE,
    FLASH_RECLAIM_FAILED, /* a read or write */
};

/* Which values of a victim may be rewritten. */
enum flash_rewrites {
    FLASH_REWRITES_NONE,
    FLASH_REWRITES_LATER, /* none now, so the victim waits */
    FLASH_REWRITES_RESERVED,
    FLASH_REWRITES_PROMISED,
    FLASH_REWRITES_ALL,
};

/* Does a step toward so many free regions. */
enum flash_reclaim_result flash_reclaim_step(struct flash_reclaim *r, uint32_t wanted,
                                             enum flash_rewrites rewrites);
void flash_reclaim_fini(struct flash_reclaim *r);
