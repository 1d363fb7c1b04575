/*
 * membership_members.h - runs SWIM (cluster/swim.h), and announces this node through it.
 *
 * Each change of a member is logged here, and waits in the outbox for the parts that act on it.
 */
#pragma once
#include "membership/shared/membership_outbox.h"

struct membership_members {
    usec_t wake_at; /* of swim's timers */
    bool is_isolated;
    usec_t udp_next;                   /* the next count of the members without UDP */
    usec_t accused_next, refused_next; /* the next such events */
};

/* Requests a push/pull with a member that has another ring, at a limited rate. */
void membership_fetch(struct membership *c, node_id id, usec_t now);
/* Runs one swim step and copies its output, which the next step would overwrite. */
void membership_swim_step(struct membership *c, const struct swim_event *ev, usec_t now);
/* Gossips c->self. */
void membership_announce(struct membership *c, usec_t now);
/* Gossips c->self with the current ring digest. */
void membership_announce_ring(struct membership *c, usec_t now);
/* Announces CLUSTER_CAUGHT_UP for the current ring, until the next membership_announce_ring(). */
void membership_announce_caught_up(struct membership *c, usec_t now);
/* Reports that this node has begun or ceased to seem isolated, and the members without UDP. */
void membership_members_step(struct membership *c);
