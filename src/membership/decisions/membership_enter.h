/*
 * membership_enter.h - carries out what cluster/start_plan.h decides about this node's start.
 *
 * Tested in t/unit/membership/membership_restore.c, membership_stopped.c and membership_memfile.c.
 */
#pragma once
#include "cluster/start_plan.h"
#include "membership/shared/membership_state.h"

struct membership_rings;

struct membership_enter {
    usec_t ask_at; /* earliest time to request a running node's ring */
    enum { ENTER_UNKNOWN, ENTER_EMPTY, ENTER_FILLED } quorum; /* see empty_follow() */
    uint64_t cluster;                                         /* to which that applies */
    unsigned noted; /* kinds of events that it has reported, as bits */
};

/* Takes the next steps of the start. Returns START_RESUME, START_RESYNC or START_FOUND if the
 * caller is to change this node's entry accordingly, and else START_WAIT. */
enum start_action membership_enter_step(struct membership *c, usec_t now);
/* Call before this node follows an agreed ring. It may take up its saved ring instead. */
void membership_enter_on_ring(struct membership *c, const struct membership_rings *heard,
                              usec_t now);
