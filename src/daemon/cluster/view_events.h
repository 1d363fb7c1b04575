/*
 * view_events.h - tells a gateway's watchers how members and ring change from view to view.
 *
 * A gateway takes no part in gossip, so it has no events of membership.
 * Tested in t/cluster/watch_cluster.py.
 */
#pragma once
#include "cluster/view.h"
#include "node/core/node.h"

/* Call before `next` is published, and wake the workers afterwards. The main thread. */
void view_events_tell(struct node *n, const struct view *next, usec_t now);
