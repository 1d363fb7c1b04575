/*
 * region_repeats.h - repeats the deletes of a pool with regions=deletes after its lag.
 *
 * Each region repeats the deletes that it has got, so no cut delays that. It repeats its own only
 * with repeat=everywhere. The deleting region may lose its queues while a third region still lacks
 * a delete. So a repeat also passes the delete on to each region with a mark before it.
 * Repeats wait while the queue for such a region is half full, unless that region is unreachable.
 *
 * Private to node/region/. Tested in t/sim/regions.c.
 */
#pragma once
#include "node/region/region_marks.h"

/* Zeroed: there are none. */
struct region_repeats {
    struct region_queue queue[POOLS_IDS]; /* each pool has one lag, so each is in order */
    size_t bytes;
};

/* Takes an entry from an inbox, if it is a delete that this region repeats. */
void region_repeats_add(struct region_repeats *r, struct region_input *in, struct region_entry e,
                        const char *key);
/* Gives the links the repeats that are due. hands_over: the node stops, so the new primaries are to
 * repeat all the others. */
void region_repeats_release(struct region_repeats *r, const struct region_input *in,
                            bool hands_over);
void region_repeats_fini(struct region_repeats *r);
