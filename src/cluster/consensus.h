/*
 * consensus.h - decides one ring for each epoch, and holds this node's lease on it.
 *
 * Up to five voters decide the next ring in one round of Paxos (Lamport, "Paxos Made Simple",
 * 2001). There is no leader and no log. Any node may request changes. A request names the entries
 * that it is based on, and is dropped if they have changed meanwhile. A node that has missed an
 * epoch fetches the whole ring. Nothing is sent while nothing changes.
 *
 * A key at level quorum needs a single primary that has every acknowledged write. While such keys
 * exist, every node renews a lease (lease.h, voter.h; Gray and Cheriton, "Leases", 1989). A node
 * may serve a quorum key if all of these hold:
 *
 * - It has a lease.
 * - The key has had the same serving owners since the node was last agreed: most voters had seen
 *   all leases on earlier rings end or move on. In the ring that directly follows, it is enough
 *   that the key's former primary is this node or has stopped serving it. The caller tracks that.
 * - The node is verified: it has served in every epoch since the nodes that serve or join last
 *   reported that they had no records left to compare.
 *
 * While leases are in use, a node with a disk saves each vote before it sends it, unless the disk
 * is slow (consensus_save.c). It goes on with its votes after a restart. If most voters end without
 * saved votes, a node of the majority founds a new series of epochs. With leases it waits until too
 * few nodes are absent to serve a key, except after an outage. Without them it does so as soon as
 * most voters are dead. The guarantees hold within a series, and across series if its nodes know of
 * each other.
 *
 * Uses no clock, socket or random device. One owner thread. t/model/leases.c runs it under faults.
 */
#pragma once
#include "base/err.h"
#include "cluster/ring_plan.h"

/* How long votes wait for one save. Two such waits end before a rival proposer begins. */
#define CONSENSUS_SAVE_WAIT (150 * USEC_PER_MSEC)

struct consensus;

/* The callbacks must not call this module. */
struct consensus_config {
    struct vote_voter self;
    /* Sends a datagram to another member. */
    void (*send)(void *arg, node_id to, const struct vote_message *m);
    /* That member has a later ring, which the caller passes to consensus_learn(). */
    void (*fetch)(void *arg, node_id from);
    void *arg;
};

/* Returns NULL if out of memory. Free with consensus_free(). */
struct consensus *consensus_new(const struct consensus_config *config, usec_t now);
void consensus_free(struct consensus *c);

/* Sets the members, this node among them, and the digest of the entries that this node is about to
 * use. Fails only with ERR_NOMEM; the caller must not use the entries then. */
MUST_CHECK err_t consensus_set_members(struct consensus *c, struct plan_members all,
                                       uint64_t digest);
/* Starts a series of epochs with a copy of these entries. It replaces the ring `after`, which is
 * not earlier than this node's. Returns false if out of memory. */
bool consensus_found(struct consensus *c, const struct vote_ring *after,
                     const struct ring_entries *entries, usec_t now);
/* True if this process has founded the cluster with that vote_ring.cluster. */
bool consensus_is_founder(const struct consensus *c, uint64_t cluster);

#define CONSENSUS_FOUNDER_BITS 20 /* of vote_ring.cluster name the founder; the rest is a time */

/* Returns the time at which that cluster was founded, by its founder's clock. */
static inline usec_t
consensus_founded_at(uint64_t cluster)
{
    return (usec_t)(cluster >> CONSENSUS_FOUNDER_BITS) * USEC_PER_MSEC;
}

/* Takes a copy of another node's ring if it is later, and the entries have its digest. */
void consensus_learn(struct consensus *c, const struct vote_ring *r,
                     const struct ring_entries *entries, usec_t now);
/* Makes this cluster's ring replace r, the higher ring of another cluster, if this node is a voter.
 * Returns false if the voters cannot decide that. */
bool consensus_outrank(struct consensus *c, const struct vote_ring *r);
/* Reports that this node may lack acknowledged writes. */
void consensus_doubt(struct consensus *c);
/* Reports that this node, which begins to serve, has received all writes of the ring before. It is
 * then verified if that ring was settled. */
void consensus_vouch(struct consensus *c);
/* Ends the lease and the open questions, since the clock may have stood still. */
void consensus_drop_lease(struct consensus *c);
/* Handles a message. Call consensus_step() afterwards. */
void consensus_receive(struct consensus *c, struct vote_voter from, const struct vote_message *m,
                       usec_t now);
/* Returns a VOTE_NEWS, with which a node of the epoch before can follow. It borrows from c. */
struct vote_message consensus_news(const struct consensus *c);

/* Returns the votes to save for consensus_status.save, with the status's entries and voter_run.
 * They borrow from c. Without a ring, they only replace the saved ones. */
struct vote_message consensus_votes(const struct consensus *c);
/* Go on with the saved votes and their ring, or have them overwritten. Only while this node has no
 * ring. Takes ownership of the entries. */
void consensus_resume(struct consensus *c, uint64_t voter_run, const struct vote_message *votes,
                      struct ring_entries *entries, usec_t now);
void consensus_erase_votes(struct consensus *c, usec_t now);

/* The state of the node, for consensus_step(). */
struct consensus_report {
    const struct ring_changes *request; /* to the agreed entries; NULL: none */
    const struct ring_entries *founds;  /* for a new series; NULL: it reaches no majority */
    bool                       is_restored; /* it has offered its saved ring after an outage */
    bool                       uses_leases;
    bool                       saves;      /* its votes */
    uint64_t                   saved;      /* the last consensus_status.save that is on the disk */
    bool                       withholds;  /* as a voter it grants no lease */
    uint64_t                   applied;    /* digest of the entries that all its threads use */
    bool                       is_settled; /* it has no records left to compare */
    bool                       is_waiting; /* some of its keys wait until it is agreed */
};
/* Sends what is due. Returns the time of the next step, or INT64_MAX. */
usec_t consensus_step(struct consensus *c, const struct consensus_report *report, usec_t now);

struct consensus_status {
    struct vote_ring           ring;
    const struct ring_entries *entries;      /* of that ring */
    uint64_t                   voter_run;    /* under which this node votes */
    uint64_t                   save;         /* rises when consensus_votes() has to be saved */
    uint64_t                   unsaved;      /* votes that it has sent before they were saved */
    bool                       has_majority; /* enough voters are alive */
    bool                       has_lost_votes;
    bool                       is_founding;  /* this node or another is about to found a series */
    usec_t                     lease_until;
    bool                       is_agreed;    /* it uses the entries, and no lease holder uses
                                                earlier ones */
    uint64_t                   follows;      /* digest of the entries before, if no lease holder
                                                uses even earlier ones; else 0 */
    bool                       is_verified;
    bool                       is_settled;   /* since it is agreed, all comparisons have ended */
    uint64_t                   doubts;       /* times that it has ceased to be verified */
};
/* Valid as long as c; the entries until the next call that changes c. */
const struct consensus_status *consensus_status(const struct consensus *c);
