/*
 * ring_plan.h - computes the next agreed ring from this one and the members, and counts votes.
 *
 * Pure functions. Any thread.
 */
#pragma once
#include "cluster/ring.h"
#include "types/vote.h"

#define RING_PLAN_FEW_VOTERS 3u /* the fewest that survive the loss of any one */

enum plan_state {
    PLAN_LIVE,
    PLAN_ABSENT, /* declared dead; it may run behind a partition */
    PLAN_ENDED,  /* it has announced its stop, or an operator has given it up */
};

struct plan_member {
    node_id         id;
    uint64_t        run;
    uint64_t        voter_run; /* under which it saves its votes; 0: they end with its run */
    uint64_t        zone; /* a hash */
    enum plan_state state;
    bool            is_placed; /* has a place in the ring, and is not being replaced */
    bool            is_given_up; /* has left or is forgotten, and has lost its place */
    bool            is_retired;  /* has ended with its votes, and all members leave it out */
    bool            is_stopping;
    bool            serves;
    bool            is_witness;
    bool            is_old; /* its release would undo the choice of a witness, or of fewer voters */
};

/* The members, sorted by id. */
struct plan_members {
    const struct plan_member *at;
    size_t                    count;
};

/* Returns NULL if there is no such member. */
const struct plan_member *ring_plan_find(struct plan_members all, node_id id);

/*
 * Returns the ring after r, for these entries. Up to five members that own keys by them vote.
 * Members that keep running come first, then those in another zone, then r's voters, then low ids.
 * A retired member is left out: its place would count against the majority, even after its return.
 *
 * One witness may vote too, beside at least two other voters. So every majority has a node with
 * keys. Only three members vote if those survive the loss of any zone and more would not, as with
 * zones of 3, 1 and 1 nodes. Neither applies while a member is old.
 */
struct vote_ring ring_plan_next(const struct vote_ring *r, struct plan_members all,
                                const struct ring_entries *entries);
/*
 * Adds a requested entry to the changes for the next epoch, if it fits. Keys get other owners only
 * in an epoch in which nothing else changes: the new owners have copied them from the primaries of
 * this one. A demotion is alone too, because its node has checked that this ring can spare it.
 */
void ring_plan_request(struct ring_changes *next, const struct ring_entries *entries,
                       const struct ring_entry *op);
/* Returns the number of nodes in the current ring. Only a majority lets it grow. */
uint32_t ring_plan_size(const struct ring_entries *entries);

/* Returns the index of a node among the voters, or -1. Its votes may be those of another run. */
int ring_plan_voter(const struct vote_ring *r, node_id id);
/* True if the member has the votes of one of the voters. */
bool ring_plan_is_voter(const struct vote_ring *r, const struct plan_member *m);
/* True if the member with the votes of the i-th voter is alive. */
bool ring_plan_voter_is_live(const struct vote_ring *r, unsigned i, struct plan_members all);
bool ring_plan_has_same_voters(const struct vote_ring *a, const struct vote_ring *b);
/* True if the voters, a bit for each index, are more than half, or half with the first. */
bool ring_plan_is_majority(const struct vote_ring *r, unsigned voters);
/* True if the voters that are alive can decide the next epoch. */
bool ring_plan_has_majority(const struct vote_ring *r, struct plan_members all);
/* True if so many voters have lost their votes that there can be no next epoch. Saved votes are
 * lost only when their node returns without them, or is given up. */
bool ring_plan_votes_are_lost(const struct vote_ring *r, struct plan_members all);
/* True if enough nodes of the ring are absent to be the quorum of a key. With a witness, one is
 * enough: see view_quorum_replicas(). */
bool ring_plan_absent_may_serve(const struct ring_entries *entries, struct plan_members all);

#define RING_PLAN_JUMP_MAX (UINT64_C(1) << 40)

/* False for numbers so far above the known ones that few would be left for later rings. */
static inline bool
ring_plan_is_plausible(const struct vote_ring *r, const struct vote_ring *known)
{
    return r->generation < known->generation + RING_PLAN_JUMP_MAX &&
           r->epoch < known->epoch + RING_PLAN_JUMP_MAX;
}

static inline bool
ring_plan_is_same_series(const struct vote_ring *a, const struct vote_ring *b)
{
    return a->cluster == b->cluster && a->generation == b->generation && a->founded == b->founded;
}

/*
 * Returns > 0 if a replaces b, 0 if they are the same. The ring with the higher rank stays, else
 * that of the older cluster, else the later generation, the older series and the later epoch.
 */
int ring_plan_order(const struct vote_ring *a, const struct vote_ring *b);
