/*
 * repair.h - removes the older values of a primary that has missed writes of this node.
 *
 * A replica can become the primary before it learns of missed updates, or while this node is cut
 * off. A node that was down can start before the others. It never compares its own keys, and
 * handoff.h brings only the writes that still exist. So a resync (resync.h) begins with a repair if
 * missed_writes.h names the primary, or if this node returns and finds it a stranger (view.h).
 *
 * This node first sends its notes on removed records (removal_sync.h). Then the primary lists its
 * keys and versions. This node offers each record that it has in a newer version. It offers a
 * tombstone if it lacks the key and may have removed a newer version, unless the level is quorum.
 *
 * The repair comes first, because later pages bring the older values and evict the newer ones.
 *
 * All calls: the worker's thread.
 */
#pragma once
#include "base/slice.h"
#include "proto/peer.h"

struct link;

/* Returns the highest version that the link's node has to list; 0 if it needs no repair. */
uint64_t repair_until(const struct link *l);
/* True if that list needs only the keys that this node owns. */
bool repair_is_of_owned_keys(const struct link *l);
/* Sends the offers for one frame of that list. Returns false if it is malformed. */
bool repair_on_records(struct link *l, const struct peer_frame *f, struct slice body);
