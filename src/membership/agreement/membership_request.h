/*
 * membership_request.h - requests changes of ring entries: from the voters, or as facts.
 */
#pragma once
#include "membership/agreement/membership_change.h"

/* Requests a ring entry. The stamp is raised above that of the old entry. The caller repeats the
 * request in its later steps until the ring has changed. Without a proposer, this node is it. */
void membership_request_entry(struct membership *c, struct ring_entry op, usec_t now);
/* Removes a node from the ring. The stamp is raised above that of the old entry. */
void membership_request_removal(struct membership *c, node_id id, usec_t stamp, usec_t now);
/* Changes the ring state of an unresponsive node. Every node derives the identical entry. The stamp
 * rises only slightly, so that an entry that the node itself requests meanwhile wins. */
void membership_request_verdict(struct membership *c, const struct ring_entry *was,
                                enum ring_state state, usec_t now);
/* Requests a change of this node's entry. c->change->kind is set until the entry has changed. */
void membership_request_own(struct membership *c, enum change_kind change, enum ring_state state,
                            usec_t now);
/* True if the entry matches this node's host, port, weight and zone. */
bool membership_request_fits(const struct membership *c, const struct ring_entry *own);
/* Requests the placement entry of a cluster that this node starts. */
void membership_request_placement(struct membership *c, struct ring_entry op, usec_t now);
