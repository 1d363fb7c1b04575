/*
 * forward_retry.h - commands that have lost their node: what was asked of a link that broke, of a
 * node that does not act any more, or that does not know yet that it does.
 *
 * They go to whoever acts for their keys now, as soon as one does, with the id that they had: who
 * has executed one already, or has heard of its effect, does not do so again (request_dedup.h).
 * When their time is over they are excused.  Order within a key is kept: they were sent on one
 * link, and leave in that order.
 *
 * All calls: the worker's thread.
 */
#pragma once
#include "node/peer/link.h"

struct peers;

/* A request that is on no link any more looks for a node; not before the given time. */
void forward_retry_start(struct request *r, usec_t at);
/* Everything that is in flight to a node that will not answer begins to. */
void forward_retry_link(struct link *l, usec_t now);
/* Sends what can be sent now, excuses what is too late. */
void forward_retry_step(struct peers *p, usec_t now);
/* Nobody waits for any of them: forgets them. */
void forward_retry_drop(struct peers *p);
