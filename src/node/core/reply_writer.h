/*
 * reply_writer.h - replies on their way out: written behind each other into the worker's send
 * buffer, then queued.
 *
 * The replies of one turn lie side by side in w->tx and become one segment of the session's queue;
 * large values are queued by reference between them.  The session whose replies lie there holds the
 * worker's buffers (w->holder).  All calls: the worker's thread.
 */
#pragma once
#include "base/err.h"
#include "node/core/replyq.h"
#include "node/core/worker.h"
#include "types/command.h"
#include "types/reply.h"

/*
 * Bytes that must be free in the buffer before a command is executed: head and tail of any reply,
 * and the largest value that the store hands out as a copy.
 */
#define REPLY_WRITER_ROOM (PROTO_HEAD_MAX + PROTO_TAIL_MAX + 8192u)

/*
 * Bytes: a session that owes its client this much takes no more input until some of it is sent.
 * Values that are sent from the slab count with their size.  The reply to one command may overshoot
 * it.
 */
#define REPLY_WRITER_QUEUE_MAX (1u << 20)
/* The same while the buffers of all who do not read fast enough come to REPLY_WRITER_MEMORY. */
#define REPLY_WRITER_QUEUE_MIN (16u << 10)
#define REPLY_WRITER_MEMORY    (64u << 20) /* of all workers together; read_buf_mem_limit if less */

/* What stands in front of an answer's value (all of it, without one), and behind it; bytes. */
size_t reply_writer_head(const struct command *c, const struct reply *r, char *out);
size_t reply_writer_tail(const struct command *c, const struct reply *r, char *out);

/* Appends a pinned value, which is sent from the slab otherwise, and unpins it.  False: no
 * memory. */
MUST_CHECK bool reply_writer_copy_value(struct worker *w, struct buf *b, struct item *item);

/*
 * Answers that other nodes owe one client at a time: more of them, and it waits.
 */
#define REPLY_WRITER_HOLES_MAX 256u

/* True if one more command may be answered now. */
static inline bool
reply_writer_has_room(const struct worker *w, const struct replyq *q)
{
    return WORKER_TX_BYTES - w->tx_used >= REPLY_WRITER_ROOM && q->holes < REPLY_WRITER_HOLES_MAX &&
           q->bytes + (w->tx_used - w->tx_queued) < w->owes_max;
}

/* Sets w->owes_max by what the worker's clients are owed now. */
void reply_writer_update_limit(struct worker *w);

/* Writes the answer to one command (for which there was room); r->pinned is taken.  False: no
 * memory, the connection cannot go on. */
MUST_CHECK bool reply_writer_write(struct worker *w, struct replyq *q, const struct command *c,
                                   const struct reply *r);
/* Puts what was written into the queue.  False: no memory. */
MUST_CHECK bool reply_writer_flush(struct worker *w, struct replyq *q);
/* The buffer is empty again: everything in it was sent, kept elsewhere or thrown away. */
void reply_writer_reset(struct worker *w);
