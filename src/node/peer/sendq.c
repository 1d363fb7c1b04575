#include "node/peer/sendq.h"
#include <assert.h>
#include <stdlib.h>

void
sendq_pool_fini(struct sendq_pool *p)
{
    freelist_fini(&p->spare);
}

void
sendq_hold(struct sendq_block *b)
{
    b->held++;
}

void
sendq_release(struct sendq_pool *p, struct sendq_block *b)
{
    assert(b->held > 0);
    if (--b->held > 0) {
        return;
    }
    p->bytes -= b->used;
    freelist_release(&p->spare, b, p->spare_max);
}

struct sendq_block *
sendq_block(struct sendq_pool *p)
{
    struct sendq_block *b = freelist_alloc(&p->spare, sizeof *b);

    if (!b) {
        return NULL;
    }
    b->next = NULL;
    b->held = 1;
    b->used = 0;
    b->sent = 0;
    return b;
}

/* Removes sent blocks from the front. Keeps the last block, which may be filled further. */
static void
sendq_trim(struct sendq *o, struct sendq_pool *p)
{
    while (o->first && o->first->sent == o->first->used) {
        struct sendq_block *b = o->first;

        if (b == o->last) {
            if (b->held == 1) { /* no request refers to it: reuse it from the start */
                p->bytes -= b->used;
                b->used = 0;
                b->sent = 0;
            }
            return;
        }
        o->first = b->next;
        sendq_release(p, b);
    }
}

static void
sendq_link(struct sendq *o, struct sendq_pool *p, struct sendq_block *b)
{
    if (o->last) {
        o->last->next = b;
    } else {
        o->first = b;
    }
    o->last = b;
    sendq_trim(o, p);
}

bool
sendq_reserve(struct sendq *o, struct sendq_pool *p, size_t n)
{
    struct sendq_block *b = o->last;

    assert(n <= SENDQ_BLOCK);
    sendq_trim(o, p);
    if (b && SENDQ_BLOCK - b->used >= n) {
        return true;
    }
    b = sendq_block(p);
    if (!b) {
        return false;
    }
    sendq_link(o, p, b);
    return true;
}

void
sendq_append(struct sendq *o, struct sendq_pool *p, struct sendq_block *b, size_t n)
{
    assert(b->used == 0 && n <= SENDQ_BLOCK);
    sendq_hold(b);
    sendq_link(o, p, b);
    sendq_add(o, p, n);
}

void
sendq_add(struct sendq *o, struct sendq_pool *p, size_t n)
{
    assert(o->last && SENDQ_BLOCK - o->last->used >= n);
    o->last->used += (uint32_t)n;
    o->unsent += n;
    p->bytes += n;
}

int
sendq_iov(const struct sendq *o, struct iovec *iov, int max)
{
    int count = 0;

    for (struct sendq_block *b = o->first; b && count < max; b = b->next) {
        if (b->used > b->sent) {
            iov[count++] = (struct iovec){ .iov_base = b->bytes + b->sent,
                                           .iov_len = b->used - b->sent };
        }
    }
    return count;
}

void
sendq_done(struct sendq *o, struct sendq_pool *p, size_t n)
{
    assert(n <= o->unsent);
    o->unsent -= n;
    for (struct sendq_block *b = o->first; n > 0; b = b->next) {
        size_t step = b->used - b->sent < n ? b->used - b->sent : n;

        b->sent += (uint32_t)step;
        n -= step;
    }
    sendq_trim(o, p);
}

void
sendq_drop(struct sendq *o, struct sendq_pool *p)
{
    while (o->first) {
        struct sendq_block *b = o->first;

        o->first = b->next;
        sendq_release(p, b);
    }
    *o = (struct sendq){ 0 };
}
