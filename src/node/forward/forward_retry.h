/*
 * forward_retry.h - retries forwarded commands after a broken link or a ring change.
 *
 * A command is retried at the key's current primary and fails at its deadline. It keeps its id, so
 * it is not executed twice (request_dedup.h). Commands on one key were sent on one link and are
 * retried in that order.
 *
 * All calls: the worker's thread.
 */
#pragma once
#include "node/peer/link.h"

struct client;
struct peers;

/* Returns the wait after a NOT_OWNER that follows so many others: none, 1 ms four times,
 * which covers a ring barrier, then doubling from 2 to 128 ms. */
static inline usec_t
forward_retry_backoff(unsigned refusals)
{
    unsigned doublings = refusals < 4 ? 0 : refusals - 4;

    return refusals == 0 ? 0 : USEC_PER_MSEC << (doublings < 7 ? doublings : 7);
}

/* Queues the chunked value of l->open_frame, and finishes the frame. Its request takes the private
 * item, and keeps it for a retry. */
void forward_retry_add_value(struct link *l, struct item *item);
/* Schedules a retry, no earlier than at, of a request that is on no link. */
void forward_retry_start(struct request *r, usec_t at);
/* Schedules retries of all requests in flight on the link. */
void forward_retry_link(struct link *l, usec_t now);
/* The client has closed. In a pause of the network, gives up its held commands that take locks:
 * nothing would release those. Resets their connections, so that TCP does not deliver them. */
void forward_retry_abandon(struct client *client);
/* Sends the retries that are possible now, and fails those past their deadline. */
void forward_retry_step(struct peers *p, usec_t now);
/* Frees all pending retries. No client may be waiting for them. */
void forward_retry_drop(struct peers *p);
