/*
 * replyq.h - the replies of one connection that are still to be sent, in order.
 *
 * A queue of segments: bytes in a buffer of the worker (lent to the queue), bytes in heap blocks of
 * its own, and values that are sent from the slab without a copy (pinned items).  Segments come
 * from a pool of the worker, so a queue that empties within a turn allocates nothing.  Heap blocks
 * are for replyq_detach(), which moves lent bytes there because the worker needs its buffer back,
 * and for values too large for that buffer; those of up to 16 KiB come from the pool, too, for a
 * client that waits for several nodes needs some for each request.
 *
 * A hole is the place of an answer that another node still owes: what stands behind it waits until
 * it is filled, and so does what stands before it, up to the last mark.  A mark is set where the
 * answers to one read of the client's end: they leave in one piece, as they do when no other node
 * is asked.  No socket: bytes leave by replyq_iov() and replyq_sent().  All calls: the worker's
 * thread.
 */
#pragma once
#include "base/buf.h"
#include "base/err.h"
#include "node/core/replyq_pool.h"
#include "store/store.h"
#include <stdbool.h>
#include <stddef.h>
#include <sys/uio.h>

struct replyq_segment; /* replyq.c */
struct replyq_block;   /* replyq.c */

/* A zeroed struct is an empty queue. */
struct replyq {
    struct replyq_segment *first, *last;
    size_t                 bytes;      /* to be sent, values included */
    size_t                 lent_bytes; /* those among them that lie in the worker's buffer */
    size_t                 heap_bytes; /* memory of its own: blocks, not segments, not items */
    size_t                 holes;      /* not filled yet */
};

/*
 * Each of these puts n bytes behind what is queued; n may be 0.  False: no memory, and the queue is
 * as it was.
 */
/* Bytes lent until they are sent or replyq_detach(). */
MUST_CHECK bool replyq_push_borrowed(struct replyq *q, struct replyq_pool *p, const char *bytes,
                                     size_t n);
/* A copy of the bytes, in blocks of the queue's own. */
MUST_CHECK bool replyq_push_copy(struct replyq *q, struct replyq_pool *p, const char *bytes,
                                 size_t n);
/* The whole of *b: taken if it succeeds, and *b is empty then. */
MUST_CHECK bool replyq_push_buf(struct replyq *q, struct replyq_pool *p, struct buf *b);
/* The value of a pinned item; the pin is taken, and dropped when the value is sent (on failure at
 * once). */
MUST_CHECK bool replyq_push_item(struct replyq *q, struct replyq_pool *p, struct item *item);

/* What is queued behind this is another matter than what is queued so far. */
void replyq_set_boundary(struct replyq *q);
/*
 * Copies the many short pieces that may be sent now, from the front, into room, which takes size
 * bytes, and lends them from there instead; returns the bytes.
 */
size_t replyq_coalesce(struct replyq *q, struct replyq_pool *p, char *room, size_t size);

/* A hole, to be filled by one of the next three; NULL: no memory.  Lent until it is filled or the
 * queue dropped. */
struct replyq_segment *replyq_reserve(struct replyq *q, struct replyq_pool *p);
/* One more hole right behind that one; NULL: no memory. */
struct replyq_segment *replyq_reserve_after(struct replyq *q, struct replyq_pool *p,
                                            struct replyq_segment *hole);
/* The whole answer is here: bytes lent until they are sent or replyq_detach().  n may be 0. */
void replyq_fill(struct replyq *q, struct replyq_segment *hole, const char *bytes, size_t n);
/* The same with a copy.  False: no memory, the hole is still there. */
MUST_CHECK bool replyq_fill_copy(struct replyq *q, struct replyq_segment *hole, const char *bytes,
                                 size_t n);
/*
 * Some of the answer is here: front belongs before what is still missing, back behind it; lent as
 * above.  Returns the hole between, which takes the old one's place; NULL: no memory, the old one
 * is still there.
 */
struct replyq_segment *replyq_fill_partial(struct replyq *q, struct replyq_pool *p,
                                           struct replyq_segment *hole, struct slice front,
                                           struct slice back);

/*
 * Takes all bytes back that stand behind a hole, of which none are an item's; other holes stay
 * there.  Copies the first of them to room, which takes size; returns how many there were.
 */
size_t replyq_retract(struct replyq *q, struct replyq_pool *p, struct replyq_segment *hole,
                      char *room, size_t size);

/* Up to max spans that may be sent now, in order; lent until any other call on the queue. */
int replyq_iov(const struct replyq *q, const struct replyq_pool *p, struct iovec *iov, int max);
/* The first n bytes are sent; n is at most q->bytes.  Drops pins and frees blocks behind it. */
void replyq_sent(struct replyq *q, struct replyq_pool *p, size_t n);

/* Copies what is lent into blocks of its own.  False: no memory; the queue is then only good for
 * replyq_clear(). */
MUST_CHECK bool replyq_detach(struct replyq *q, struct replyq_pool *p);
/* Returns the first item whose value is sent from the slab, or NULL. */
const struct item *replyq_find_pinned(const struct replyq *q);
/* Throws everything away, pins included. */
void replyq_clear(struct replyq *q, struct replyq_pool *p);
