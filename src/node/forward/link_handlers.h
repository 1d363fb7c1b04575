/*
 * link_handlers.h - routes the frames and events of links to forwarding and replication.
 *
 * Tested in t/unit/node/forward/forward.c and t/unit/node/replication/replicate.c.
 */
#pragma once
#include "node/peer/peers.h"

extern const struct link_ops link_handlers, link_handlers_of_gateway, link_handlers_with_prefix;
