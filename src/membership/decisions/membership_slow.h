/*
 * membership_slow.h - gives up this node's keys while it or its flash device is slow.
 *
 * The node hands over as at a stop, and then resyncs like a node that has returned. It stays a
 * replica and keeps its records, but does not take its keys back until it has seemed healthy for a
 * while (cluster/slow_judge.h). It returns at once if the ring can no longer spare it.
 *
 * Its ring entry is RING_SYNCING with a mark (cluster_entry_is_demoted()). Writes do not wait for
 * such a node. The mark ends with the entry that precedes a takeover, so the barrier of that entry
 * proves that all primaries wait again, and that the node has their earlier writes.
 *
 * A device that fails is like a death, so the node then steps down whenever each key keeps another
 * serving owner. Its resync replaces the values that it cannot read. After rereplicate_after it
 * gives up its entry, until the device works.
 *
 * With two replicas of quorum keys, a long stall costs a node its entry at once. If that keeps
 * happening, it does not join again for the same pause. CLUSTER_SLOW is its mark meanwhile.
 */
#pragma once
#include "membership/shared/membership_outbox.h"
#include "node/core/slow_nodes.h"

struct membership_slow {
    bool is_for_device;                 /* its device has had a fault during this demotion */
    bool is_demoted;                    /* at the last step: by its entry, or it has none */
    bool is_needed;                     /* it returns, or has returned, before its pause is over */
    usec_t pause;                       /* of the last demotion; it counts from slow_at */
    usec_t slow_at;                     /* when it last seemed slow */
    usec_t worked_at;                   /* when its device last did not fail */
    usec_t returned_at;                 /* 0: never */
    usec_t replaced_at, replaced_since; /* the last and first stall of a series */
    node_id noted[SLOW_NODES_MAX];      /* the slow peers that it has reported */
};

/* Reports slow peers, and demotes this node if that is due. Returns true if it has requested so. */
bool membership_slow_step(struct membership *c, usec_t now);
/* True while a demoted node must not take its keys back. */
bool membership_slow_stays_out(struct membership *c, usec_t now);
/* True if it is demoted, and quorum writes have not waited for it or its flash device has failed.
 * It then needs a new resync. */
bool membership_slow_needs_resync(const struct membership *c);
