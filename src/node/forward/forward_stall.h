/*
 * forward_stall.h - keeps the timeouts of one multiget or pipeline from adding up.
 *
 * A client's commands are forwarded in rounds, to limit the memory for replies (client_has_room()).
 * Each round could wait a whole peer_timeout. Circuit breakers need three timeouts, and stay closed
 * on an isolated node. So a timeout pings all idle peers. The input that has waited behind it skips
 * silent peers that have no connection, have failed a request, or do not answer that ping.
 *
 * All calls: the worker's thread. Tested in t/unit/node/forward/forward.c.
 */
#pragma once
#include "node/core/client.h"
#include "node/peer/link.h"
#include "node/peer/peers.h"

/* Call when a request fails. Notes a timeout if its client has input that waits. */
static inline void
forward_stall_note(const struct request *r)
{
    struct client *d = r->deferred.client;

    if (d && d->blocked != BLOCKED_NONE && d->blocked != BLOCKED_BUFFER &&
        r->deadline <= d->worker->now && !d->has_timed_out) {
        usec_t timeout = SETTINGS_LIVE(d->worker->node->settings->cluster.peer_timeout);

        d->has_timed_out = true;
        r->peers->ping_before = d->worker->now - timeout / 2;
        r->peers->due = d->worker->now;
    }
}

/* True if the client's next command for this link fails at once. Requires has_timed_out. */
static inline bool
forward_stall_skips(const struct client *d, const struct link *l)
{
    const struct worker *w = d->worker;
    usec_t timeout = SETTINGS_LIVE(w->node->settings->cluster.peer_timeout);
    bool owes_pong = l->pinged != 0 && w->now - l->pinged >= timeout / 2;

    return w->now - l->heard >= timeout &&
           (l->state != LINK_UP || l->breaker.soft > 0 || owes_pong);
}

/* Forgets the timeout once the client's input is used up. */
static inline void
forward_stall_end_turn(struct client *d)
{
    if (d->blocked == BLOCKED_NONE && !d->work) {
        d->has_timed_out = false;
    }
}
