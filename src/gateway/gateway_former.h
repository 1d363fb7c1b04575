/*
 * gateway_former.h - remembers some members of a gateway's cluster, also for its next run.
 *
 * The seeds may all have been replaced. The rules are those of a node (membership_search.h): the
 * next run uses the list only if it has the same setting join, and an address proves nothing. The
 * node there has to be of the same cluster and installation. Or it has the gateway's own seeds, as
 * after a restart of all nodes without files, which gives the cluster a new identity.
 *
 * The saved form is a gossip state: GOSSIP_ORIGIN, and a GOSSIP_ALIVE for each member.
 *
 * Pure. Tested in t/unit/gateway/gateway.c, t/fuzz/gateway.c and t/cluster/remembered.py.
 */
#pragma once
#include "cluster/isolation.h"
#include "gateway/gateway_state.h"

struct settings;

struct gateway_former {
    const struct settings *settings;
    uint64_t first_join;   /* hash of the setting join at the start */
    uint64_t cluster;      /* vote_ring.cluster; 0: unknown */
    uint64_t installation; /* as in struct gateway_state */
    struct addr addr[ISOLATION_PEERS];
    unsigned count;
};

/* Stores the pointer; it must outlive f. */
void gateway_former_init(struct gateway_former *f, const struct settings *s);
/* Replaces the members by those of a state and its view. */
void gateway_former_update(struct gateway_former *f, const struct gateway_state *s,
                           const struct view *v);
/* True if a state from that address counts like a seed's. seeds: the gateway's own digest. */
bool gateway_former_admits(const struct gateway_former *f, const struct gateway_state *s,
                           const struct addr *from, uint32_t seeds);

/* Returns false if out of memory. */
MUST_CHECK bool gateway_former_write(const struct gateway_former *f, struct buf *out);
/* Takes what an earlier run has written. Ignores malformed bytes. */
void gateway_former_read(struct gateway_former *f, struct slice saved);
