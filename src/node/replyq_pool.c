#include "node/replyq_pool.h"

#define SPARE_MAX 32u            /* spare blocks of each class: 1 MiB in all */

void
txq_pool_init(struct txq_pool *p, struct store_ctx *ctx)
{
    *p = (struct txq_pool){ .ctx = ctx };
}

void
txq_pool_fini(struct txq_pool *p)
{
    freelist_fini(&p->spare);
    for (unsigned i = 0; i < REPLYQ_POOL_CLASSES; i++) {
        freelist_fini(&p->block[i]);
    }
}

/* The least class whose blocks take n bytes; REPLYQ_POOL_CLASSES: none does. */
static unsigned
block_class(size_t n)
{
    unsigned class = 0;

    while (class < REPLYQ_POOL_CLASSES && (size_t)REPLYQ_POOL_BLOCK_MIN << class < n) {
        class++;
    }
    return class;
}

struct txq_block *
replyq_pool_alloc(struct txq_pool *p, size_t n)
{
    unsigned class = block_class(n);
    size_t cap = class < REPLYQ_POOL_CLASSES ? (size_t)REPLYQ_POOL_BLOCK_MIN << class : n;
    size_t bytes = sizeof(struct txq_block) + cap;
    struct txq_block *b =
        class < REPLYQ_POOL_CLASSES ? freelist_alloc(&p->block[class], bytes) : malloc(bytes);

    if (b) {
        *b = (struct txq_block){ .cap = cap };
    }
    return b;
}

void
replyq_pool_release(struct txq_pool *p, struct txq_block *b)
{
    unsigned class = block_class(b->cap);

    if (class == REPLYQ_POOL_CLASSES) {
        free(b);
    } else {
        freelist_release(&p->block[class], b, SPARE_MAX);
    }
}
