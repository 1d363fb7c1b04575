/*
 * reply_writer.h - serializes replies into the worker's send buffer and queues them.
 *
 * Consecutive replies in w->tx become one segment of the session's queue; large values are queued
 * by reference between them. The session must hold the worker's buffers (w->holder).
 *
 * All calls: the worker's thread. Tested in t/unit/node/session/buffers.c.
 */
#pragma once
#include "base/err.h"
#include "node/core/replyq.h"
#include "node/core/worker.h"
#include "proto/peer.h"
#include "types/command.h"
#include "types/reply.h"

/*
 * Bytes that must be free in the buffer before a command is executed: head and tail of any reply,
 * and the largest value that the store hands out as a copy.
 */
#define REPLY_WRITER_ROOM (PROTO_HEAD_MAX + PROTO_TAIL_MAX + 8192u)

/* Write the text before the value (or the whole reply) and after it. Return the length. */
size_t reply_writer_head(const struct command *c, const struct reply *r, char *out);
size_t reply_writer_tail(const struct command *c, const struct reply *r, char *out);

/* Limit on outstanding remote replies per client. */
#define REPLY_WRITER_SLOTS_MAX 256u

/* True if there is room for one more reply. */
static inline bool
reply_writer_has_room(const struct worker *w, const struct replyq *q)
{
    return WORKER_TX_BYTES - w->tx_used >= REPLY_WRITER_ROOM &&
           q->reserved < REPLY_WRITER_SLOTS_MAX &&
           q->bytes + (w->tx_used - w->tx_queued) < w->owes_max;
}

/* Writes one reply, for which there must be room. Takes ownership of r->pinned. Returns false if
 * out of memory; the connection must then close. */
MUST_CHECK bool reply_writer_write(struct worker *w, struct replyq *q, const struct command *c,
                                   const struct reply *r);
/* Appends a frame for another node. Its body must be in the buffer already, behind the header. */
static inline void
reply_writer_frame(struct worker *w, const struct peer_frame *f)
{
    peer_write_header(f, w->tx + w->tx_used);
    w->tx_used += PEER_HEADER + f->body_len;
}

/* Queues the written bytes. Returns false if out of memory. */
MUST_CHECK bool reply_writer_flush(struct worker *w, struct replyq *q);
/* Empties the buffer. Its content must have been sent, copied or dropped. */
void reply_writer_reset(struct worker *w);
