/*
 * voter.h - grants leases, and accepts the next ring once no lease conflicts with it.
 *
 * A lease does not conflict if its holder has reported the proposed entries: it then serves no key
 * that they give to another node. A voter grants nothing between its promise and the next epoch.
 * Every majority that grants a lease shares a voter with every majority that decides a ring.
 *
 * Every node keeps this state, since any may become a voter. Votes are not saved: a restarted
 * process is another voter.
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
    uint64_t digest;      /* the entries that it used then, or 0 */
    uint8_t  flags;
    bool     is_current;  /* the report is of this epoch */
    bool     may_serve;   /* by the agreed ring, or by later entries */
};

struct voter {
    struct plan_members members;
    struct voter_peer  *peer;         /* one for each member */
    usec_t              assumed_until; /* earlier voters may have granted any lease until then */
    usec_t              unsettled_at; /* when a member last had records to compare */
    /* The Paxos acceptor, for the next epoch. */
    uint64_t            promised, accepted;
    struct vote_ring    value;
};

/* A zeroed struct is an empty one. */
void voter_fini(struct voter *v);
/* Replaces the members with a copy of these. Fails only with ERR_NOMEM, and changes nothing. */
MUST_CHECK err_t voter_set_members(struct voter *v, struct plan_members all);

enum voter_entries {
    VOTER_ENTRIES_CURRENT, /* the members are those of the agreed entries */
    VOTER_ENTRIES_PAST,    /* they were, during the last epoch */
    VOTER_ENTRIES_UNKNOWN,
};
/* Begins an epoch. is_new: its voters differ from those before. */
void voter_next_epoch(struct voter *v, enum voter_entries entries, bool is_new, usec_t now);

enum voter_report {
    VOTER_IGNORED, /* of an unknown process, or older than its last report */
    VOTER_SAME,
    VOTER_OTHER_EPOCH, /* the same but for the epoch, which voter_is_settled() ignores */
    VOTER_NEWS,
};
/* Notes a VOTE_ASK. is_current: it names this epoch. */
enum voter_report voter_report(struct voter *v, struct vote_voter from,
                               const struct vote_message *m, bool is_current, usec_t now);
/* Grants a lease after a report that was not ignored. Returns false after a promise, and for a
 * dead member: one that only sends would delay the next epoch forever. */
bool voter_grant(struct voter *v, node_id id, usec_t now);

/* True if the i-th member may use a lease in a way that conflicts with these entries. */
bool voter_conflicts(const struct voter *v, size_t i, uint64_t digest, usec_t now);
/* True if the members that serve or join use these entries, and have nothing left to compare. */
bool voter_is_settled(const struct voter *v, uint64_t digest);
bool voter_is_asked_for_epoch(const struct voter *v);

/* Answers a VOTE_PREPARE or VOTE_ACCEPT of this epoch. Returns false if there is no answer. */
bool voter_on_prepare(struct voter *v, const struct vote_message *m, usec_t now,
                      struct vote_message *ret);
bool voter_on_accept(struct voter *v, const struct vote_message *m, struct vote_message *ret);
