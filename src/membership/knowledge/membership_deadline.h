/*
 * membership_deadline.h - times a stop.
 *
 * One deadline ends the stop in any stage. Transfers end a little earlier, so that the node can
 * still give up its keys in an orderly way. With the default drain_timeout, progress moves both.
 */
#pragma once
#include "membership/shared/membership_outbox.h"

struct membership_deadline {
    usec_t at;       /* of the whole stop; 0: there is none */
    usec_t until;    /* timeout of the stage */
    unsigned noted;  /* enum membership_unfinished, as bits: have timed out in the stage */
    usec_t moved_at; /* the last progress that has moved the timeouts */
    usec_t acked_at; /* when membership_progress.unacked last changed */
};

/* Sets the timeout of the stage. */
void membership_deadline_limit(struct membership *c, usec_t until);
/* Gives the transfers drain_timeout from now, as far as the deadline of the stop allows. */
void membership_deadline_allow_transfer(struct membership *c, usec_t now);
void membership_deadline_begin(struct membership *c, usec_t now);
/* Call before c->work is replaced by the report. */
void membership_deadline_on_progress(struct membership *c, const struct membership_progress *work,
                                     usec_t now);
/* Notes that a transfer has timed out. Returns false if it has done so before in this stage. */
bool membership_deadline_miss(struct membership *c, enum membership_unfinished what);
