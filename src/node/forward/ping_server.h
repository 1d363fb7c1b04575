/*
 * ping_server.h - answers the ping of a node or gateway with the reports that it asks for.
 *
 * The worker's thread. Tested in t/unit/node/forward/gateway_server.c.
 */
#pragma once
#include "node/forward/gateway_server.h"

/* The connection must have room for a reply. Returns false if the ping is malformed. */
bool ping_server_answer(struct client *d, struct gateway_server *gateway,
                        const struct peer_frame *f, struct slice body);
