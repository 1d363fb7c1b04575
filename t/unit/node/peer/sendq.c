#include "base/rng.h"
#include "effort.h"
#include "node/peer/sendq.h"
#include <criterion/criterion.h>
#include <criterion/new/assert.h>
#include <stdlib.h>
#include <string.h>

static struct sendq_pool pool = { .spare_max = 64 };

/* Puts n bytes into it, each one more than the last; returns the block they are in. */
static struct sendq_block *
put(struct sendq *o, size_t n, unsigned *next)
{
    struct sendq_block *b;

    cr_assert(sendq_reserve(o, &pool, n));
    b = o->last;
    for (size_t i = 0; i < n; i++) {
        b->bytes[b->used + i] = (char)(*next)++;
    }
    sendq_add(o, &pool, n);
    return b;
}

/* Sends up to n bytes and checks them. */
static size_t
take(struct sendq *o, size_t n, int spans, unsigned *next)
{
    struct iovec iov[8];
    int count = sendq_iov(o, iov, spans);
    size_t sent = 0;

    for (int i = 0; i < count; i++) {
        cr_assert(lt(sz, 0, iov[i].iov_len));
        for (size_t k = 0; k < iov[i].iov_len && sent < n; k++, sent++) {
            cr_assert(eq(chr, *((char *)iov[i].iov_base + k), (char)(*next)++));
        }
    }
    sendq_done(o, &pool, sent);
    return sent;
}

Test(sendq, new_queue_is_empty)
{
    struct sendq o = { 0 };
    struct iovec iov[1];

    cr_expect(eq(int, sendq_iov(&o, iov, 1), 0));
    sendq_done(&o, &pool, 0);
    sendq_drop(&o, &pool);
    cr_expect(eq(u32, pool.spare.count, 0));
}

/* A frame lies in one block, whatever is left of the one before. */
Test(sendq, a_frame_lies_whole_in_a_block)
{
    struct sendq o = { 0 };
    unsigned next = 0, sent = 0;
    struct sendq_block *a = put(&o, 10, &next), *b = put(&o, SENDQ_BLOCK - 10, &next);

    cr_expect(a == b);
    b = put(&o, 1, &next);
    cr_expect(a != b);
    cr_expect(put(&o, SENDQ_BLOCK, &next) != b);
    cr_expect(eq(sz, o.unsent, 2 * SENDQ_BLOCK + 1));
    cr_expect(eq(sz, take(&o, (size_t)-1, 1, &sent), SENDQ_BLOCK));
    cr_expect(eq(sz, take(&o, (size_t)-1, 8, &sent), SENDQ_BLOCK + 1));
    cr_expect(eq(sz, o.unsent, 0));
    sendq_drop(&o, &pool);
    sendq_pool_fini(&pool);
}

/* What is held stays as it is, sent or not, and whatever becomes of the outbox. */
Test(sendq, a_block_that_is_held_is_not_written_again)
{
    struct sendq o = { 0 };
    unsigned next = 0, sent = 0;
    struct sendq_block *a = put(&o, 100, &next), *b;
    char before[100];

    sendq_hold(a);
    memcpy(before, a->bytes, 100);
    take(&o, 100, 8, &sent);
    cr_expect(put(&o, 50, &next) == a, "behind it there is room");
    cr_expect(eq(u32, a->used, 150));
    take(&o, 50, 8, &sent);
    b = put(&o, SENDQ_BLOCK, &next);
    cr_expect(a != b);
    sendq_drop(&o, &pool);
    for (int i = 0; i < 3; i++) {
        put(&o, SENDQ_BLOCK, &next);
    }
    cr_expect(eq(int, memcmp(a->bytes, before, 100), 0));
    sendq_drop(&o, &pool);
    cr_expect(eq(u32, pool.spare.count, 3));
    sendq_release(&pool, a);
    cr_expect(eq(u32, pool.spare.count, 4));
    sendq_pool_fini(&pool);
    cr_expect(eq(u32, pool.spare.count, 0));
}

Test(sendq, a_steady_stream_needs_one_block)
{
    struct sendq o = { 0 };
    unsigned next = 0, sent = 0;
    struct sendq_block *first = put(&o, 1000, &next);

    take(&o, 1000, 1, &sent);
    for (int i = 0; i < 1000; i++) {
        cr_assert(put(&o, 1000, &next) == first);
        cr_assert(eq(u32, first->used, 1000));
        take(&o, 1000, 1, &sent);
    }
    cr_expect(eq(u32, pool.spare.count, 0));
    sendq_drop(&o, &pool);
    sendq_pool_fini(&pool);
}

Test(sendq, pool_counts_only_the_frames_that_are_still_needed)
{
    struct sendq o = { 0 };
    unsigned next = 0, sent = 0;

    for (int i = 0; i < 3; i++) {
        struct sendq_block *b = put(&o, 100, &next);

        sendq_hold(b); /* as a request does until its reply comes */
        take(&o, 100, 1, &sent);
        cr_expect_eq(pool.bytes, 100);
        sendq_release(&pool, b);
    }
    sendq_drop(&o, &pool);
    cr_expect_eq(pool.bytes, 0);
    sendq_pool_fini(&pool);
}

/* However bytes are put, held and sent, they come out in order and blocks come back. */
Test(sendq, random_operations_keep_order_and_free_blocks, LONG_ONLY)
{
    struct rng rng;

    rng_init(&rng, 7);
    for (int round = 0; round < 30; round++) {
        struct sendq_block *held[20] = { NULL };
        struct sendq o = { 0 };
        unsigned next = 0, sent = 0;

        for (int i = 0; i < 400; i++) {
            unsigned k = (unsigned)rng_below(&rng, 20);
            size_t n = 1 + rng_below(&rng, rng_below(&rng, 4) ? 300 : SENDQ_BLOCK);

            switch (rng_below(&rng, 4)) {
            case 0:
            case 1:
                if (o.unsent < 10 * SENDQ_BLOCK) {
                    struct sendq_block *b = put(&o, n, &next);

                    if (!held[k]) {
                        sendq_hold(b);
                        held[k] = b;
                    }
                }
                break;
            case 2:
                take(&o, n, 1 + (int)rng_below(&rng, 8), &sent);
                break;
            default:
                if (held[k]) {
                    sendq_release(&pool, held[k]);
                    held[k] = NULL;
                }
            }
            cr_assert(eq(sz, o.unsent, next - sent));
        }
        sendq_drop(&o, &pool);
        for (int k = 0; k < 20; k++) {
            if (held[k]) {
                sendq_release(&pool, held[k]);
            }
        }
    }
    cr_expect(le(u32, pool.spare.count, 64));
    sendq_pool_fini(&pool);
}
