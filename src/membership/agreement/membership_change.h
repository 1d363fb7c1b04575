/*
 * membership_change.h - follows a change of this node's own ring entry, from its request until the
 * ring has it. Only then does the node's life go on.
 */
#pragma once
#include "membership/shared/membership_outbox.h"

/* Why this node changes its own ring entry. */
enum change_kind {
    CHANGE_NONE,
    CHANGE_RESYNC,    /* every record may be outdated or belong to another node */
    CHANGE_DEMOTE,    /* the same, for a slow node that still serves */
    CHANGE_CATCH_UP,  /* the resync is complete; one more barrier follows */
    CHANGE_TAKE_OVER, /* it serves after that barrier */
    CHANGE_SERVE,     /* it serves what it has */
    CHANGE_GIVE_UP,   /* it begins to drain, or hands its keys over for a stop */
    CHANGE_DRAINED,   /* it stops serving while other nodes still drain */
    CHANGE_RETIRE,    /* it does not count for the majority any more */
    CHANGE_REMOVE,
};

/* A change that is requested, and not in the ring yet. */
struct membership_change {
    enum change_kind kind;
    enum ring_state state;
    usec_t first_at, last_at; /* of its requests */
    usec_t defend_next;       /* it corrects its entry no earlier */
    usec_t told_from;         /* stamp of the entry that began the resync */
    bool has_drained;         /* its drain has ended while other nodes still drain */
};

/* Notes a request for an entry with that state. repeats: the last one may count as its start. */
void membership_change_begin(struct membership *c, enum change_kind kind, enum ring_state state,
                             bool repeats, usec_t now);
/* Enters the phase of a node that has to resync. The caller announces it. */
void membership_change_step_down(struct membership *c, usec_t now);
/* This node's entry has changed. settled: nothing else has, since the last barrier and view. */
void membership_change_on_entry(struct membership *c, bool settled, usec_t now);
