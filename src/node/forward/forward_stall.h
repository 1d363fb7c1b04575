/*
 * forward_stall.h - keeps the timeouts of one multiget or pipeline from adding up.
 *
 * A client's commands are forwarded in rounds, to limit the memory for replies (client_has_room()).
 * Each round could wait a whole peer_timeout. Circuit breakers need three timeouts, and stay closed
 * on an isolated node. So the input that has waited behind a timeout skips some peers:
 * - after one timeout, silent peers that have failed a request or have no connection
 * - after two, all peers that were silent during both
 *
 * All calls: the worker's thread. Tested in t/unit/node/forward/forward.c.
 */
#pragma once
#include "node/core/client.h"
#include "node/peer/link.h"

/* Call when a request fails. Counts a timeout if its client has input that waits. */
static inline void
forward_stall_note(const struct request *r)
{
    struct client *d = r->waiter;

    if (d && d->wait != CLIENT_READY && r->deadline <= d->worker->now && d->timeouts < 2) {
        d->timeouts = r->timeouts > 0 ? 2 : 1;
    }
}

/* True if the client's next command for this link fails at once. Requires d->timeouts > 0. */
static inline bool
forward_stall_skips(const struct client *d, const struct link *l)
{
    const struct worker *w = d->worker;
    usec_t timeout = SETTINGS_LIVE(w->node->settings->cluster.peer_timeout);
    usec_t silence = w->now - l->heard;

    return (silence >= timeout && (l->state != LINK_UP || l->breaker.soft > 0)) ||
           (silence >= 2 * timeout && d->timeouts == 2);
}

/* Forgets the timeouts once the client's input is used up. */
static inline void
forward_stall_end_turn(struct client *d)
{
    if (d->wait == CLIENT_READY && !d->work) {
        d->timeouts = 0;
    }
}
