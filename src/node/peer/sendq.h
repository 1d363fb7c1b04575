/*
 * sendq.h - the bytes that a link has to send, in blocks that outlive the sending.
 *
 * Frames are written straight into a block and lie in it whole.  Whoever may need a frame again
 * after it was sent holds its block.  Blocks come from a pool of the worker: a steady stream of
 * frames allocates nothing.  All calls: the worker's thread.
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
    struct sendq_block *next; /* in its outbox, or among the spare ones */
    unsigned            held; /* by the outbox it is in, and by each frame's owner */
    uint32_t            used, sent;
    char                bytes[SENDQ_BLOCK];
};

struct sendq_pool {
    struct freelist spare;
};

/* A zeroed struct is an empty outbox. */
struct sendq {
    struct sendq_block *first, *last;
    size_t              unsent; /* bytes */
};

void sendq_pool_fini(struct sendq_pool *p);

/* Room for n contiguous bytes (at most SENDQ_BLOCK), at o->last->bytes + o->last->used; false: no
 * memory. */
bool sendq_reserve(struct sendq *o, struct sendq_pool *p, size_t n);
/* n bytes were written there. */
void sendq_add(struct sendq *o, size_t n);
/* A block that is not in any outbox yet, held by the caller; NULL: no memory. */
struct sendq_block *sendq_block(struct sendq_pool *p);
/* Puts such a block, with n bytes in it, behind what there is.  Nothing may be in the making in the
 * last block.  The outbox holds it too. */
void sendq_append(struct sendq *o, struct sendq_pool *p, struct sendq_block *b, size_t n);
/* Up to max spans; lent until sendq_done(). */
int sendq_iov(const struct sendq *o, struct iovec *iov, int max);
/* The first n bytes are sent. */
void sendq_done(struct sendq *o, struct sendq_pool *p, size_t n);
/* Nothing in it is sent any more. */
void sendq_drop(struct sendq *o, struct sendq_pool *p);

void sendq_hold(struct sendq_block *b);
void sendq_release(struct sendq_pool *p, struct sendq_block *b);
