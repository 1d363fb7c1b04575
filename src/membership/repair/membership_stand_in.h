/*
 * membership_stand_in.h - tracks whether this node alone has executed the writes of an absent one.
 *
 * A ring is complete for a node if all its members serve, and the node has nothing to verify or to
 * hand over. If exactly one other node then stops serving, this node is its stand-in until any
 * other entry changes. The returning node names its last complete ring in its offers. If that is
 * the same ring, the two nodes together have seen every write: node/replication/resync/stand_in.h.
 */
#pragma once
#include "membership/shared/membership_outbox.h"

struct membership_stand_in {
    uint32_t last_ring; /* view->complete_ring */
    bool is_complete;   /* that is the ring of the latest view, and it still is complete */
};

/* Takes the name of the last complete ring of the last run; 0: none. */
void membership_stand_in_restore(struct membership *c, uint32_t name);
/* Tracks whether the ring of c->view is complete. */
void membership_stand_in_step(struct membership *c);
/* Completes a view that is about to replace c->view. */
void membership_stand_in_on_view(struct membership *c, struct view *v, usec_t now);
