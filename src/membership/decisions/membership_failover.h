/*
 * membership_failover.h - requests the failover, replacement and removal of dead nodes.
 */
#pragma once
#include "membership/shared/membership_outbox.h"

struct membership_failover {
    struct array given_up; /* node_id: by an operator, but still in the ring */
    uint64_t drafts_ended; /* membership_ring.drafts_ended, for that list */
    uint64_t series;       /* vote_ring.founded, likewise */
    usec_t resync_next, forget_next, forget_spread;
};

/* See membership_remove_dead(). */
err_t membership_failover_give_up(struct membership *c, node_id id, usec_t now);
/* Runs failover, removal of dead nodes and ring reconciliation, as due. */
void membership_failover_step(struct membership *c, usec_t now);
void membership_failover_init(struct membership *c, usec_t now);
