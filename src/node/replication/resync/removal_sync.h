/*
 * removal_sync.h - exchanges notes on removed records (store/replica/removals.h) between nodes.
 *
 * Notes travel in three ways:
 * - A resync (resync.h) ends with all notes of the primary. So they outlive that node.
 * - A repair (repair.h) begins with all notes of the returning node.
 * - A primary names the writes that a live replica lacks (invalidation.h).
 *
 * In each case, a key's primary deletes the value that a note proves to be outdated. It may have
 * lost the newer write in a crash, while a replica has had that write and removed it.
 *
 * Only nodes with CAN_REMOVALS take notes. A resync with another node uses FLOORS instead.
 *
 * All calls: the worker's thread. Tested in t/unit/node/replication/resync/repair.c.
 */
#pragma once
#include "base/slice.h"
#include "node/core/client.h"
#include "node/replication/replica_apply.h"
#include "proto/peer.h"

struct link;

/* Appends a frame of notes for RESYNC id to the worker's replies: PEER_BODY_MAX bytes at most.
 * to is the requester's index in the view. *cursor starts at 0. Returns true after the last notes.
 */
bool removal_sync_write(struct worker *w, uint16_t to, uint64_t id, uint64_t *cursor);
/* The same for a node without CAN_REMOVALS: all floors, in 64 KiB at most. */
void removal_sync_write_floors(struct worker *w, uint64_t id);
/* Handles REMOVALS or FLOORS in the reply to a RESYNC. Tombstones are merged through `in`, so the
 * worker must not be blocked. Returns false if the frame is malformed. */
bool removal_sync_learn(struct worker *w, struct replica_apply *in, const struct peer_frame *f,
                        struct slice body);
/* For a primary that has sent neither: it may have lost anything older than its tombstones. */
void removal_sync_assume_floors(struct worker *w);

/* Sends the next notes as a request with that id, and advances *cursor. Sets *ret_is_last. The
 * reply is an empty page of RECORDS, or LATER. Returns false if out of memory. */
bool removal_sync_push(struct link *l, uint64_t id, uint64_t *cursor, bool *ret_is_last);
/* Handles REMOVALS as a request. Tombstones are merged through `in`. */
void removal_sync_serve(struct client *d, struct replica_apply *in, const struct peer_frame *f,
                        struct slice body);
