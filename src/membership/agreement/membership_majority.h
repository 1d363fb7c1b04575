/*
 * membership_majority.h - finds out whether this node reaches a majority of the ring.
 *
 * Only a majority changes ring entries, so the two sides of a partition cannot depose each other.
 * The voters are the nodes that own keys, dead ones included. Of two equal halves, the one with the
 * lowest id counts as the majority. Without keys at level quorum, a half also does if all other
 * voters have announced their stops. Of two nodes, each is a majority. With quorum keys, that holds
 * only if no former voter is away, and only the up to five voters of cluster/consensus.h count. A
 * witness counts while it is one of those.
 *
 * The nodes behind a partition are suspected one after the other, so "not suspected yet" proves
 * nothing. After each suspicion this node pings the voters and counts only those that answer.
 *
 * A minority skips dead nodes in its own views, so that replicas serve their keys. It gossips no
 * ring entry about that.
 */
#pragma once
#include "membership/shared/membership_outbox.h"

enum majority_state { MAJORITY_YES, MAJORITY_POLLING, MAJORITY_NO };

struct membership_majority {
    enum majority_state state;
    bool is_noted;   /* a minority, in the log and the metric */
    bool has_leases; /* see membership_majority_allows_leases() */
    usec_t poll_since, polled_at, poll_next;
    struct array heard; /* node_id: since the last suspicion */
    usec_t skips_until; /* its views skip dead nodes, and it deposes none */
    uint64_t skipped;   /* digest of those nodes */
};

/* True once this node has reached most nodes, or has had a lease, while there are quorum keys. */
bool membership_majority_allows_leases(struct membership *c, usec_t now);
/* True if the voters that keep running are a majority without this node. */
bool membership_majority_remains(const struct membership *c);
/* A member is suspected or gone: finds out anew whether this node reaches a majority. */
void membership_majority_poll(struct membership *c, usec_t now);
/* A packet came from that member. */
void membership_majority_received(struct membership *c, node_id from, usec_t now);
void membership_majority_step(struct membership *c, usec_t now);
/* True if this node may change the ring entries of others. */
bool membership_majority_decides(const struct membership *c, usec_t now);
/* Returns a copy of the ring entries in which skipped nodes do not serve; NULL if out of memory.
 * Free with ring_entries_free(). */
struct ring_entries *membership_majority_entries(struct membership *c, usec_t now);
