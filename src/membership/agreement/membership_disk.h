/*
 * membership_disk.h - passes this node's votes to the driver for saving, and resumes them.
 *
 * The saved votes are a gossip state. Its nonce is the run under which the node votes. It has the
 * entries of an agreed ring, a VOTE_PROMISE that names that ring, and the accepted changes. A state
 * without them means that there are no votes.
 *
 * The votes are resumed only when the node learns of a ring of their cluster. Until then it has to
 * appear without one, as cluster/start_plan.h expects.
 */
#pragma once
#include "membership/knowledge/membership_rings.h"

struct membership_disk {
    struct membership_rings votes; /* of its last run */
    bool may_resume;               /* they are valid, and not in use yet */
    uint64_t given;                /* consensus_status.save, to the driver */
    uint64_t unsaved;              /* consensus_status.unsaved, when last checked */
    usec_t note_next;
};

/* Go on with the saved votes if they are of the cluster of that ring, or give them up. Call one
 * before this node gets its first ring. */
void membership_disk_resume(struct membership *c, const struct vote_ring *heard, usec_t now);
void membership_disk_discard(struct membership *c, usec_t now);
/* Encodes the votes if they have to be saved. Call after membership_votes_step(). */
void membership_disk_step(struct membership *c, usec_t now);
