/*
 * membership_complete.h - tracks until when this node had every acknowledged write of quorum keys.
 *
 * That holds while it serves with a lease in an agreed ring: no write is acknowledged without it.
 * If it lacks a key that it owned then, the key itself was removed. So it may refuse or delete an
 * older value later, even after a restart and without a lease (node/replication/quorum.h).
 *
 * That does not hold across clusters. A node that joins another cluster has had none of its writes,
 * and that cluster none of this node's. The node is "foreign" until it has offered its records.
 */
#pragma once
#include "membership/shared/membership_outbox.h"

/* The last time at which this node had all writes of quorum keys. */
struct membership_complete {
    struct view *view; /* of that time; NULL: there was none */
    usec_t until;
    bool ring_has_changed;
    uint64_t came_from; /* vote_ring.cluster of the records that it has yet to offer, if that is
                           another cluster; else 0 */
};

/* The last run was complete up to this time, in the saved ring. */
void membership_complete_restore(struct membership *c, usec_t until);
/* The last run ended while this node was foreign. The file does not name the other cluster. */
void membership_complete_restore_foreign(struct membership *c);
/* This node goes from one vote_ring.cluster to another. */
void membership_complete_on_merge(struct membership *c, uint64_t from, uint64_t to);
/* Updates a view that is about to replace c->view. */
void membership_complete_on_view(struct membership *c, struct view *v);
/* Updates a copy of c->view's state. holds: this node has every acknowledged write now. */
void membership_complete_step(struct membership *c, struct view_quorum *state, bool holds,
                              usec_t now);
/* Returns the time of day to save with the ring; 0: none; INT64_MAX: that of the last record. */
uint64_t membership_complete_saved(const struct membership *c);
