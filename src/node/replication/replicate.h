/*
 * replicate.h - what became of a key, told to all other nodes that hold it, and to the journal.
 *
 * A command is executed by one node; its effect, a record, travels: in a frame for each node that
 * is to know, which collects those of a turn.  A frame is kept until it is acknowledged and sent
 * again on the next connection; merging it twice does no harm.  If too much waits for a node, the
 * next frame says that something is missing, and the node reads its copies anew (resync.h).
 *
 * All calls: the worker's thread; replicate_change() with the key locked.
 */
#pragma once
#include "node/core/exec_ctx.h"
#include "store/store.h"
#include "types/command.h"
#include "types/reply.h"

struct client;
struct link;
struct peer_frame;
struct record;
struct request;
struct replyq_segment;

/* Unlocks a key, and tells the journal and the others what became of it. */
void replicate_change(struct exec_ctx *x, struct store_txn *t);
/* The same if it is not there, but others may still hold it. */
void replicate_delete(struct exec_ctx *x, struct store_txn *t);

/* Ends a transaction.  A lone node without a journal pays one look. */
static inline void
replicate_unlock(struct exec_ctx *x, struct store_txn *t)
{
    if (__builtin_expect(x->worker->tells, 0) && t->changed) {
        replicate_change(x, t);
    } else {
        store_unlock(t);
    }
}

/* Tells the key's other holders of a record that came from an offer. */
void replicate_relay(struct worker *w, const struct store_record *record);
/* The same for the record that the store has under that hash, if any. */
void replicate_relay_stored(struct worker *w, uint64_t hash);
/* True if so much waits for a replica that no more should be relayed now. */
bool replicate_has_backlog(const struct worker *w);

/* Returns an empty frame of records for the link, with room for its header; NULL: no memory. */
struct request *replicate_frame_new(struct link *l);
/* Bytes that the record takes in a frame at most. */
size_t replicate_record_bytes(const struct record *r);
/* Appends a record, whose value lies in pinned unless that is NULL.  False: no memory. */
bool replicate_frame_put(struct request *frame, struct record *r, struct item *pinned);

/* Something could not be told on this link: says so, if it stands, without waiting for news. */
void replicate_report_gap(struct link *l);
/*
 * The ring has changed, and the link's node acts.  If it has not acknowledged a gap, it may now be
 * the primary of writes that it missed.  This node then compares, and so offers them.
 */
void replicate_hand_over(struct link *l);
/* The frame that is being made for a link is whole. */
void replicate_flush(struct link *l);

/* A frame of records is off its link, whose connection ended: it is sent again, or missing. */
void replicate_resend(struct link *l, struct request *r);
/* Another node has merged a frame of records, or refused it. */
void replicate_acked(struct link *l, const struct peer_frame *f);
