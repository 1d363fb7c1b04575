/*
 * sendq.h - queues a link's outgoing frames in reference-counted blocks.
 *
 * Each frame is written contiguously into one block. A request keeps a reference to the block for
 * retries. Blocks come from the worker's pool, so steady traffic allocates nothing.
 *
 * The pool counts bytes, not blocks. Most of the thousands of links of a large node use only the
 * front of one block.
 *
 * All calls: the worker's thread.
 */
#pragma once
#include "base/freelist.h"
#include "proto/peer.h"
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/uio.h>

#define SENDQ_BLOCK (PEER_HEADER + PEER_BODY_MAX) /* bytes: the longest frame */

struct sendq_block {
    struct sendq_block *next; /* in its queue or the free list */
    unsigned            held; /* references: the queue and each frame's owner */
    uint32_t            used, sent;
    char                bytes[SENDQ_BLOCK];
};

struct sendq_pool {
    struct freelist spare;
    unsigned        spare_max; /* blocks */
    size_t          bytes;     /* of the frames in all blocks that are not spare */
};

/* A zeroed struct is an empty queue. */
struct sendq {
    struct sendq_block *first, *last;
    size_t              unsent; /* bytes */
};

void sendq_pool_fini(struct sendq_pool *p);

/* Reserves n <= SENDQ_BLOCK contiguous bytes at o->last->bytes + o->last->used. Returns false if
 * out of memory. */
bool sendq_reserve(struct sendq *o, struct sendq_pool *p, size_t n);
/* Queues n bytes written there. */
void sendq_add(struct sendq *o, struct sendq_pool *p, size_t n);
/* Returns an unqueued block with one reference, or NULL if out of memory. */
struct sendq_block *sendq_block(struct sendq_pool *p);
/* Queues such a block of n bytes and adds a reference. The last block must have no open frame. */
void sendq_append(struct sendq *o, struct sendq_pool *p, struct sendq_block *b, size_t n);
/* Fills up to max spans. Valid until sendq_done(). */
int sendq_iov(const struct sendq *o, struct iovec *iov, int max);
/* Consumes n sent bytes. */
void sendq_done(struct sendq *o, struct sendq_pool *p, size_t n);
/* Discards all unsent bytes. */
void sendq_drop(struct sendq *o, struct sendq_pool *p);

void sendq_hold(struct sendq_block *b);
void sendq_release(struct sendq_pool *p, struct sendq_block *b);
