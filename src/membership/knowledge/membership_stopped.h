/*
 * membership_stopped.h - decides whether stopped nodes with data directories keep their places.
 *
 * No node can tell a scale-down from the first stops of a shutdown. If the ring shrank with each,
 * the last nodes would evict what the disks have kept. So it gives up several stopped nodes only if
 * the others have room for their keys. Without room, a single one is replaced late.
 */
#pragma once
#include "membership/shared/membership_outbox.h"

/* True if that node, which may be this one, stops or has stopped and must keep its place.
 * has_orphans: some keys may be only on nodes that do not serve. */
bool membership_stopped_stays(const struct membership *c, node_id id, bool has_orphans);
/* Returns the cluster_restart_bits() of this node's temporary stop; not 0 with a data directory. */
uint64_t membership_stopped_restart_bits(const struct membership *c);
