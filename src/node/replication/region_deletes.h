/*
 * region_deletes.h - queues a delete in a pool with regions=deletes on each replica of its key.
 *
 * Nothing in the store tells of such a delete once the key is filled again, so a comparison cannot
 * repair its loss without dropping other keys. Each replica therefore sends it to the other
 * regions, and each repeats one that has arrived. One crash then loses none.
 *
 * The worker's thread. Tested in t/sim/regions.c.
 */
#pragma once
#include "node/core/regions.h"

struct record;

/*
 * Queues the entry here and at the replicas of `home`, which is the key of the command. Its step is
 * DELETE for a client's delete, AGAIN for one that has arrived, or WALK for a prefix that has. Call
 * it before the tombstone is replicated, so that one acknowledgement covers both.
 */
void region_deletes_share(struct worker *w, struct region_entry e, struct slice key,
                          struct slice home);
/* Takes a record of record_is_region_delete(). */
void region_deletes_take(struct worker *w, const struct record *r);
