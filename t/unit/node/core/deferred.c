/*
 * deferred.c - tests the order, the cancellation and the recycling of deferred replies.
 */
#include "node/core/deferred.h"
#include "drive.h"
#include <criterion/criterion.h>
#include <criterion/new/assert.h>

static struct drive_node node;
static struct client client;

static void
setup(void)
{
    drive_node_init(&node, (const char *const[]){ NULL });
    client = (struct client){ .worker = node.worker };
}

static void
teardown(void)
{
    blocked_cancel(&client);
    replyq_clear(&client.out, &node.worker->replyq);
    drive_node_fini(&node);
}

TestSuite(deferred, .init = setup, .fini = teardown);

/* Defers the only reply to one read. */
static struct deferred *
defer(enum deferred_reason reason)
{
    struct deferred *deferred;

    replyq_set_boundary(&client.out);
    deferred = deferred_new(&client, reason, NULL, sizeof *deferred);
    cr_assert(deferred != NULL);
    return deferred;
}

static void
expect_sendable(const char *text)
{
    struct iovec iov[8];
    struct buf got = { 0 };
    int count = replyq_iov(&client.out, &node.worker->replyq, iov, 8);

    for (int i = 0; i < count; i++) {
        cr_assert(buf_add(&got, iov[i].iov_base, iov[i].iov_len));
    }
    cr_assert(buf_add(&got, "", 1));
    cr_expect_str_eq(got.ptr, text);
    buf_free(&got);
}

Test(deferred, replies_keep_the_order_of_their_commands)
{
    struct deferred *first = defer(DEFERRED_FORWARD), *second = defer(DEFERRED_REPLICAS);
    struct command get = { .op = OP_GET, .protocol = PROTO_TEXT, .key = SLICE("k"), .last = true };
    struct reply hit = { .code = RPL_HIT, .has_item = true, .value = SLICE("v"), .value_len = 1 };

    deferred_reply(&client, &second->target, &get, &hit);
    expect_sendable("");
    deferred_send(&client, &first->target, &(struct deferred_text){ .head = SLICE("OK\r\n") });
    expect_sendable("OK\r\nVALUE k 0 1\r\nv\r\nEND\r\n");
    cr_expect(blocked_take_woken(node.worker) == &client);
    deferred_free(node.worker, first);
    deferred_free(node.worker, second);
}

Test(deferred, release_lets_the_later_replies_go)
{
    struct deferred *fsync = defer(DEFERRED_FSYNC);

    cr_assert(replyq_push_copy(&client.out, &node.worker->replyq, "STORED\r\n", 8));
    expect_sendable("");
    cr_expect(client_awaits_event(&client));
    deferred_release(fsync);
    expect_sendable("STORED\r\n");
    cr_expect(client.deferred == NULL && !client_awaits_event(&client));
    deferred_free(node.worker, fsync);
}

Test(deferred, reply_ends_at_any_position_and_a_close_detaches_the_others)
{
    static const enum deferred_reason reason[3] = { DEFERRED_FORWARD, DEFERRED_REPLICAS,
                                                    DEFERRED_FSYNC };

    for (unsigned ended = 0; ended < 3; ended++) {
        struct deferred *all[3];

        for (unsigned i = 0; i < 3; i++) {
            all[i] = defer(reason[i]);
        }
        deferred_detach(all[ended]);
        for (unsigned i = 0; i < 3; i++) {
            cr_expect(client_find_deferred(&client, reason[i]) == (i == ended ? NULL : all[i]));
        }
        deferred_cancel(&client);
        cr_expect(client.deferred == NULL);
        for (unsigned i = 0; i < 3; i++) {
            cr_expect(all[i]->client == NULL);
            deferred_free(node.worker, all[i]);
        }
    }
}

Test(deferred, sum_alone_is_no_event_to_wait_for)
{
    struct deferred *sum = defer(DEFERRED_SUM), *part;

    cr_expect(not(client_awaits_event(&client)));
    part = defer(DEFERRED_REPLICAS);
    cr_expect(client_awaits_event(&client));
    deferred_free(node.worker, part);
    deferred_free(node.worker, sum);
}

Test(deferred, state_is_recycled_for_any_reason_within_its_size_class)
{
    struct deferred *small = defer(DEFERRED_FSYNC), *large;

    deferred_free(node.worker, small);
    large = deferred_new(&client, DEFERRED_REPLICAS, NULL, DEFERRED_POOLED_BYTES + 1);
    cr_assert(large != NULL && large != small);
    deferred_free(node.worker, large);
    cr_expect(deferred_new(&client, DEFERRED_FLASH, NULL, 2 * DEFERRED_POOLED_BYTES) == large);
    deferred_free(node.worker, large);
    cr_expect(defer(DEFERRED_REPLICAS) == small);
    deferred_free(node.worker, small);
}
