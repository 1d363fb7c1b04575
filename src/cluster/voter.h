/*
 * voter.h - accepts the next ring, grants leases, and finds out when all leases fit the ring.
 *
 * A voter grants a lease only to a node that uses its ring, and none once it has accepted the next
 * ring. Every majority that grants a lease shares a voter with every majority that decides a ring.
 * So a lease on an earlier ring ends soon after the decision, unless its holder has moved on.
 *
 * Every node keeps this state, since any may become a voter. Leases are never saved: a restarted
 * voter assumes that it has just granted all of them.
 */
#pragma once
#include "base/err.h"
#include "cluster/lease.h"
#include "cluster/ring_plan.h"

/* A voter assumes this duration. It allows for clock rates that differ by 7 %. */
#define VOTER_LEASE_OVER (750 * USEC_PER_MSEC)

/* What a voter knows of a member. */
struct voter_peer {
    usec_t   lease_until; /* it may have a lease from this voter until then */
    usec_t   heard_at;    /* time of its last report */
    uint64_t question;    /* number of that report; */
    uint64_t digest;      /* the agreed entries that it used then, or 0 */
    uint8_t  flags;
    bool     is_granted;  /* that question, in this epoch */
    bool     may_serve;   /* by an earlier ring */
};

struct voter {
    struct plan_members members;
    struct voter_peer  *peer;          /* one for each member */
    usec_t              assumed_until; /* earlier voters may have granted any lease until then */
    usec_t              unsettled_at;  /* when a member last had records to compare */
    /* The Paxos acceptor, for the next epoch. */
    uint64_t            promised, accepted;
    struct vote_ring    value;
    struct ring_changes changes;
};

/* A zeroed struct is an empty one. */
void voter_fini(struct voter *v);
/* Replaces the members with a copy of these. Fails only with ERR_NOMEM, and changes nothing. */
MUST_CHECK err_t voter_set_members(struct voter *v, struct plan_members all);

/* What a node knows of the epoch that ends. */
struct voter_past {
    const struct ring_entries *entries;   /* NULL: it has missed epochs */
    bool                       was_clear; /* no lease was in use with an even earlier ring */
    bool                       knows_leases; /* else any member may still have one */
};
void voter_next_epoch(struct voter *v, const struct voter_past *past, usec_t now);

enum voter_report {
    VOTER_IGNORED, /* of an unknown process, or older than its last report */
    VOTER_SAME,
    VOTER_NEWS,
};
/* Notes a VOTE_ASK. */
enum voter_report voter_report(struct voter *v, struct vote_voter from,
                               const struct vote_message *m, usec_t now);
/* Grants a lease after a report that was not ignored. Returns false once it has accepted a ring,
 * and for a dead member: one that only sends would keep its lease forever. */
bool voter_grant(struct voter *v, node_id id, usec_t now);

/* True if the i-th member may use a lease with other entries than these. */
bool voter_conflicts(const struct voter *v, size_t i, uint64_t digest, usec_t now);

enum voter_member {
    VOTER_MEMBER_SETTLED,
    VOTER_MEMBER_STALE, /* it was settled before another member's comparison ended */
    VOTER_MEMBER_BUSY,  /* it uses other entries, or has records to compare */
};
/* Tells whether the i-th member may have records that a primary lacks. */
enum voter_member voter_member_state(const struct voter *v, size_t i, uint64_t digest);

/* Handles a VOTE_PREPARE or VOTE_ACCEPT of this epoch. Returns true if the votes have changed. */
bool voter_vote(struct voter *v, const struct vote_message *m);
/* Returns the answer to the highest ballot; lower ones get it too. It borrows from v. */
struct vote_message voter_answer(const struct voter *v);
/* Return all votes as a VOTE_PROMISE that borrows from v, and restore them from one. */
struct vote_message voter_promise(const struct voter *v);
void voter_resume(struct voter *v, const struct vote_message *promise);
