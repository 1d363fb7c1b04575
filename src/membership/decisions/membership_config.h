/*
 * membership_config.h - changes the settings of the cluster when its members agree on other values.
 *
 * cluster/agreement.h says what is due. Each step is a new placement entry. Any node requests it
 * once all members have announced that they are ready for it (CLUSTER_CAUGHT_UP):
 *
 * 1. The terms are adopted. Before that, every member holds a lease if keys are to get the level
 *    quorum. Afterwards each fetches the copies that the new levels require.
 * 2. Their placement and replicas become current. Before that, every member has copied its keys.
 *
 * A node that is about to give up its keys suspends the move, and step 1 resumes it.
 *
 * A member has asked for the new rules, so it finds them by their digest. Other nodes get them
 * with a state. Until then, or if the ring has none, a node keeps the rules that it has.
 */
#pragma once
#include "cluster/agreement.h"
#include "membership/shared/membership_outbox.h"

struct membership_config_state {
    struct cluster_config asked;    /* by this node's settings, */
    uint64_t changes;               /* ... as of this node_config.changes */
    usec_t asked_at;                /* the last of those; 0: none */
    struct cluster_config in_force; /* by the latest view, the saved ring or the settings */
    struct cluster_config heard;    /* in force on another node */
    struct agreement agreement;     /* of the latest view */
    bool needs_leases;              /* its target has keys at level quorum */
};

void membership_config_init(struct membership *c);
void membership_config_step(struct membership *c, usec_t now);
/* Takes the values that were in force at the end of the last run. */
void membership_config_restore(struct membership *c, const struct cluster_config *config);
/* Returns the placement entry of a cluster that this node starts, without a stamp. */
struct ring_entry membership_config_first(const struct membership *c);
/* True if the ring names rules that this node does not know. */
bool membership_config_lacks_rules(const struct membership *c);
/* Takes the GOSSIP_CONFIG of a state. */
void membership_config_heard(struct membership *c, const struct cluster_config *config);
/* Makes that of this node, which points to room. Returns false if there is none. */
bool membership_config_message(const struct membership *c, struct cluster_config *room,
                               struct gossip_message *ret);
/* Sets v->config. */
void membership_config_on_view(struct membership *c, struct view *v, usec_t now);
/* True if the member's state may bring them, or an announcement for which a change waits. */
bool membership_config_awaits(const struct membership *c, const struct member_info *m);
/* Tells the other nodes if this one has begun or ceased to use the level quorum. */
void membership_config_announce_quorum(struct membership *c, usec_t now);
