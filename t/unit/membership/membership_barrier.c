/*
 * membership_barrier.c - tests the ring barrier beside a link that is cut or hangs.
 */
#include "membership_net.h"

TestSuite(membership_barrier, .init = setup, .fini = teardown);

/* Checks that the node comes to serve soon, and that no barrier times out. */
static void
expect_start(int i, unsigned nodes)
{
    start_again(i);
    pass(3 * SEC);
    cr_expect(serving(i));
    agree(nodes, nodes);
    for (int k = 0; k < NODES; k++) {
        cr_expect(zero(i64, metric_get(&world.node[k].metrics, M_CLUSTER_DISAGREED)), "node %d", k);
    }
}

Test(membership_barrier, node_joins_beside_a_cut_link)
{
    cluster_with_copies(3);
    world.cut[3][1] = world.cut[1][3] = true;
    expect_start(3, 4);
}

Test(membership_barrier, node_restarts_beside_a_link_that_is_cut_in_one_direction)
{
    cluster_with_copies(4);
    stop_cleanly(3, false);
    world.cut[1][3] = true;
    expect_start(3, 4);
}

/* Gives node 0 a datagram of a sender with many copies of a request. Returns how many it relays. */
static unsigned
relayed(node_id sender, node_id from, node_id to)
{
    struct membership *c = world.node[0].control;
    struct gossip_message m = { .kind = GOSSIP_RELAYED,
                                .seq = GOSSIP_AGREE,
                                .from = from,
                                .id = to,
                                .ring_digest = c->digest };
    struct gossip_codec_header h = { .label = c->label,
                                     .version = GOSSIP_CODEC_FORMAT,
                                     .identity = membership_identity(c),
                                     .from = sender,
                                     .nonce = world.node[1].self.nonce };
    char bytes[GOSSIP_PACKET_MAX];
    size_t len = gossip_codec_write_header(&h, bytes, sizeof bytes);
    struct addr source = addr_of(5);
    struct membership_out out;
    unsigned count = 0;

    for (int i = 0; i < 20; i++) {
        len += gossip_codec_write(&m, bytes + len, sizeof bytes - len);
    }
    membership_datagram(c, &source, slice_of(bytes, len), world.now, &out);
    for (size_t i = 0; i < out.send_count; i++) {
        cr_expect(ne(int, node_at(&out.send[i].addr), 5), "only members get datagrams");
        count += has_message(out.send[i].bytes, GOSSIP_RELAYED);
    }
    obey(0, &out);
    return count;
}

Test(membership_barrier, datagram_is_relayed_once_and_only_between_members)
{
    cluster(4);
    cr_expect(eq(uint, relayed(id_of(1), id_of(1), id_of(2)), 1));
    cr_expect(eq(uint, relayed(id_of(1), id_of(2), id_of(0)), 1), "the answer");
    cr_expect(zero(uint, relayed(id_of(1), id_of(3), id_of(2))), "a second relay");
    cr_expect(zero(uint, relayed(0xbad, 0xbad, id_of(2))), "from a stranger");
    cr_expect(zero(uint, relayed(id_of(1), id_of(1), 0xbad)), "to a stranger");
    member_level_set(&world.node[2].control->self, CAN_RELAYS - 1);
    membership_announce(world.node[2].control, world.now);
    pass(SEC);
    cr_expect(zero(uint, relayed(id_of(1), id_of(1), id_of(2))), "to an older release");
}

Test(membership_barrier, relay_does_not_confirm_for_a_node_that_has_not_applied_the_ring)
{
    cluster_with_copies(3);
    world.node[1].unacked = 1;
    world.cut[3][1] = world.cut[1][3] = true;
    start_again(3);
    pass(3 * SEC);
    cr_expect(not(serving(3)));
    world.node[1].unacked = 0;
    pass(2 * SEC);
    cr_expect(serving(3));
}

/* Only then does the primary try another route, or report the missed writes. */
Test(membership_barrier, returning_node_waits_for_unacknowledged_writes_beyond_peer_timeout)
{
    cluster_with_copies(3);
    set(3, "peer_timeout", "30s");
    world.node[1].unacked = 1;
    start_again(3);
    pass(35 * SEC);
    cr_expect(zero(i64, metric_get(&world.node[3].metrics, M_CLUSTER_DISAGREED)));
    cr_expect(not(serving(3)));
    pass(60 * SEC);
    cr_expect(serving(3));
}
