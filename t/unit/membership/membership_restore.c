/*
 * membership_restore.c - tests the restart of a cluster from the data on its nodes.
 */
#include "effort.h"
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

static bool
hides_level_one(int i)
{
    return has_worth(i, WRITE_LEVEL_ONE, START_HIDDEN);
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

/* They hide their records for 30 s, since the missing node may have later writes. */
Test(membership_restore, nodes_serve_their_copies_after_an_outage_with_a_missing_node)
{
    outage(3, 0);
    start_again(0);
    start_again(1);
    pass(2 * SEC);
    cr_expect(eq(int, serving(0) + serving(1), 0));
    pass(8 * SEC);
    cr_expect(serving(0) && serving(1));
    pass(19 * SEC);
    cr_expect(hides_level_one(0) && hides_level_one(1));
    pass(2 * SEC);
    cr_expect(not(hides_level_one(0) || hides_level_one(1)));
    cr_expect(serving(0) && serving(1));
    cr_expect(lt(uint, 0, world.node[0].noted[MEMBERSHIP_OUTAGE]));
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
        pass(SEC);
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
        cr_expect(eq(int, serving(0), i > 0), "it waits until it has met a node");
    }
    for (int i = 0; i < 3; i++) {
        cr_expect(serving(i) && world.node[i].rejoined == (i == 2), "node %d", i);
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
Test(membership_restore, locked_out_node_with_records_waits_until_it_meets_another)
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
        pass(10 * SEC);
        cr_expect(eq(int, serving(0) + serving(1) + serving(2), i == 0 ? 0 : i + 1), "node %d", i);
        pass(i == 1 ? 290 * SEC : 10 * SEC);
    }
    for (int i = 0; i < 3; i++) {
        cr_expect(serving(i) && world.node[i].rejoined == (i == 2), "node %d", i);
    }
}

