/*
 * membership_votes.h - keeps this node on the ring that the voters decide (cluster/consensus.h).
 *
 * A change of an entry is a request to the voters. It takes effect with the ring that contains it.
 * Any change of the ring drops the open requests; the steps that made them decide anew.
 *
 * A node that is cut off from the voters applies its requests to a draft: a copy of the last agreed
 * ring that only such nodes use. The higher draft replaces the lower one as a whole. Every draft is
 * discarded when the voters are back, unless it has become the first ring of a new series.
 */
#pragma once
#include "membership/knowledge/membership_rings.h"

struct membership_votes {
    struct ring_changes request; /* open */
    usec_t request_at;
    usec_t stalled_at; /* since when live voters owe it a decision; 0: they do not */
    usec_t now;        /* of the current call */
};

/* Adds an entry to the open request. */
void membership_votes_request(struct membership *c, const struct ring_entry *op, usec_t now);
/* Drops the open request. */
void membership_votes_withdraw(struct membership *c);
/* Drops an old request. Call before the steps that would repeat it. */
void membership_votes_expire(struct membership *c, usec_t now);
/* Follows a whole ring or draft, if it is later. */
void membership_votes_learn(struct membership *c, const struct membership_rings *heard, usec_t now);
/* Handles the vote of a datagram. */
void membership_votes_received(struct membership *c, struct vote_voter from,
                               const struct membership_rings *heard, usec_t now);
/* Starts a series with the entries in use and these changes. Returns false to be called again. */
bool membership_votes_found(struct membership *c, const struct ring_changes *changes, usec_t now);
/* Call after membership_view_step(). It may replace the ring. */
void membership_votes_step(struct membership *c, usec_t now);
/* Returns false if out of memory. */
MUST_CHECK bool membership_votes_init(struct membership *c, usec_t now);
