/*
 * membership_ring.c - tests that nodes resolve missing and conflicting ring entries.
 */
#include "membership_net.h"

TestSuite(membership_ring, .init = setup, .fini = teardown);

/* Broadcasts end after a while. A node that missed one is synced when its ring digest differs. */
Test(membership_ring, missed_entries_are_recovered)
{
    cluster(4);
    world.cut[0][3] = world.cut[3][0] = world.cut[1][3] = world.cut[3][1] = true;
    world.cut[2][3] = world.cut[3][2] = true;
    struct membership_out out;

    membership_leave(world.node[2].control, true, world.now, &out);
    obey(2, &out);
    pass(6 * SEC); /* it waits for the node that receives nothing */
    stop(2);
    memset(world.cut, 0, sizeof world.cut);
    pass(30 * SEC);
    agree(3, 3);
}

/* ... well before the periodic exchange of full states. */
Test(membership_ring, different_digest_triggers_a_sync)
{
    cluster(4);
    pass(20 * SEC);
    stop(3);
    pass(10 * SEC);
    struct membership_out out;

    world.no_facts = true;
    cr_expect(
        eq(int, membership_remove_dead(world.node[0].control, id_of(3), world.now, &out), ERR_OK));
    obey(0, &out);
    cr_expect(eq(uint, places(0), 3));
    cr_expect(eq(uint, places(1), 4));
    pass(6 * SEC);
    agree(3, 3);
}

/* Node 0 receives a ring entry from node 1. */
static void
hears_fact(const struct ring_entry *op)
{
    struct gossip_message m = { .kind = GOSSIP_RING, .op = *op };
    struct gossip_codec_header h = { .label = gossip_codec_label("magpie"),
                                     .version = GOSSIP_CODEC_FORMAT,
                                     .from = id_of(1),
                                     .nonce = world.node[1].self.nonce,
                                     .sequence = 1 << 30 };
    struct cluster_addr from = addr_of(1);
    struct membership_out out;
    char packet[GOSSIP_PACKET_MAX];
    size_t n = gossip_codec_write_header(&h, packet, sizeof packet);

    n += gossip_codec_write(&m, packet + n, sizeof packet - n);
    membership_datagram(world.node[0].control, &from, slice_of(packet, n), world.now, &out);
    obey(0, &out);
}

/* No other node can remove its ring entry. */
Test(membership_ring, node_defends_its_own_ring_entry)
{
    cluster(3);
    pass(10 * SEC);
    hears_fact(&(struct ring_entry){ .kind = RING_ENTRY_REMOVED,
                                     .node = id_of(2),
                                     .proposer = id_of(1),
                                     .stamp = world.now + 3600 * SEC });
    pass(10 * SEC);
    agree(3, 3);
}

/* A stamp that could never be superseded is refused. */
Test(membership_ring, impossible_stamps_are_refused)
{
    cluster(2);
    hears_fact(&(struct ring_entry){ .kind = RING_ENTRY_PLACEMENT, .stamp = RING_STAMP_MAX + 1,
                                     .proposer = 5, .placement = RING_KETAMA_OAT, .replicas = 1 });
    cr_expect(eq(int, world.node[0].view->placement, RING_NATIVE));
    cr_expect(eq(i64, metric_get(&world.node[0].metrics, M_CLUSTER_REFUSED), 1));
    pass(SEC);
    agree(2, 2);
}

/* It comes from another cluster or an outage, and lacks the keys that it takes. */
Test(membership_ring, node_that_acts_without_having_copied_makes_the_others_compare)
{
    cluster(2);
    pass(10 * SEC);
    hears_fact(&(struct ring_entry){ .kind = RING_ENTRY_MEMBER,
                                     .node = id_of(2),
                                     .proposer = id_of(2),
                                     .stamp = world.now - 5 * SEC,
                                     .weight = 1,
                                     .state = RING_UP,
                                     .client_port = 11211,
                                     .host = "10.0.0.3" });
    pass(100 * MSEC);
    cr_expect(world.node[0].compared && !world.node[0].rejoined);
}

/* A clock that is wrong is no reason to fall. */
Test(membership_ring, far_future_clock_still_forms_a_cluster)
{
    world.now = 5000000000 * SEC;
    cluster(2);
    agree(2, 2);
    cr_expect(eq(int, world.node[1].view->placement, RING_NATIVE));
}
