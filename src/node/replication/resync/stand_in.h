/*
 * stand_in.h - remembers which keys of an absent node may have been written during its absence.
 *
 * A full node has a removal note for most keys of which it is a replica, because it has evicted its
 * copies. In a filter (store/replica/removals.h) such a note casts doubt on the very version that
 * was evicted, so the returning primary would lose keys that no client has written.
 *
 * A stand-in (membership/repair/membership_stand_in.h) knows better. Every newer record of such a
 * key has come through this node: as a command, or as the offer of a third node. It notes those
 * keys in a filter (key_filter.h). Doubts about all other keys are false. A third node that brings
 * removals ends that knowledge, because they may stand for writes that this node has never seen.
 * Another stand-in of the same node has no such writes, unless its own replication has failed.
 *
 * All calls: a worker's thread, with a view. Tested in t/unit/node/replication/resync/stand_in.c.
 */
#pragma once
#include "base/slice.h"
#include "types/cluster.h"

struct worker;

/* Notes a write of the key, if its first owner is the absent node. */
void stand_in_note_write(struct worker *w, struct slice key, uint64_t hash);
/* Returns the sender to name when this node brings its removals to the node at that index. */
uint32_t stand_in_origin(const struct worker *w, uint16_t receiver);
/* Reports that a node brings its removals. sender: the low half of an id; 0: unknown. */
void stand_in_note_removals(struct worker *w, uint32_t sender);
/* True if no other node has written the key since `sender` stopped serving, and `sender` had its
 * newest record then. ring: view->complete_ring of `sender`. */
bool stand_in_saw_no_write(const struct worker *w, node_id sender, uint32_t ring, struct slice key,
                           uint64_t hash);
