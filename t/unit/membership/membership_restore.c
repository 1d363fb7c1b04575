/*
 * membership_restore.c - tests the restart of a cluster from the data on its nodes.
 */
#include "membership_net.h"

TestSuite(membership_restore, .init = setup, .fini = teardown);

static void
outage(int count, usec_t apart)
{
    for (int i = 0; i < NODES; i++) {
        set(i, "replicas", "2");
    }
    cluster(3);
    for (int i = 0; i < NODES; i++) {
        world.node[i].has_disk = true;
    }
    for (int i = 0; i < count; i++) {
        stop(i);
        pass(apart);
    }
    pass(SEC);
}

/* After a power failure each node serves its own data again, and none needs a full resync. */
Test(membership_restore, full_restart_keeps_all_data)
{
    outage(3, 0);
    for (int i = 0; i < 3; i++) {
        start_again(i);
        pass(SEC);
        cr_expect(eq(int, serving(i), i == 2), "node %d waits for the last one", i);
    }
    pass(SEC);
    for (int i = 0; i < 3; i++) {
        cr_expect(serving(i) && !world.node[i].rejoined, "node %d", i);
    }
}

/* They wait first, since the missing node may have later writes. */
Test(membership_restore, nodes_serve_their_copies_after_an_outage_with_a_missing_node)
{
    outage(3, 0);
    start_again(0);
    start_again(1);
    pass(25 * SEC);
    cr_expect(eq(int, serving(0) + serving(1), 0));
    pass(15 * SEC);
    cr_expect(serving(0) && serving(1));
    cr_expect(gt(uint, world.node[0].noted[MEMBERSHIP_OUTAGE], 0));
    cr_expect(world.node[0].compared && world.node[1].compared);
    cr_expect(not(world.node[0].rejoined || world.node[1].rejoined));
    agree(3, 2);
    start_again(2);
    pass(10 * SEC);
    agree(3, 3);
    cr_expect(world.node[2].rejoined);
}

static void
start_with_keys(int i, int keys)
{
    world.keys[i] = keys;
    start_again(i);
}

/* Each was given a new key of its own.  With a common one they go on with what they had, however
 * long it took to see that, and one after the other. */
Test(membership_restore, locked_out_node_keeps_its_data)
{
    outage(3, 0);
    set(0, "join", "somewhere");
    for (int i = 0; i < 3; i++) {
        start_with_keys(i, i + 1);
        pass(20 * SEC);
    }
    pass(600 * SEC);
    for (int i = 0; i < 3; i++) {
        cr_expect(membership_is_locked_out(world.node[i].control), "node %d", i);
    }
    for (int i = 0; i < 3; i++) {
        stop(i);
        pass(i < 2 ? 100 * SEC : 5 * SEC);
        cr_expect(i == 2 || !serving(2), "it does not forget that there were others");
        start_with_keys(i, 9);
        pass(i == 0 ? 100 * SEC : 20 * SEC);
    }
    for (int i = 0; i < 3; i++) {
        cr_expect(serving(i) && !world.node[i].rejoined, "node %d", i);
        cr_expect(eq(int, membership_is_locked_out(world.node[i].control), false));
    }
}

/* One of three was started with an old key. */
Test(membership_restore, locked_out_node_forms_no_cluster_of_its_own)
{
    for (int disk = 0; disk < 2; disk++) {
        teardown();
        setup();
        outage(1, 0);
        set(0, "join", "somewhere");
        world.node[0].has_disk = disk != 0;
        start_with_keys(0, 1);
        pass(300 * SEC);
        cr_expect(eq(int, membership_phase(world.node[0].control), PHASE_JOINING));
        cr_expect(serving(1) && serving(2));
        stop(0);
        start_with_keys(0, 0);
        pass(10 * SEC);
        cr_expect(serving(0) && serving(1) && serving(2));
    }
}

/* Two of three are given the right keys, and the third a while later. */
Test(membership_restore, locked_out_node_with_records_waits)
{
    outage(3, 0);
    set(0, "join", "somewhere");
    for (int i = 0; i < 3; i++) {
        start_with_keys(i, i + 1);
    }
    pass(60 * SEC);
    for (int i = 0; i < 3; i++) {
        stop(i);
        pass(2 * SEC);
        start_with_keys(i, 9);
        pass(i == 1 ? 300 * SEC : 20 * SEC);
    }
    for (int i = 0; i < 3; i++) {
        cr_expect(serving(i) && !world.node[i].rejoined, "node %d", i);
    }
}

/* ... but not forever, if that node is never repaired. */
Test(membership_restore, locked_out_node_with_records_continues_eventually)
{
    outage(3, 0);
    set(0, "join", "somewhere");
    for (int i = 0; i < 3; i++) {
        start_with_keys(i, i < 2 ? 1 : 2);
    }
    pass(500 * SEC);
    cr_expect(eq(int, serving(0) + serving(1) + serving(2), 0));
    pass(200 * SEC);
    cr_expect(serving(0) && serving(1) && !serving(2));
}

