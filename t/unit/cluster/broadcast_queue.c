#include "cluster/broadcast_queue.h"
#include <criterion/criterion.h>
#include <criterion/new/assert.h>

/* memberlist's numbers. */
Test(broadcast_queue, larger_cluster_retransmits_more_often)
{
    static const struct { size_t members; unsigned limit; } row[] = {
        { 1, 4 }, { 9, 4 }, { 10, 8 }, { 99, 8 }, { 100, 12 }, { 999, 12 }, { 1000, 16 },
        { CLUSTER_MEMBERS_MAX, 20 },
    };

    for (size_t i = 0; i < sizeof row / sizeof *row; i++) {
        cr_expect(eq(uint, broadcast_queue_limit(4, row[i].members), row[i].limit), "%zu members",
                  row[i].members);
    }
}

Test(broadcast_queue, least_sent_then_newest_goes_first)
{
    struct broadcast_queue q;
    uint16_t a, b, c;

    broadcast_queue_init(&q);
    cr_expect(eq(u16, broadcast_queue_first(&q), BROADCAST_QUEUE_NONE));
    a = broadcast_queue_about(&q, BROADCAST_QUEUE_NONE, 1, GOSSIP_ALIVE, 0);
    b = broadcast_queue_about(&q, BROADCAST_QUEUE_NONE, 2, GOSSIP_SUSPECT, 9);
    cr_expect(eq(u16, broadcast_queue_first(&q), b));
    cr_expect(eq(u16, broadcast_queue_next(&q, b), a));
    cr_expect(eq(u16, broadcast_queue_next(&q, a), BROADCAST_QUEUE_NONE));
    cr_expect(false == broadcast_queue_told(&q, b, 3));
    cr_expect(eq(u16, broadcast_queue_first(&q), a));
    c = broadcast_queue_about(&q, BROADCAST_QUEUE_NONE, 3, GOSSIP_DEAD, 9);
    cr_expect(eq(u16, broadcast_queue_first(&q), c));
    cr_expect(eq(u16, broadcast_queue_next(&q, c), a));
    cr_expect(eq(u16, broadcast_queue_next(&q, a), b));
    cr_expect(false == broadcast_queue_told(&q, b, 3));
    cr_expect(broadcast_queue_told(&q, b, 3), "three times are enough");
    cr_expect(eq(sz, q.count, 2));
    broadcast_queue_fini(&q);
}

Test(broadcast_queue, newer_broadcast_resets_the_transmit_count)
{
    struct broadcast_queue q;
    uint16_t slot;

    broadcast_queue_init(&q);
    slot = broadcast_queue_about(&q, BROADCAST_QUEUE_NONE, 1, GOSSIP_ALIVE, 0);
    cr_expect(false == broadcast_queue_told(&q, slot, 4));
    slot = broadcast_queue_about(&q, slot, 1, GOSSIP_SUSPECT, 5);
    cr_expect(eq(sz, q.count, 1));
    cr_expect(eq(int, q.slot[slot].kind, GOSSIP_SUSPECT));
    cr_expect(eq(int, q.slot[slot].told, 0));
    for (uint64_t node = 1; node <= 40; node++) {
        struct ring_entry op = { .kind = RING_ENTRY_MEMBER, .node = 1 + node % 10,
                                 .stamp = (usec_t)node };

        cr_assert(broadcast_queue_of_ring(&q, &op));
    }
    cr_expect(eq(sz, q.count, 11), "one for each node of the ring");
    cr_expect(eq(i64, q.slot[broadcast_queue_first(&q)].op->stamp, 40));
    broadcast_queue_fini(&q);
}

/* There is a bound, and behind it everything still works. */
Test(broadcast_queue, the_queue_is_bounded)
{
    struct broadcast_queue q;
    uint16_t last = BROADCAST_QUEUE_NONE;
    size_t count = 0;

    broadcast_queue_init(&q);
    for (uint32_t i = 0; i < 70000; i++) {
        uint16_t slot =
            broadcast_queue_about(&q, BROADCAST_QUEUE_NONE, (uint16_t)i, GOSSIP_ALIVE, 0);

        if (slot == BROADCAST_QUEUE_NONE) {
            break;
        }
        last = slot;
        count++;
    }
    cr_expect(eq(sz, count, 2 * CLUSTER_MEMBERS_MAX + 2));
    cr_expect(eq(sz, q.count, count));
    broadcast_queue_drop(&q, last);
    cr_expect(broadcast_queue_about(&q, BROADCAST_QUEUE_NONE, 1, GOSSIP_ALIVE, 0) !=
              BROADCAST_QUEUE_NONE);
    broadcast_queue_fini(&q);
}
