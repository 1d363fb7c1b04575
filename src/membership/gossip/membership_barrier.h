/*
 * membership_barrier.h - waits until the other nodes have applied the same ring as this one.
 *
 * This keeps a new primary from serving keys that the old one still serves. Those keys have no
 * primary meanwhile. So views are built at once, and a node that changes its own entry first tells
 * its neighbours: the other owners of the keys that can move.
 *
 * A member that stays silent is also asked through a third node, since the link to it may be cut.
 * That node keeps no state: it passes the request on, and later the answer.
 */
#pragma once
#include "membership/knowledge/membership_ring.h"

enum barrier_state {
    BARRIER_PASSED,
    BARRIER_SUSPENDS,   /* this node serves no key */
    BARRIER_TAKES_OVER, /* it goes on serving its keys. Unless it drains, only the former
                           primaries of its new keys have to confirm */
};

/* Where the next requests go. */
enum barrier_ask {
    BARRIER_ASK_ALL,
    BARRIER_ASK_NEIGHBOURS,
    BARRIER_ASK_LATER, /* to all, once the neighbours have answered */
};

#define MEMBERSHIP_ASKERS_MAX 64u /* further nodes have to repeat their request */

struct membership_barrier {
    enum barrier_state state;
    enum barrier_ask ask;
    node_id cause; /* the node of the ring entry that has begun it */
    uint32_t seq;
    usec_t since, ask_at;
    unsigned tries;                     /* rounds of requests for this ring */
    uint64_t digest;                    /* of the ring to confirm */
    struct array neighbours, confirmed; /* node_id */
    /* The pending request of other nodes. */
    struct gossip_message question;
    struct addr questioner;                   /* port 0: there is none */
    struct addr asker[MEMBERSHIP_ASKERS_MAX]; /* earlier senders of the same request */
    unsigned asker_count;
    usec_t call_next; /* the next push/pull with one that has another ring */
};

struct membership_barrier_end {
    bool keeps_view;     /* all have confirmed the ring of c->view, which takes keys over */
    bool is_handed_over; /* so have all former primaries of those keys, even dead ones */
    bool has_rival;      /* a primary has not confirmed, so two nodes may serve a key for a while */
};

/* Suspends serving until all other live nodes have applied the current ring. cause: the node with
 * the changed entry. takes_over: only its new keys wait. */
void membership_barrier_begin(struct membership *c, node_id cause, bool takes_over, usec_t now);
/* An entry has changed, so an open barrier holds back all keys. */
void membership_barrier_on_change(struct membership *c);
/* The same after a change of this node's entry.  Call before the next view is built. */
void membership_barrier_lead(struct membership *c, bool takes_over, usec_t now);
/* Another node has applied the ring with this digest. */
void membership_barrier_heard(struct membership *c, node_id from, uint64_t digest);
/* Handles a barrier request. */
void membership_barrier_asked(struct membership *c, const struct gossip_message *m,
                              const struct addr *from);
/* Passes a GOSSIP_RELAYED on, or handles it. sender: of the datagram. */
void membership_barrier_relayed(struct membership *c, node_id sender,
                                const struct gossip_message *m);
/* Drops a request for that agreed ring if this node has another. The vote of the same packet brings
 * the later ring to the node that lacks it, so no push/pull is needed. */
void membership_barrier_on_vote(struct membership *c, const struct vote_ring *theirs);
/* Answers the pending barrier request once this node has applied the ring. */
void membership_barrier_answer(struct membership *c);
/* Ends the barrier when all live nodes have confirmed, or it times out. Returns true then.
 * was_away: see membership_anti_entropy.h. */
bool membership_barrier_step(struct membership *c, bool was_away, usec_t now,
                             struct membership_barrier_end *ret);
/* Sends the barrier requests that are due.  Call after the view is built: it says which are. */
void membership_barrier_ask(struct membership *c, bool was_away, usec_t now);

static inline bool
membership_barrier_is_open(const struct membership *c)
{
    return c->barrier->state != BARRIER_PASSED;
}

/* True if no barrier is open, and the view has the current ring. */
static inline bool
membership_is_settled(const struct membership *c)
{
    return !membership_barrier_is_open(c) && !c->view->waits && c->ring->view_digest == c->digest;
}
