/*
 * flash_health.h - finds out whether the flash device of a cluster node is slow or fails.
 *
 * The flash thread reads from the device once a second, because a replica may have no other reads.
 * It also verifies one directory then.
 * The state goes to membership, which demotes the node (membership/decisions/membership_slow.h),
 * and to "in sync". flash_latency.h decides what is slow.
 *
 * Tested in t/unit/node/flash/flash_cluster.c and t/sim/promises.c.
 */
#pragma once
#include "base/clock.h"
#include "base/rng.h"
#include "node/flash/flash_block.h"
#include "node/flash/flash_walk.h"

struct worker;

/* Starts zeroed. */
struct flash_probe {
    struct rng rng;
    struct flash_walk walk; /* free it with flash_walk_fini() */
    usec_t ended_at;        /* of the last probe */
};

/* Probes the device if that is due.  b is empty.  The flash thread. */
void flash_health_probe(struct flash_probe *p, struct flash_block *b, usec_t now);
/* Brings node.slow.device up to date.  A worker's thread; the first has to call it regularly. */
void flash_health_update(struct worker *w);
/* Reports that writers have waited for the device in vain.  It then counts as failing. */
void flash_health_note_stall(struct worker *w);
