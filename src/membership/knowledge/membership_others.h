/*
 * membership_others.h - answers questions about the other nodes, by the ring and the latest gossip.
 */
#pragma once
#include "membership/shared/membership_outbox.h"

struct membership_others {
    struct array absent; /* the nodes of the ring that are unknown to gossip */
};

/* True if another live node serves keys, so that this one can resync from it. */
bool membership_others_serve(const struct membership *c);
/* True if another live node is draining, and still serves. */
bool membership_others_drain(const struct membership *c);
/* True if another live node is joining, and has a majority to take its keys over. Until it has, a
 * ring without a draining node would give some of them to nodes that have not copied them. */
bool membership_others_join(const struct membership *c);
/* True if another primary compares its replicas, or copies further ones. */
bool membership_others_compare(const struct membership *c);
/* True if another primary has yet to offer its restored records above level one. */
bool membership_others_hide(const struct membership *c);
/* True if a live node announces that bit of CLUSTER_LEADS. */
bool membership_others_lead(const struct membership *c, uint32_t bit);
/* True if a process has ended, and the ring still has the entry by which it has served. */
bool membership_others_may_resume(const struct membership *c);
/* True if all other live nodes of the next ring have finished their resync for it, and no failover
 * is due. */
bool membership_others_ready(const struct membership *c);
/* Returns a live node that owns keys and asks for pools, or NULL. */
const struct member_info *membership_others_with_pools(const struct membership *c);
/* True if this node has the lowest id of all live nodes. */
bool membership_self_is_lowest(const struct membership *c);
/* Returns how many other nodes join at the same time; 0 unless this node's entry is JOINING. */
unsigned membership_others_joining(const struct membership *c);
/* True if the member has announced a temporary stop. */
bool membership_member_stops(const struct membership *c, const struct swim_member *m);
/* Counts the other live nodes that own keys (*ret_all), and returns how many of them stop. */
unsigned membership_others_stopping(const struct membership *c, unsigned *ret_all);
/* Forgets the unknown nodes that no call has asked about since the last sweep. */
void membership_others_sweep(struct membership *c);
/* Returns since when a node of the ring has been dead, left or unknown; else INT64_MAX. */
usec_t membership_gone_since(struct membership *c, node_id id, usec_t now);
/* The same, but only if failover is due. A node unknown to gossip gets a grace period. */
usec_t membership_dead_since(struct membership *c, const struct ring_entry *op, usec_t now);
