/*
 * last_stop.h - judges a returning node's unverified records by the way in which it has stopped.
 *
 * A node that stops in order has had every write at level all until then. Older removals therefore
 * cast no doubt on those records.
 *
 * It also hands its keys to the other owners, its successors. These have all its records above
 * level one, and may replace or delete them. If they lose their files, no node knows of those
 * writes any more. A successor that has restarted or gone cannot prove that it has lost nothing.
 * So such a record counts only if its primary confirms it, and is not offered.
 *
 * Without a successor or a complete handover, this node may have the only copy. But any node that
 * served on may have written the key at level all, as an owner or as the fallback. So the same
 * applies to those records once one of these nodes has lost its files, or is gone.
 *
 * A stop says nothing about a record that has arrived since. A returning node acknowledges writes
 * before it serves, and may have their only copies. So only the restored versions are judged.
 *
 * All calls: a worker's thread, with a view. Tested in t/unit/node/replication/resync/handoff.c.
 */
#pragma once
#include "base/slice.h"
#include "types/cluster.h"

#include <stdbool.h>
#include <stdint.h>

struct store_record;
struct worker;

/* Returns the version up to which this node has had all writes of the key. */
uint64_t last_stop_as_of(const struct worker *w, struct slice key);
/* True for a restored value if a later write of its key may be lost, and none of the key's
 * successors has run ever since. */
bool last_stop_outdates(const struct worker *w, const struct store_record *r);
/* True if that node was a serving owner of the key at the end of this node's last run. */
bool last_stop_has_owner(const struct worker *w, node_id id, struct slice key, uint64_t hash);
