/*
 * consensus_impl.h - declares what the consensus*.c files share.
 */
#pragma once
#include "base/num.h"
#include "cluster/consensus.h"
#include "cluster/voter.h"

#define CONSENSUS_RETRY_MIN  (5 * USEC_PER_MSEC)  /* doubles up to LEASE_RENEW */
#define CONSENSUS_RANK_DELAY (50 * USEC_PER_MSEC) /* between the ballots of two voters */
#define CONSENSUS_OWN_MAX    4u                   /* messages to this node itself */

enum ballot_state { BALLOT_NONE, BALLOT_PREPARING, BALLOT_ACCEPTING };

/* The Paxos proposer, for the next epoch. */
struct ballot {
    enum ballot_state   state;
    uint64_t            number;
    unsigned            promises, accepts; /* a bit for each voter */
    uint64_t            accepted;          /* highest ballot in the promises */
    struct vote_ring    value;
    struct ring_changes changes;
    usec_t              due_at;  /* since when it has had a reason for a ballot; 0: it has none */
    usec_t              send_at; /* to repeat its last message */
    unsigned            tries;
    uint64_t            rival;   /* the highest ballot of another voter */
    usec_t              yield_until;
    unsigned            yields;
    unsigned            owed;    /* as an acceptor: a bit for each voter that awaits an answer */
};

enum save_state {
    SAVE_OFF,    /* the disk has no votes under this node's voter_run */
    SAVE_ON,
    SAVE_ENDING, /* they are being overwritten */
};

struct save {
    enum save_state state;
    uint64_t        done;    /* consensus_report.saved */
    usec_t          open_at; /* since when it waits for the disk */
};

/* This node as the holder of a lease. */
struct holder {
    struct lease        lease;
    struct vote_message asked;       /* the last question */
    uint64_t            asked_first; /* the first one with the same content */
    uint64_t            doubted;     /* the last one before a doubt */
    uint64_t            settled;     /* the last one of this epoch with VOTE_SETTLED in a grant */
    unsigned            clears;      /* a bit for each voter that has sent VOTE_CLEAR */
    bool                is_clear;    /* most have, in this epoch or one with the same entries */
    bool                was_clear;   /* in the epoch before */
    bool                was_settled; /* with the entries before, and no doubt has followed */
    bool                is_reminded; /* since the last question */
    usec_t              ask_at;      /* of the last question */
    usec_t              news_at;     /* of the next one, if it is new; else 0 */
    unsigned            tries;
    size_t              stranger; /* index of the last other member that was asked */
};

/* This node as a voter that grants leases. */
struct grantor {
    uint8_t flags;    /* of its grants */
    bool    has_news; /* since the last review */
    usec_t  review_at, remind_at;
    usec_t  reminded; /* voter.unsettled_at, when it last asked for newer reports */
};

struct own_message {
    struct vote_message message;
    struct ring_changes changes;
};

struct consensus {
    struct consensus_config config;
    struct consensus_status status;
    struct ring_entries    *entries;
    struct ring_changes     last;   /* of this epoch; none if it was fetched */
    uint64_t                digest; /* of the entries in use */
    size_t                  news_left; /* members that it has not told of this epoch yet */
    usec_t                  news_at;
    /* Its own request. */
    struct ring_changes     sent;
    usec_t                  send_at;
    unsigned                send_tries;
    /* As a voter. */
    struct voter            voter;
    struct ring_changes     requests;
    usec_t                  requests_until;
    bool                    checks_voters; /* the members have changed since it did */
    uint32_t                rank_min;      /* of the next ring; see consensus_outrank() */
    bool                    withholds;     /* leases; from the last consensus_report */
    struct ballot           ballot;
    struct save             save;
    /* As a founder. */
    usec_t                  ringless_at; /* since when there are no voters; 0: there are */
    usec_t                  behind_until; /* it founds no ring until then */
    struct holder           holder;
    struct grantor          grantor;
    struct own_message      own[CONSENSUS_OWN_MAX];
    unsigned                own_count;
};

/* -- consensus.c ------------------------------------------------------------------------------- */

void consensus_send(struct consensus *c, node_id to, struct vote_message m);
void consensus_send_to_voters(struct consensus *c, struct vote_message m);
/* Takes ownership of the entries. changes: NULL if they are not known. */
void consensus_adopt(struct consensus *c, struct vote_ring r, struct ring_entries *entries,
                     const struct ring_changes *changes, usec_t now);
/* Adopts a ring if the changes lead to its entries. NULL is allowed for none. */
bool consensus_follow(struct consensus *c, const struct vote_ring *r,
                      const struct ring_changes *changes, usec_t now);
/* Tells all members of the ring. Those with a changed entry come first, in a large cluster by some
 * milliseconds. They then tell all nodes that exchange keys with them at the same moment. */
void consensus_announce(struct consensus *c, usec_t now);

/* -- consensus_ballot.c ------------------------------------------------------------------------ */

/* Returns how many live voters come before this one. */
int consensus_rank(const struct consensus *c);
/* Sends this voter's answers once its votes are saved. Returns the time of the next attempt. */
usec_t consensus_ballot_answer(struct consensus *c, usec_t now);
/* Handles a message of this epoch from the voter with that index. This node votes too. */
void consensus_ballot_receive(struct consensus *c, int voter, const struct vote_message *m,
                              usec_t now);
/* Returns the time of the next step. */
usec_t consensus_ballot_step(struct consensus *c, usec_t now);

/* -- consensus_lease.c ------------------------------------------------------------------------- */

/* Call before the ring r replaces the current one. is_next: no epoch lies between them. */
void consensus_lease_on_ring(struct consensus *c, const struct vote_ring *r, bool is_next,
                             usec_t now);
void consensus_lease_on_members(struct consensus *c);
/* Handles a VOTE_ASK, VOTE_GRANT or VOTE_REMIND that names this epoch or an earlier one. */
void consensus_lease_receive(struct consensus *c, struct vote_voter from,
                             const struct vote_message *m, usec_t now);
/* Returns the time of the next step. */
usec_t consensus_lease_step(struct consensus *c, const struct consensus_report *report, usec_t now);

/* -- consensus_save.c -------------------------------------------------------------------------- */

/* Call when the votes or the series have changed. */
void consensus_save_on_change(struct consensus *c, usec_t now);
/* Returns until when this node's votes wait for the disk; 0 if they need no save. */
usec_t consensus_save_holds_until(const struct consensus *c);
void consensus_save_step(struct consensus *c, const struct consensus_report *report, usec_t now);

/* -- helpers ----------------------------------------------------------------------------------- */

static inline usec_t
consensus_retry_time(unsigned tries)
{
    return tries < 6 ? CONSENSUS_RETRY_MIN << tries : LEASE_RENEW;
}

/* Returns this node's index among the voters, or -1. Only with an index does it send votes or
 * grants, so their receivers need not know the run of its votes. */
static inline int
consensus_self_index(const struct consensus *c)
{
    int i = ring_plan_voter(&c->status.ring, c->config.self.id);

    return i >= 0 && c->status.ring.voter[i].run == c->status.voter_run ? i : -1;
}

static inline bool
consensus_is_next(const struct consensus *c, const struct vote_ring *r)
{
    return ring_plan_is_same_series(r, &c->status.ring) && r->epoch == c->status.ring.epoch + 1;
}

static inline bool
consensus_is_other(const struct consensus *c, const struct plan_member *m)
{
    return m->state == PLAN_LIVE && m->id != c->config.self.id;
}
