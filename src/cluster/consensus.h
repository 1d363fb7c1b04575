/*
 * consensus.h - agrees on one ring for each epoch, and holds this node's lease on it.
 *
 * Gossip merges ring entries one by one, so nodes can use different rings. That is enough for the
 * write levels one and all. A key at level quorum needs a single primary that has every
 * acknowledged write. Up to five voters therefore decide which set of entries counts, named by its
 * digest, in one round of Paxos for each epoch (Lamport, "Paxos Made Simple", 2001). There is no
 * leader and no log. A node may serve a quorum key if all of these hold:
 *
 * - It has a lease (lease.h, voter.h; Gray and Cheriton, "Leases", 1989).
 * - The key has had the same serving owners in the agreed entries and in all that the node has
 *   used since. The caller tracks that.
 * - The node is verified: it has served in every epoch since the nodes that serve or join last
 *   reported that they had no records left to compare.
 *
 * If most voters end, their votes are lost. A node of the majority then founds a new series of
 * epochs. The guarantees hold within a series, and across series if its nodes know of each other.
 *
 * Uses no clock, socket or random device. One owner thread. t/model/leases.c runs it under faults.
 */
#pragma once
#include "base/err.h"
#include "cluster/ring_plan.h"

struct consensus;

struct consensus_config {
    struct vote_voter self;
    /* Sends a datagram to another member. Must not call this module. */
    void (*send)(void *arg, node_id to, const struct vote_message *m);
    void *arg;
};

/* Returns NULL if out of memory. Free with consensus_free(). */
struct consensus *consensus_new(const struct consensus_config *config, usec_t now);
void consensus_free(struct consensus *c);

/* Sets the members, this node among them, and the digest of the entries that this node is about to
 * use. Fails only with ERR_NOMEM; the caller must not use the entries then. */
MUST_CHECK err_t consensus_set_members(struct consensus *c, struct plan_members all,
                                       uint64_t digest);
/* Reports that this node may lack acknowledged writes. */
void consensus_doubt(struct consensus *c);
/* Ends the lease and the open questions, since the clock may have stood still. */
void consensus_drop_lease(struct consensus *c);
/* Handles a message. Call consensus_step() afterwards. */
void consensus_receive(struct consensus *c, struct vote_voter from, const struct vote_message *m,
                       usec_t now);

/* The state of the node, for consensus_step(). */
struct consensus_report {
    bool is_applied; /* all threads use the entries */
    bool is_settled; /* it has no records left to compare */
    bool may_found;  /* it reaches most nodes of the ring */
};
/* Sends what is due. Returns the time of the next step. */
usec_t consensus_step(struct consensus *c, const struct consensus_report *report, usec_t now);

struct consensus_status {
    struct vote_ring ring;
    usec_t           lease_until;
    bool             is_agreed;   /* the node has used the agreed entries, and no others, since it
                                     learned of this epoch */
    bool             is_verified;
    bool             is_settled;  /* since it is agreed, all comparisons have ended */
    uint64_t         doubts;      /* times that it has ceased to be verified */
    bool             has_lost_votes;
};
/* Valid as long as c. */
const struct consensus_status *consensus_status(const struct consensus *c);
