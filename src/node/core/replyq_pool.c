#include "node/core/replyq_pool.h"

/* Spare blocks of each class: 1.75 MiB in all. A multiget takes one for each standby. */
#define SPARE_MIN   32u
#define SPARE_BYTES (256u << 10)
#define LARGE_BYTES (1u << 20) /* of all spare blocks that are larger */

/* Frees the large blocks beyond so many bytes. */
static void
large_trim(struct replyq_pool *p, size_t room)
{
    for (void **at = &p->large; *at;) {
        struct replyq_block *b = *at;

        if (b->cap <= room) {
            room -= b->cap;
            at = &b->link;
        } else {
            *at = b->link;
            free(b);
        }
    }
}

/* Takes a spare block of one to two times *cap, and sets *cap. Else allocates one. */
static struct replyq_block *
large_alloc(struct replyq_pool *p, size_t *cap)
{
    for (void **at = &p->large; *at;) {
        struct replyq_block *b = *at;

        if (b->cap >= *cap && b->cap / 2 <= *cap) {
            *at = b->link;
            *cap = b->cap;
            return b;
        }
        at = &b->link;
    }
    return malloc(sizeof(struct replyq_block) + *cap);
}

void
replyq_pool_init(struct replyq_pool *p, struct store_ctx *ctx)
{
    *p = (struct replyq_pool){ .ctx = ctx };
}

static void
blocks_free(struct replyq_pool *p)
{
    large_trim(p, 0);
    for (unsigned i = 0; i < REPLYQ_POOL_CLASSES; i++) {
        freelist_fini(&p->block[i]);
    }
}

void
replyq_pool_fini(struct replyq_pool *p)
{
    freelist_fini(&p->spare);
    blocks_free(p);
}

void
replyq_pool_shrink(struct replyq_pool *p)
{
    if (!p->is_used) {
        blocks_free(p);
    }
    p->is_used = false;
}

struct replyq_block *
replyq_pool_alloc(struct replyq_pool *p, size_t n)
{
    unsigned class = freelist_class(n, REPLYQ_POOL_BLOCK_MIN, REPLYQ_POOL_CLASSES);
    size_t cap = class < REPLYQ_POOL_CLASSES ? (size_t)REPLYQ_POOL_BLOCK_MIN << class : n;
    size_t bytes = sizeof(struct replyq_block) + cap;
    struct replyq_block *b = class < REPLYQ_POOL_CLASSES ? freelist_alloc(&p->block[class], bytes)
                                                         : large_alloc(p, &cap);

    p->is_used = true;
    if (b) {
        *b = (struct replyq_block){ .cap = cap };
    }
    return b;
}

void
replyq_pool_release(struct replyq_pool *p, struct replyq_block *b)
{
    unsigned class = freelist_class(b->cap, REPLYQ_POOL_BLOCK_MIN, REPLYQ_POOL_CLASSES);

    if (class == REPLYQ_POOL_CLASSES) {
        b->link = p->large;
        p->large = b;
        large_trim(p, LARGE_BYTES);
    } else {
        unsigned most = SPARE_BYTES / REPLYQ_POOL_BLOCK_MIN >> class;

        freelist_release(&p->block[class], b, most > SPARE_MIN ? most : SPARE_MIN);
    }
}
