/*
 * gateway_server.h - serves what only a gateway asks of a node: notes its report, sends the state.
 *
 * A connection that is behind gets only the latest state, once it has room again. So a frozen
 * gateway costs no memory beyond its unsent replies.
 *
 * The report of a gateway with a tenant's key may be false. So it counts only as far as it is about
 * that gateway and that tenant's keys.
 *
 * All calls: the worker's thread. Tested in t/unit/node/forward/gateway_server.c.
 */
#pragma once
#include "node/core/client.h"
#include "proto/peer_control.h"

/* Part of a peer's connection. Starts zeroed. */
struct gateway_server {
    struct client *watcher; /* the connection, while it is in the worker's list; else NULL */
    struct gateway_server *next, **at;
    struct gateway_row *row;   /* NULL unless it is the link of a gateway's first worker */
    struct watcher *evictions; /* eviction_relay.h; NULL unless the gateway asks for them */
    struct tenant *watching;   /* owned; a copy of the connection's tenant for that, or NULL */
    usec_t refusal_at;         /* when it may be told again that it gets none */
    bool owes_state;
};

/* Handles a PING with PEER_GATEWAY. Returns false if it is malformed. */
bool gateway_server_ping(struct client *d, struct gateway_server *s, const struct peer_ping *ping,
                         struct slice body);
/* Writes the state that the connection is owed, or pauses the connection until it has room. */
void gateway_server_send(struct client *d, struct gateway_server *s);
void gateway_server_fini(struct worker *w, struct gateway_server *s);

/* Wakes the connections that watch, if a new view has changed the state. */
void gateway_server_step(struct peers *p);
