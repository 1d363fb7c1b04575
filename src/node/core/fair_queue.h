/*
 * fair_queue.h - lets clients take turns at a full window (flow_window.h), and ends futile waits.
 *
 * A client that finds no room is blocked, so TCP slows it down. Tenants get equal bytes, by deficit
 * round robin (Shreedhar and Varghese, 1995), and the connections of a tenant take turns.
 * A tenant that has had less at the windows of all workers may overdraw them, until it has caught
 * up.
 *
 * The node cannot see how long a client will wait: a bulk loader wants no error, and a web server
 * no late reply. So commands wait, until several clients of a tenant have closed their connections
 * unanswered. A command of that tenant is then refused once its connection has been behind for a
 * quarter of their time. That ends with the overload, or after ten seconds without such a close.
 * A wait for one turn also has a limit, which the caller gives.
 *
 * Tenants also take turns at the worker itself, while several of them are active.
 *
 * All calls: the worker's thread. Tested in t/unit/node/forward/overload.c.
 */
#pragma once
#include "node/core/client.h"

#define FAIR_QUEUE_STALL_LASTS USEC_PER_SEC

/* True if the client may add so many bytes to the window now. Counts them against its turn. */
bool fair_queue_admit(struct client *client, const struct flow_window *f, uint32_t bytes);
/* True if the client has been behind for long, and this window is why. */
bool fair_queue_is_late(const struct client *client, const struct flow_window *f);
/* True if a command of the client is to be refused rather than wait. Counts it then. */
bool fair_queue_refuses(const struct client *client);
/* Blocks the running client until its turn. may_refuse: also until it is refused. Returns false if
 * out of memory. */
bool fair_queue_wait(struct client *client, struct flow_window *f, bool may_refuse);
/* Notes that the client is behind, for a wait outside these queues. */
void fair_queue_note_wait(struct client *client, bool may_refuse);

/* Ends the current turn, and wakes the next client that has room. Returns false if there is none.
 * The client must run before the next call. */
bool fair_queue_wake_next(struct worker *w);
/* Wakes the clients that are to be refused, also because they have waited so long for one turn. */
void fair_queue_expire(struct worker *w, usec_t limit);
/* Wakes all clients. Call it when their keys have other primaries, and before a window is freed. */
void fair_queue_wake_all(struct worker *w);

/* Call before a connection runs, if it has a tenant or last_tenant is set. Returns false if it is
 * now blocked. Otherwise call the second function afterwards, with the time that it took. */
bool fair_queue_share_begin(struct client *client);
void fair_queue_share_end(const struct client *client, nsec_t took);
/* Call at the end of each loop iteration in which w->fair.worker has some flight. */
void fair_queue_share_reset(struct worker *w);

/* Reports that a client that was behind has reset its connection, or ended its input. */
void fair_queue_note_close(const struct client *client, bool is_reset);
