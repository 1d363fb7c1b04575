/*
 * repair.h - removes the older values of nodes that have missed writes which this node has seen.
 *
 * A replica can become the primary before it learns of missed updates, or while this node is cut
 * off. A node that was down can start before the others, or hand its values to a stand-in. A
 * primary never compares its own keys, and handoff.h brings only the writes that still exist. So a
 * resync (resync.h) begins with a repair if missed_writes.h names the other node, or if this node
 * returns and finds that a member is behind (view.h).
 *
 * This node first sends its notes on removed records (removal_sync.h). Then the other node lists
 * its keys and versions, those of replicas too, since their primary may have evicted them. This
 * node offers the key's primary each record that it has in a newer version. It offers a tombstone
 * if it lacks the key and may have removed a newer version; at level quorum, only if it has had the
 * listed value (quorum.h).
 *
 * The repair comes first, because later pages bring the older values and evict the newer ones.
 * A node that is behind may still hand an older value over afterwards, when this node has evicted
 * its newer record. So the early walk of handoff.h precedes the notes: the primary gets to know of
 * each such write by one of the two.
 *
 * All calls: the worker's thread.
 */
#pragma once
#include "base/slice.h"
#include "proto/peer.h"

struct link;
struct record;
struct store_record;
struct worker;

/* Returns the highest version that the link's node has to list; 0 if it needs no repair. */
uint64_t repair_until(const struct link *l);
/* True if the repair has to begin with an early walk; true if that has to offer this record. */
bool repair_needs_records(const struct worker *w);
bool repair_needs_record(const struct worker *w, const struct store_record *r, uint64_t hash);
/* True if the list of a repair needs only the keys that this node owns. */
bool repair_is_of_owned_keys(const struct link *l);
/* For the listing node: true if the key has the level quorum, and this node has had its writes for
 * as long as the one that asks with `until`. That one's doubts must then not apply. */
bool repair_spares(const struct worker *w, struct slice key, uint64_t hash, uint64_t until);
/* True if a repair would delete this replicated value. This node must not store it meanwhile, since
 * a repair takes a value that this node has for current. Only for a view with lag. */
bool repair_declines(const struct worker *w, const struct record *r);
/* True if a page or a relay has a value, and this node has removed a newer one. The primary never
 * had that write, so this node offers it a tombstone. A primary of 0.1.0 takes no offers. Call
 * handoff_flush() at the end of the frame. */
bool repair_refute(struct worker *w, const struct store_record *r);
/* Sends the offers for one frame of that list. Returns false if it is malformed. */
bool repair_on_records(struct link *l, const struct peer_frame *f, struct slice body);
