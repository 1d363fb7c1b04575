/*
 * replicate.h - sends every change to the replicas and to the write-ahead log.
 *
 * The primary executes a command and replicates the resulting record. The records of one loop
 * iteration share a frame for each replica. An unacknowledged frame is resent on the next
 * connection; merging is idempotent. If a replica's queue overflows, the next frame reports missed
 * updates (PEER_GAP), and the replica resyncs (resync.h). A full replica gets only the version of
 * a cold key at level one (copy_role.h).
 *
 * A touch travels without its value. A replica at all or quorum that lacks the value says so, for
 * example because the touch has overtaken the write. The value follows, and the reply waits for it
 * too, unless it has to be read from flash.
 *
 * All calls: the worker's thread; replicate_change() with the key locked.
 */
#pragma once
#include "node/core/exec_ctx.h"
#include "node/core/refill.h"
#include "node/core/regions.h"
#include "store/store.h"
#include "store/store_replication.h"
#include "types/command.h"
#include "types/reply.h"

struct link;
struct peer_frame;
struct record;
struct request;

/* Logs and replicates the change, and unlocks the key. */
void replicate_change(struct exec_ctx *x, struct store_txn *t);
/* The same if only its expiry time has changed, or its marks. */
void replicate_touch(struct exec_ctx *x, struct store_txn *t);
/* The same for deleting a key that is absent here, but may exist on replicas. */
void replicate_delete(struct exec_ctx *x, struct store_txn *t);
/* The same for a command that would have changed the key, had it been here. Its client takes the
 * key for absent, so a takeover must not bring it, nor a replica that has outlived an eviction.
 * ends_key: it would have removed the key, so it counts as a delete, in other regions too. */
void replicate_miss(struct exec_ctx *x, struct store_txn *t, bool ends_key);
/* Logs and replicates a record that has not changed the store, and unlocks the key. */
void replicate_record(struct exec_ctx *x, struct store_txn *t, const struct store_record *r);

/* Ends a transaction. Costs two tests on a single node without a write-ahead log. */
static inline void
replicate_unlock(struct exec_ctx *x, struct store_txn *t)
{
    refill_stored(x->worker, t);
    if (__builtin_expect(!x->worker->replicates, 1) || (!t->changed && t->old)) {
        store_unlock(t);
    } else if (t->changed) {
        replicate_change(x, t);
    } else {
        replicate_miss(x, t, false);
    }
}

/* True if this node or another may hide records that are to return later. */
bool replicate_spares_hidden(const struct worker *w);

/* The same for a command that changes only the expiry time, or marks. Unless it ends the key, its
 * miss spares a session that only an absent node has. A store that has been full may have evicted
 * the key while a replica keeps it, so there each miss counts, unless the key may be hidden. */
static inline void
replicate_unlock_touched(struct exec_ctx *x, struct store_txn *t, bool ends_key)
{
    if (__builtin_expect(x->worker->replicates, 0) && t->changed) {
        refill_stored(x->worker, t); /* mg N */
        replicate_touch(x, t);
    } else if (__builtin_expect(x->worker->replicates, 0) && ends_key && !t->old) {
        replicate_miss(x, t, true);
    } else if (t->old || ends_key ||
               (store_has_been_full(store_of(t->ctx)) && !replicate_spares_hidden(x->worker))) {
        replicate_unlock(x, t);
    } else {
        store_unlock(t);
    }
}

/* Replicates a record that came from a handoff offer. skipped: a node's index, or VIEW_NO_NODE. */
void replicate_relay(struct worker *w, const struct store_record *record, uint16_t skipped);
/* The same for the record that the store has under that hash, if any. */
void replicate_relay_stored(struct worker *w, uint64_t hash);
/* Sends a record with its value to one replica. Returns false if the link has no room. */
bool replicate_to_link(struct link *l, const struct store_record *record);
/* Sends the values that a frame of the link has left out. Its replies wait for them instead. */
void replicate_values_of(struct link *l, struct request *frame);
/* True if so much waits for a replica that no more should be relayed now. */
bool replicate_has_backlog(const struct worker *w);

/* Returns an empty frame of records, with room for its header; NULL if out of memory. */
struct request *replicate_frame_new(struct link *l);
/* Bytes that the record takes in a frame at most. */
size_t replicate_record_bytes(const struct record *r);
/* Appends a record. Its value is in pinned unless that is NULL. Returns false if out of memory. */
bool replicate_frame_put(struct request *frame, struct record *r, struct item *pinned);

/* Makes the key's replicas compare their records with their primaries. */
void replicate_note_gap(struct worker *w, struct slice key);
/* Reports missed updates, if any, without waiting for the next write. */
void replicate_report_gap(struct link *l);
/* Call after a ring change if the link's node serves. With unacknowledged missed updates, it may
 * now be the primary of writes that it lacks. This node then compares, and so offers them. */
void replicate_hand_over(struct link *l);
/* Sends the link's open frame, if any. */
void replicate_flush(struct link *l);

/* Resends a frame after its connection has closed, or counts it as missed updates. */
void replicate_resend(struct link *l, struct request *r);
/* Fails the replies that wait for a frame past its deadline. The frame stays in flight, but is not
 * resent if it has long values. Its keys are invalidated at the replica (invalidation.h). */
void replicate_expire(struct link *l, struct request *r, usec_t now);
/* Another node has merged a frame of records, or refused it. */
void replicate_acked(struct link *l, const struct peer_frame *f);

/* replicate_deletes.c */

/*
 * Queues the entry here and at the replicas of `home`, which is the key of the command. Its step is
 * DELETE for a client's delete, AGAIN for one that has arrived, or WALK for a prefix that has. Call
 * it before the tombstone is replicated, so that one acknowledgement covers both.
 */
void replicate_delete_for_regions(struct worker *w, struct region_entry e, struct slice key,
                          struct slice home);
/* Takes a record of record_is_region_delete(). */
void replicate_take_region_delete(struct worker *w, const struct record *r);
