/*
 * quorum_status.h - summarizes for operators what a view means for the keys at level quorum.
 *
 * Statistics and metrics both use it, so they agree. Any thread.
 */
#pragma once
#include "cluster/view.h"

enum quorum_status_keys {
    QUORUM_STATUS_UNUSED,  /* no member has such keys */
    QUORUM_STATUS_MIXED,   /* the cluster uses facts, which have no leases */
    QUORUM_STATUS_SERVED,
    QUORUM_STATUS_WAITING, /* some or all wait for a lease, or for other nodes */
    QUORUM_STATUS_REFUSED, /* some or all */
};

/* All but keys and ring are zero while leases are not in force. */
struct quorum_status {
    enum quorum_status_keys keys;
    struct vote_ring        ring;
    bool                    has_lease;  /* a lapse shows once commands have stopped waiting */
    bool                    is_pending; /* the node lacks a lease, or its ring is not agreed */
    unsigned                orphaned;   /* groups of keys, of CLUSTER_PARTITIONS */
};

struct quorum_status quorum_status_of(const struct view *v);
bool quorum_status_is_voter(const struct view *v, node_id id);
/* True if three members vote, each in another zone. Further members may then have no vote. */
bool quorum_status_has_voter_per_zone(const struct view *v);
/* Returns a zone without which the live voters are no majority; "" stands for the nodes without a
 * zone. Returns NULL if there is none, or if the ring has only one zone. Valid as long as v. */
const char *quorum_status_critical_zone(const struct view *v);

/* True if leases are in force, and the voters do not answer. */
static inline bool
quorum_status_lacks_majority(const struct view *v)
{
    return v->quorum.has_leases && v->quorum.lacks_lease;
}