/* One of three nodes has a wrong key, and none has data to lose. */
Test(membership_restore, node_with_wrong_key_blocks_no_peer)
{
    start_with_keys(2, 2);
    start_with_keys(0, 1);
    pass(5 * SEC);
    cr_expect(membership_is_locked_out(world.node[0].control));
    start_with_keys(1, 1);
    pass(20 * SEC);
    cr_expect(serving(0) && serving(1));
    cr_expect(eq(int, membership_is_locked_out(world.node[0].control), false));
    stop(2);
    start_with_keys(2, 1);
    pass(10 * SEC);
    cr_expect(serving(0) && serving(1) && serving(2));
}

/* The last one to end acted for the keys of the others. */
Test(membership_restore, node_that_crashed_earlier_does_not_resume)
{
    outage(3, 10 * SEC);
    for (int i = 0; i < 3; i++) {
        start_again(i);
    }
    pass(60 * SEC);
    for (int i = 0; i < 3; i++) {
        cr_expect(serving(i), "node %d", i);
    }
    cr_expect(world.node[0].rejoined && world.node[1].rejoined);
}

Test(membership_restore, node_restarted_alone_verifies_its_records)
{
    outage(1, 0);
    start_again(0);
    pass(100 * MSEC);
    cr_expect(world.node[0].rejoined);
    pass(10 * SEC);
    cr_expect(serving(0) && serving(1) && serving(2));
    cr_expect(eq(int, world.node[1].rejoined + world.node[2].rejoined, 0));
}

/* A node hears that another one is there, and nothing of the ring. */
static void
hear_of(int i, int peer)
{
    struct member_info info = shown(peer, peer)->info;
    struct gossip_message m = { .kind = GOSSIP_ALIVE, .info = &info };
    struct gossip_codec_header h = { .label = gossip_codec_label("magpie"),
                                     .version = GOSSIP_CODEC_FORMAT,
                                     .from = info.id,
                                     .nonce = info.nonce,
                                     .sequence = 1 << 30 };
    struct membership_out out;
    char packet[GOSSIP_PACKET_MAX];
    size_t n = gossip_codec_write_header(&h, packet, sizeof packet);

    n += gossip_codec_write(&m, packet + n, sizeof packet - n);
    membership_datagram(world.node[i].control, &info.addr, slice_of(packet, n), world.now, &out);
    obey(i, &out);
}

/* A restarted node learns of a live peer before it has that peer's ring entries. If it joined the
 * ring then, it would be an empty primary of the peer's keys. */
Test(membership_restore, restarted_node_waits_for_the_ring_of_a_live_peer)
{
    outage(2, 0);
    pass(10 * SEC);
    cr_assert(serving(2));
    world.cut[0][2] = world.cut[2][0] = world.cut[1][2] = world.cut[2][1] = true;
    start_again(0);
    start_again(1);
    pass(100 * MSEC);
    hear_of(0, 2);
    pass(100 * MSEC);
    cr_expect(eq(int, membership_phase(world.node[0].control), PHASE_JOINING));
    world.cut[0][2] = world.cut[2][0] = world.cut[1][2] = world.cut[2][1] = false;
    world.deaf[0] = world.deaf[1] = true;
    pass(SEC);
    cr_expect(shown(0, 2)->serving, "it asks for them");
    world.deaf[0] = world.deaf[1] = false;
    pass(20 * SEC);
    cr_expect(serving(0) && serving(1) && serving(2));
    cr_expect(not(world.node[2].rejoined));
}

/* Nodes 0 and 1 were the only owners of some keys. Either may have the older value of one. */
Test(membership_restore, owners_that_return_together_repair_each_other)
{
    for (usec_t apart = 0; apart <= 2 * MSEC; apart += MSEC / 2) {
        bool repairs = false;

        teardown();
        setup();
        cluster_with_copies(5);
        world.node[0].has_disk = world.node[1].has_disk = true;
        stop(0);
        stop(1);
        pass(10 * MSEC);
        world.node[0].copies_late = world.node[1].copies_late = true;
        start_again(0);
        start_again(1);
        pass(3 * SEC);
        for (usec_t time = 0; time < 3 * SEC; time += MSEC / 20) {
            for (int i = 0; i < 2; i++) {
                struct one *n = &world.node[i];

                if (time == i * apart) {
                    n->copies_late = false;
                    n->wake = world.now;
                }
                repairs |= n->view->copies != 0 && shown(i, !i)->serving &&
                           shown(i, !i)->is_behind;
            }
            pass(MSEC / 20);
        }
        agree(5, 5);
        cr_expect(repairs, "their resyncs end %d us apart", (int)apart);
        cr_expect(not(shown(0, 1)->is_behind || shown(1, 0)->is_behind), "once is enough");
    }
}
