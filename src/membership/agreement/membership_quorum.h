/*
 * membership_quorum.h - holds a lease (cluster/consensus.h) while any member has quorum keys.
 *
 * It tells the workers through the views which keys are agreed, and through struct node until when
 * the lease lasts. Every message names the sender's version clock, and the receiver follows it. A
 * write that an old primary could not finish therefore loses against all writes of the next one.
 *
 * Without leases, most nodes may go on in another series than most voters. The first leases
 * therefore need both majorities. There are no leases while the cluster uses facts, or for a new
 * node that serves alone only because its seeds have not answered.
 */
#pragma once
#include "membership/shared/membership_outbox.h"

struct membership_quorum {
    bool tracks; /* the groups of keys: a member has had some at quorum */
    usec_t members_next;
    usec_t lapsed_at;            /* since when it lacks a lease; 0: it has one */
    usec_t pending_at;           /* since when commands may be waiting; 0: none is */
    usec_t compared_at;          /* when its takeover last waited for a comparison */
    usec_t step;                 /* of the time of day, at its last question */
    usec_t lease_until;          /* as the workers know it */
    uint64_t doubts, doubt_view; /* their number, and the first view with it */
    uint64_t version;            /* another node's clock, to follow; 0: none */
    usec_t version_at;
    bool holds_ring; /* absent nodes have the only records of quorum keys */
    bool noted_lack, noted_hold;
    struct vote_ring noted_ring;
};

/* Follows the version clock of a vote's sender. */
void membership_quorum_on_version(struct membership *c, uint64_t version, usec_t now);
/* The next view v makes this node the primary of keys that it has not copied. */
void membership_quorum_on_uncopied(struct membership *c, struct view *v);
/* Completes a view that is about to replace c->view. Returns false if out of memory. */
MUST_CHECK bool membership_quorum_on_view(struct membership *c, struct view *v, usec_t now);
/* The former primaries have stopped serving the keys that v, a copy of c->view, takes over. */
void membership_quorum_on_handover(struct membership *c, struct view *v);
/* True after a resync, while quorum keys would have to wait for other nodes. */
bool membership_quorum_delays_takeover(struct membership *c, usec_t now);
/* Replaces c->view as membership_ring_set_view() does, and sets the gauges that follow it. */
void membership_quorum_publish(struct membership *c, struct view *v, bool is_built);
/* Fills in what the report says about leases. */
void membership_quorum_report(struct membership *c, struct consensus_report *report, usec_t now);
/* Call after membership_votes_step(). */
void membership_quorum_step(struct membership *c, usec_t now);
/* True if dead nodes have to stay in the draft. Without their entries, nodes that restart would not
 * know that they are absent, and might found a series beside theirs. */
bool membership_quorum_keeps_dead(const struct membership *c);
