/*
 * membership_identity.h - tells the nodes of this cluster from strangers.
 *
 * An address proves nothing, because it may have gone to a node of another cluster. Neither does an
 * id, which follows from the address or from a name. Three things do:
 *
 * - The identity in the header of each packet. It follows from vote_ring.cluster, which outlasts
 *   partitions and restarts from a data directory.
 * - A run, which is an id with its nonce, that both nodes know. This keeps a cluster together while
 *   it has no identity yet, and while a merge changes that.
 * - An invitation in the full state of a caller. A seed gets one. Once a member has had an address,
 *   the invitation holds only for a process with the same seeds as that member. So a member may
 *   restart without its data, but a stranger cannot take its place. All first nodes have the same
 *   seeds, namely none. Such a process therefore must not belong to an earlier cluster.
 *
 * The called node judges a push/pull, and answers a stranger with a refusal instead of its state.
 * A data link or a probe counts only if the known run answers it; otherwise a push/pull decides.
 *
 * Releases 0.1.0 and 0.2.0 send no identity and admit every node. A cluster admits such nodes
 * freely only while it has one as a member.
 *
 * This guards against accidents. Only cluster keys keep an attacker out.
 */
#pragma once
#include "membership/shared/membership_outbox.h"

struct gossip_codec_header;

struct membership_identity {
    bool is_own_seed;     /* its seeds include its own address */
    usec_t stranger_next; /* the next event on a stranger */
};

enum membership_way {
    MEMBERSHIP_DATAGRAM,
    MEMBERSHIP_STATE,  /* push/pull in plaintext */
    MEMBERSHIP_SECRET, /* push/pull over an encrypted connection */
};

/* Where a packet comes from. */
struct membership_source {
    enum membership_way way;
    bool is_reply; /* to a push/pull of this node */
    const struct addr *addr;
    uint64_t key; /* id of the key that has decrypted a datagram; 0: none */
};

/* A parsed state. */
struct membership_caller {
    struct membership_source source;
    const struct gossip_codec_header *header;
    struct array message, info; /* struct gossip_message; their struct member_info */
    bool is_pending;            /* it was sent only a digest, so the full state may follow */
    bool is_awaited;            /* this node waits for the nodes of its saved ring */
};

/* Returns the identity for the header of a packet. */
uint32_t membership_identity(const struct membership *c);
/* Describes the resolved seeds in c->self. Returns true if that has changed. */
bool membership_identity_set_seeds(struct membership *c, const struct addr *addr, size_t count);
/* A call has reached this process itself, so it is a seed under another address. */
void membership_identity_on_own_seed(struct membership *c);
/* Return false for a stranger, and report it. */
bool membership_identity_admits_datagram(struct membership *c, const struct gossip_codec_header *h);
bool membership_identity_admits_state(struct membership *c, const struct membership_caller *caller,
                                      usec_t now);
/* Makes the GOSSIP_ORIGIN of a state. invited: the address called, or NULL for no invitation.
 * Returns false if it says nothing. */
bool membership_identity_origin(const struct membership *c, const struct addr *invited,
                                struct gossip_message *ret);
/* Returns the member that has ended if a later process has its address, or 0. Its lease is still
 * awaited: an address can also move between running machines. */
node_id membership_identity_displaced(const struct membership *c, const struct addr *addr,
                                      uint64_t nonce);
