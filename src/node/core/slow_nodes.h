/*
 * slow_nodes.h - shares a node's findings about slow nodes between its threads.
 *
 * One worker writes them (node/peer/link_pace.h). A zeroed struct has none. Any thread may read.
 */
#pragma once
#include "base/clock.h"
#include "types/cluster.h"
#include <stdatomic.h>

#define SLOW_NODES_MAX 8u /* further slow peers wait for a free slot */

struct slow_nodes {
    struct {
        _Atomic(node_id) id; /* 0: the slot is free */
        _Atomic(usec_t) round_trip;
    } peer[SLOW_NODES_MAX];        /* that this node sees as slow; each keeps its slot */
    _Atomic int verdict;           /* of its peers on this node: enum slow_judge_verdict */
    _Atomic(usec_t) round_trip;    /* that they see, unless the verdict is normal; else 0 */
    _Atomic int device;            /* enum cluster_device; node/flash/flash_health.h writes it */
    _Atomic uint32_t cpu, traffic; /* its own struct slow_judge_load */
};

/* Returns the round trip to a peer if that is slow, else 0. */
static inline usec_t
slow_nodes_find(const struct slow_nodes *s, node_id id)
{
    for (unsigned i = 0; id != 0 && i < SLOW_NODES_MAX; i++) {
        if (atomic_load(&s->peer[i].id) == id) {
            return atomic_load(&s->peer[i].round_trip);
        }
    }
    return 0;
}
