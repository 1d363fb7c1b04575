/*
 * membership_restore.h - decides how a node with the records of its last run rejoins the cluster.
 *
 * If another node serves, this one resyncs from it. Otherwise it waits for the primaries of its
 * last run. If all are back with the same ring, no failover has happened, and each resumes at once.
 *
 * After OTHERS_WAIT, or if their rings differ, the nodes that are back merge their rings. The
 * resulting primaries have the latest records and serve them; the others resync and offer theirs.
 *
 * With keys above level one, a node that knows of its failover does not enter the ring while some
 * keys have their latest values only on nodes that ran on after it. So the nodes return in the
 * reverse order of their stops. Only an operator's "forget" ends the wait for an absent node.
 *
 * A new node that meets such nodes waits with them. If it served first, they would take it for the
 * cluster, and their keys would miss until they had offered them. If such nodes have started first,
 * and have founded a cluster, they join the saved one, and then wait. That includes a sole seed,
 * which has taken itself for a new cluster. An established cluster of several nodes stays: a
 * forgotten machine must not stop it.
 *
 * A locked-out node knows that others are running. It waits until it reaches one. With records it
 * waits LOCKED_WAIT more, since the node that rejects it may have newer ones.
 */
#pragma once
#include "membership/shared/membership_outbox.h"

struct membership_restore {
    bool has_resumed;    /* its last result was RESTORE_ALL */
    bool is_noted;       /* it has reported that it waits for other nodes */
    usec_t until;        /* end of the wait for the nodes of its last run; 0: there were none */
    usec_t locked_until; /* it starts no cluster until then; 0: not locked out */
    usec_t ask_at;       /* earliest time to request a running node's ring */
};

enum restore_result {
    RESTORE_NOT,  /* resync from the serving nodes, if any */
    RESTORE_WAIT, /* undecided; a timer is set */
    RESTORE_ALL,  /* serve the restored records */
};

/* Call once the saved ring of a data directory is read. */
void membership_restore_begin(struct membership *c, usec_t now);
/* See membership_locked_out(). */
void membership_restore_shut(struct membership *c, usec_t now);
/* Call before this node follows an agreed ring. It may take up its saved ring instead. */
void membership_restore_on_ring(struct membership *c, const struct vote_ring *r,
                                const struct ring_entries *entries, usec_t now);
/* Returns membership_is_behind(), and reports the first wait for that reason. */
bool membership_restore_holds_back(struct membership *c, usec_t now);
enum restore_result membership_restore_look(struct membership *c, usec_t now);
