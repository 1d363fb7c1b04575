#include "node/outbox.h"
#include <assert.h>
#include <stdlib.h>

#define SPARE_MAX 64u /* blocks: 4 MiB */

void
outbox_pool_fini(struct outbox_pool *p)
{
    freelist_fini(&p->spare);
}

void
outbox_hold(struct outbox_block *b)
{
    b->held++;
}

void
outbox_release(struct outbox_pool *p, struct outbox_block *b)
{
    assert(b->held > 0);
    if (--b->held > 0) {
        return;
    }
    freelist_release(&p->spare, b, SPARE_MAX);
}

struct outbox_block *
outbox_block(struct outbox_pool *p)
{
    struct outbox_block *b = freelist_alloc(&p->spare, sizeof *b);

    if (!b) {
        return NULL;
    }
    b->next = NULL;
    b->held = 1;
    b->used = 0;
    b->sent = 0;
    return b;
}

/* Takes blocks off the front that are sent, but for the last one, which may be filled further. */
static void
outbox_trim(struct outbox *o, struct outbox_pool *p)
{
    while (o->first && o->first->sent == o->first->used) {
        struct outbox_block *b = o->first;

        if (b == o->last) {
            if (b->held == 1) { /* and nobody looks at what is in it: from the start again */
                b->used = 0;
                b->sent = 0;
            }
            return;
        }
        o->first = b->next;
        outbox_release(p, b);
    }
}

static void
outbox_link(struct outbox *o, struct outbox_pool *p, struct outbox_block *b)
{
    if (o->last) {
        o->last->next = b;
    } else {
        o->first = b;
    }
    o->last = b;
    outbox_trim(o, p);
}

bool
outbox_reserve(struct outbox *o, struct outbox_pool *p, size_t n)
{
    struct outbox_block *b = o->last;

    assert(n <= OUTBOX_BLOCK);
    if (b && OUTBOX_BLOCK - b->used >= n) {
        return true;
    }
    b = outbox_block(p);
    if (!b) {
        return false;
    }
    outbox_link(o, p, b);
    return true;
}

void
outbox_append(struct outbox *o, struct outbox_pool *p, struct outbox_block *b, size_t n)
{
    assert(b->used == 0 && n <= OUTBOX_BLOCK);
    outbox_hold(b);
    outbox_link(o, p, b);
    outbox_add(o, n);
}

void
outbox_add(struct outbox *o, size_t n)
{
    assert(o->last && OUTBOX_BLOCK - o->last->used >= n);
    o->last->used += (uint32_t)n;
    o->unsent += n;
}

int
outbox_iov(const struct outbox *o, struct iovec *iov, int max)
{
    int count = 0;

    for (struct outbox_block *b = o->first; b && count < max; b = b->next) {
        if (b->used > b->sent) {
            iov[count++] = (struct iovec){ .iov_base = b->bytes + b->sent,
                                           .iov_len = b->used - b->sent };
        }
    }
    return count;
}

void
outbox_done(struct outbox *o, struct outbox_pool *p, size_t n)
{
    assert(n <= o->unsent);
    o->unsent -= n;
    for (struct outbox_block *b = o->first; n > 0; b = b->next) {
        size_t step = b->used - b->sent < n ? b->used - b->sent : n;

        b->sent += (uint32_t)step;
        n -= step;
    }
    outbox_trim(o, p);
}

void
outbox_drop(struct outbox *o, struct outbox_pool *p)
{
    while (o->first) {
        struct outbox_block *b = o->first;

        o->first = b->next;
        outbox_release(p, b);
    }
    *o = (struct outbox){ 0 };
}