/* The third node is never repaired. */
Test(membership_restore, nodes_with_records_and_common_keys_serve_beside_a_locked_out_one)
{
    outage(3, 0);
    set(0, "join", "somewhere");
    for (int i = 0; i < 3; i++) {
        start_with_keys(i, i < 2 ? 1 : 2);
    }
    pass(10 * SEC);
    cr_expect(serving(0) && serving(1) && hides_level_one(0) && hides_level_one(1));
    pass(690 * SEC);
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

static void
set_unverified(bool has_any)
{
    struct membership_out out;

    world.node[0].offers_late = has_any;
    work(0, &out);
    obey(0, &out);
}

/* Node 0 compares for 30 s. Its saved ring is current, but a crash takes its last changes. */
Test(membership_restore, records_from_a_comparison_count_only_up_to_its_start)
{
    static const struct {
        unsigned records, counts; /* seconds after the comparison has begun */
        bool compares_again;
        const char *why;
    } row[] = {
        { 29, 0, false, "some of them were outdated then" },
        { 29, 0, true, "a second comparison does not hide the first" },
        { 35, 35, false, "they were all verified by then" },
    };

    for (size_t i = 0; i < sizeof row / sizeof *row; i++) {
        outage(0, 0);
        pass(100 * SEC);
        usec_t began = world.now;

        for (unsigned round = 0; round < 2; round++) {
            set_unverified(round == 0 || row[i].compares_again);
            pass(round == 0 ? 30 * SEC : SEC);
            set_unverified(false);
            pass(5 * SEC);
        }
        cr_assert(eq(i64, world.node[0].view->degraded_at, 0), "%s", row[i].why);
        stop(0);
        world.node[0].records_at = began + row[i].records * SEC;
        start_again(0);
        pass(100 * MSEC);
        usec_t counts = world.node[0].view->degraded_at - began;

        cr_expect(epsilon_eq(dbl, (double)counts / SEC, row[i].counts, 1), "%s", row[i].why);
        teardown();
        setup();
    }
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

/* -- new nodes --------------------------------------------------------------------------------- */

/* Ends a cluster of three nodes with quorum keys. Returns its vote_ring.cluster. */
static uint64_t
quorum_outage(void)
{
    uint64_t id;

    for (int i = 0; i < NODES; i++) {
        set(i, "replicas", "3");
        set(i, "write_level", "quorum");
        world.node[i].has_disk = i < 3;
    }
    cluster(3);
    id = world.node[0].view->quorum.ring.cluster;
    for (int i = 0; i < 3; i++) {
        stop(i);
    }
    set(0, "join", "somewhere");
    pass(SEC);
    return id;
}

static void
expect_one_cluster(uint64_t id, unsigned count)
{
    agree(count, count);
    for (unsigned i = 0; i < count; i++) {
        cr_expect(eq(u64, world.node[i].view->quorum.ring.cluster, id), "node %u", i);
        cr_expect(not(world.node[i].view->quorum.lacks_lease), "node %u", i);
    }
}

Test(membership_restore, new_nodes_wait_with_the_nodes_that_have_records)
{
    uint64_t id = quorum_outage();

    start_again(0);
    start_again(3);
    start_again(4);
    pass(2 * SEC);
    cr_expect(not(serving(0) || serving(3) || serving(4)));
    cr_expect(eq(uint, world.node[3].noted[MEMBERSHIP_AWAITS], 1));
    start_again(1);
    start_again(2);
    pass(10 * SEC);
    expect_one_cluster(id, 5);
    for (int i = 0; i < 5; i++) {
        cr_expect(eq(int, world.node[i].rejoined, i >= 3), "node %d", i);
    }
}

Test(membership_restore, new_node_copies_from_the_nodes_that_have_given_up_waiting)
{
    uint64_t id = quorum_outage();

    start_again(0);
    start_again(1);
    start_again(3);
    pass(45 * SEC);
    cr_expect(serving(0) && serving(1) && !world.node[0].rejoined && world.node[3].rejoined);
    start_again(2);
    pass(10 * SEC);
    expect_one_cluster(id, 4);
}

Test(membership_restore, member_without_its_disk_resyncs_from_those_that_have_theirs)
{
    uint64_t id = quorum_outage();

    world.node[0].has_disk = false;
    for (int i = 0; i < 3; i++) {
        start_again(i);
    }
    pass(15 * SEC);
    expect_one_cluster(id, 3);
    cr_expect(world.node[0].rejoined && !world.node[1].rejoined && !world.node[2].rejoined);
}

Test(membership_restore, new_node_serves_alone_if_the_waiting_node_stays_away)
{
    (void)quorum_outage();
    start_again(0);
    start_again(3);
    pass(SEC);
    stop(0);
    pass(2 * SEC);
    cr_expect(not(serving(3)));
    pass(SEC * 13);
    cr_expect(serving(3));
}

Test(membership_restore, new_node_that_has_served_alone_does_not_replace_the_cluster)
{
    uint64_t id = quorum_outage();

    start_again(3);
    pass(5 * SEC);
    cr_expect(serving(3) && world.node[3].view->quorum.lacks_lease, "it is not one of its seeds");
    start_again(0);
    pass(25 * SEC);
    cr_expect(serving(0) && hides(0) && world.node[0].view->quorum.lacks_lease);
    start_again(1);
    start_again(2);
    pass(30 * SEC);
    expect_one_cluster(id, 4);
    for (int i = 0; i < 4; i++) {
        cr_expect(eq(int, world.node[i].rejoined, i > 0), "node %d", i);
        cr_expect(not(hides(i) || world.node[i].noted[MEMBERSHIP_LOST_WRITES]), "node %d", i);
    }
}

Test(membership_restore, first_node_serves_quorum_keys_once_it_is_or_meets_a_seed)
{
    for (int i = 0; i < 4; i++) {
        set(i, "write_level", "quorum");
    }
    start(0);
    seeds(0, 0, 1);
    start(1);
    seeds(1, 2, 3);
    start(3);
    seeds(3, 4, 5);
    membership_call_ended(world.node[3].control, &(struct addr){ .port = 1 }, id_of(3));
    pass(5 * SEC);
    cr_expect(serving(0) && !world.node[0].view->quorum.lacks_lease, "it is its own seed");
    cr_expect(serving(3) && !world.node[3].view->quorum.lacks_lease, "under another address");
    cr_expect(serving(1) && world.node[1].view->quorum.lacks_lease);
    start(2);
    seeds(2, 1, 2);
    pass(5 * SEC);
    cr_expect(serving(2) && !world.node[1].view->quorum.lacks_lease, "its seed has joined");
}

/* Node 3 has weight 0. It outlives the other nodes, and so their ring does. */
Test(membership_restore, nodes_without_disks_do_not_wait_for_each_other, LONG_ONLY)
{
    static const usec_t apart[] = { 0, MSEC, 20 * MSEC, 300 * MSEC };

    for (size_t k = 0; k < 2 * (sizeof apart / sizeof *apart); k++) {
        teardown();
        setup();
        for (int i = 0; i < 4; i++) {
            set(i, "write_level", k % 2 ? "quorum" : "one");
            set(i, "replicas", "3");
        }
        set(3, "weight", "0");
        for (int run = 0; run < 2; run++) {
            usec_t began = world.now;

            for (int i = 3 - run; i >= 0; i--) {
                start(i);
                seeds(i, 0, 4);
                pass(apart[k / 2]);
            }
            while (!(serving(0) && serving(1) && serving(2)) && world.now < began + 5 * SEC) {
                pass(10 * MSEC);
            }
            cr_expect(lt(i64, world.now - began, 2 * SEC), "row %zu, run %d", k, run);
            pass(5 * SEC);
            for (int i = 0; i < 3; i++) {
                cr_expect(eq(uint, world.node[i].noted[MEMBERSHIP_AWAITS], 0), "row %zu", k);
                stop(i);
            }
            pass(SEC);
        }
    }
}

/* Node 3 has the only records of the keys that it shared with node 0. It serves them only after the
 * ring has given them a new owner, which found no primary to copy from. */
Test(membership_restore, all_compare_if_the_last_owner_of_keys_serves_after_their_ring_change)
{
    uint64_t round;

    cluster_with_copies(4);
    world.node[3].copies_late = true;
    partition("aaab");
    pass(10 * SEC);
    partition("");
    pass(10 * SEC);
    stop(0);
    pass(10 * SEC);
    cr_assert(world.node[1].view->orphans);
    round = world.node[1].view->compare_round;
    world.node[3].copies_late = false;
    pass(10 * SEC);
    agree(3, 3);
    cr_expect(lt(u64, round, world.node[1].view->compare_round));
}
