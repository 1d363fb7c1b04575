/*
 * membership_leave.h - shuts a node down: leaving the ring, temporary stop, or cluster shutdown.
 *
 * After a failover, a node's saved records are outdated. If all nodes stop together, no failover
 * must happen, so that each can resume with its records (cluster/start_plan.h). A node with a data
 * directory therefore first announces its stop and keeps serving briefly. If all others announce
 * theirs too, each ends with the ring unchanged. A stopping node does not take over from a node
 * that disappears after such an announcement.
 *
 * If nodes misjudge each other, their saved rings differ, and the next start takes longer.
 *
 * A node keeps its place only if the others can do without it: each of its keys has another owner
 * that keeps serving, and the running nodes stay a majority. Otherwise it drains, unless they lack
 * the room (membership_stopped.h). Before it decides it announces its stop and asks the others. Of
 * two nodes that stop at once, one then knows of the other. A node without a data directory waits
 * only for the answers.
 *
 * Such a drain may end as a temporary stop after all. Nodes that stopped meanwhile await this one,
 * and would drop their records if it had left the ring.
 *
 * The last signals of a cluster shutdown can come after that decision. A node therefore ends every
 * wait for a transfer once all other nodes have announced their stop.
 *
 * A node that could not hand over the last copies of quorum keys exits like a crash, and stays in
 * the ring. Those keys would otherwise miss, and come back with its data directory. A node that is
 * stopped before it has joined cannot know whether it has such copies, and does the same.
 */
#pragma once
#include "membership/shared/membership_outbox.h"

#define MEMBERSHIP_POLLED_MAX 16u /* a stopping node polls none if more nodes keep running */

struct membership_leave {
    bool offers_last;       /* it offers records that no other node may have */
    bool offers_dropped;    /* ... or those that a replica has missed */
    bool awaits_earlier;    /* instead of a drain, it waits until stopped nodes are replaced */
    uint64_t orphaned_ring; /* the first id of a ring with keys that no owner served; 0: none */
    unsigned others;        /* nodes that had announced a stop at the last check */
    unsigned polls;         /* times the other nodes were polled since */
    unsigned unanswered;    /* answers that the last poll still lacks, */
    struct addr polled[MEMBERSHIP_POLLED_MAX]; /* from these; port 0: none */
};

/* True if this node stops, has ceased to serve, and the owners that serve have all its writes. */
bool membership_leave_has_handed_over(const struct membership *c);
/* Begins to leave (for_good) or to stop temporarily. */
void membership_leave_begin(struct membership *c, bool for_good, usec_t now);
void membership_leave_step(struct membership *c, usec_t now);
/* Notes that a member has answered a call. */
void membership_leave_answered(struct membership *c, const struct addr *from);
