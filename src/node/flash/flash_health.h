/*
 * flash_health.h - finds out whether the flash device of a cluster node is slow or fails.
 *
 * The flash thread reads from the device once a second, because a replica may have no other reads.
 * The state goes to membership, which demotes the node (membership/membership_slow.c), and to
 * "in sync". A device that is merely busy with many reads or writes is not slow.
 *
 * Tested in t/unit/node/flash/flash_faults.c and t/sim/promises.c.
 */
#pragma once
#include "base/clock.h"
#include "base/rng.h"
#include "node/flash/flash_block.h"

struct worker;

/* Starts zeroed. */
struct flash_probe {
    struct rng rng;
    usec_t ended_at;     /* of the last one */
    usec_t score;        /* rises while the device is slow, and falls faster */
    int64_t reads, bytes; /* of the node at that time */
};

/* Probes the device if that is due.  b is empty.  The flash thread. */
void flash_health_probe(struct flash_probe *p, struct flash_block *b, usec_t now);
/* Brings node.slow.device up to date.  A worker's thread; the first has to call it regularly. */
void flash_health_update(struct worker *w);
/* True if the device has been slow or failing for so long that no handover is to be expected.  Any
 * thread. */
bool flash_health_is_overdue(const struct flash *f, usec_t now);
