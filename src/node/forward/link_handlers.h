/*
 * link_handlers.h - routes the frames and events of links to forwarding and replication.
 */
#pragma once
#include "node/peer/peers.h"

extern const struct link_ops link_handlers;
