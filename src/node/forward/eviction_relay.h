/*
 * eviction_relay.h - brings the nodes' evictions to the clients that watch them at a gateway.
 *
 * A gateway's worker with such a client polls all nodes by pings. A node keeps a watcher for that
 * connection until a ping no longer asks. So a frozen gateway costs one watcher's buffer.
 *
 * All calls: the worker's thread. Tested in t/cluster/watch_cluster.py and t/fuzz/gateway.c.
 */
#pragma once
#include "node/forward/gateway_server.h"
#include "node/peer/peers.h"
#include "node/stats/watch.h"

#define EVICTION_RELAY_LINE 1024u /* bytes of a line at most */

/* A node: starts or ends s->evictions, and writes a frame with its lines, or with the reason why
 * there are none. A tenant's gateway gets only the lines that the tenant may see. */
void eviction_relay_serve(const struct client *d, struct gateway_server *s, bool is_wanted);

/* A gateway: sends the pings that are due. */
void eviction_relay_step(struct peers *p, usec_t now);
/* Handles a PEER_EVENTS. Returns false unless this is a gateway. */
bool eviction_relay_on_events(struct link *l, const struct peer_frame *f, struct slice body,
                              usec_t now);
/* Takes a line off *rest, and copies it with its line end. Returns its length; 0 at the end of the
 * input, or if the line is too long or not printable. */
size_t eviction_relay_take_line(struct slice *rest, bool hides_key, char out[EVICTION_RELAY_LINE]);
