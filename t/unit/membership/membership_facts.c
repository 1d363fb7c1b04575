/*
 * membership_facts.c - tests the ring beside nodes of release 0.1.0, and the switch to voters.
 */
#include "membership_net.h"

TestSuite(membership_facts, .init = setup, .fini = teardown);

/* Broadcasts end after a while. A node that missed one is synced when its ring digest differs. */
Test(membership_facts, missed_entries_are_recovered)
{
    cluster_of_old_nodes(4);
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
Test(membership_facts, different_digest_triggers_a_sync)
{
    cluster_of_old_nodes(4);
    pass(20 * SEC);
    stop(3);
    pass(10 * SEC);
    struct membership_out out;

    world.lost = GOSSIP_RING;
    cr_expect(
        eq(int, membership_remove_dead(world.node[0].control, id_of(3), world.now, &out), ERR_OK));
    obey(0, &out);
    cr_expect(eq(uint, places(0), 3));
    cr_expect(eq(uint, places(1), 4));
    pass(10 * SEC); /* 3 s of quiet, then one check in 3 s for each of the two other nodes */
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
    struct addr from = addr_of(1);
    struct membership_out out;
    char packet[GOSSIP_PACKET_MAX];
    size_t n = gossip_codec_write_header(&h, packet, sizeof packet);

    n += gossip_codec_write(&m, packet + n, sizeof packet - n);
    membership_datagram(world.node[0].control, &from, slice_of(packet, n), world.now, &out);
    obey(0, &out);
}

/* No other node can remove its ring entry. */
Test(membership_facts, node_defends_its_own_ring_entry)
{
    cluster_of_old_nodes(3);
    pass(10 * SEC);
    hears_fact(&(struct ring_entry){ .kind = RING_ENTRY_REMOVED,
                                     .node = id_of(2),
                                     .proposer = id_of(1),
                                     .stamp = world.now + 3600 * SEC });
    pass(10 * SEC);
    agree(3, 3);
}

/* A stamp that could never be superseded is refused. */
Test(membership_facts, impossible_stamps_are_refused)
{
    cluster_of_old_nodes(2);
    hears_fact(&(struct ring_entry){ .kind = RING_ENTRY_PLACEMENT, .stamp = RING_STAMP_MAX + 1,
                                     .proposer = 5, .placement = RING_KETAMA_OAT, .replicas = 1 });
    cr_expect(eq(int, world.node[0].view->placement, RING_NATIVE));
    cr_expect(eq(i64, metric_get(&world.node[0].metrics, M_CLUSTER_REFUSED), 1));
    pass(SEC);
    agree(2, 2);
}

/* It comes from another cluster or an outage, and lacks the keys that it takes. */
Test(membership_facts, node_that_acts_without_having_copied_makes_the_others_compare)
{
    cluster_of_old_nodes(2);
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
Test(membership_facts, far_future_clock_still_forms_a_cluster)
{
    world.now = 5000000000 * SEC;
    cluster_of_old_nodes(2);
    agree(2, 2);
    cr_expect(eq(int, world.node[1].view->placement, RING_NATIVE));
}

/* -- upgrades ---------------------------------------------------------------------------------- */

static bool
is_voted(int i)
{
    return world.node[i].view->quorum.ring.generation != 0;
}

static void
restart_as(int i, bool is_old)
{
    struct membership_out out;

    membership_leave(world.node[i].control, false, world.now, &out);
    obey(i, &out);
    pass(2 * SEC);
    stop(i);
    world.node[i].is_old = is_old;
    start_again(i);
    pass(10 * SEC);
}

static void
expect_voted(int count, bool voted)
{
    agree((unsigned)count, (unsigned)count);
    for (int i = 0; i < count; i++) {
        cr_expect(eq(int, is_voted(i), voted), "node %d", i);
    }
}

Test(membership_facts, voters_take_over_the_same_ring_after_the_last_upgrade)
{
    uint64_t digest;

    world.node[2].is_old = true;
    cluster_with_copies(3);
    expect_voted(3, false);
    stop(2);
    world.node[2].is_old = false;
    start_again(2);
    pass(SEC);
    expect_voted(3, false);
    digest = world.node[0].view->ring_digest;
    world.node[0].compared = world.node[1].compared = world.node[2].compared = false;
    pass(10 * SEC);
    expect_voted(3, true);
    for (int i = 0; i < 3; i++) {
        cr_expect(eq(u64, world.node[i].view->quorum.ring.digest, digest));
        cr_expect(not(world.node[i].compared), "the switch costs node %d nothing", i);
    }
}

/* The first node founds the next series, and has forgotten the last one. */
Test(membership_facts, downgraded_node_brings_the_facts_back)
{
    for (int i = 0; i < 2; i++) {
        cluster_with_copies(3);
        set(0, "join", "somewhere");
        expect_voted(3, true);
        restart_as(i, true);
        expect_voted(3, false);
        restart_as(i, false);
        expect_voted(3, true);
        cr_expect(eq(u64, world.node[2].view->quorum.ring.generation, 2));
        teardown();
        setup();
    }
}

Test(membership_facts, ring_from_before_the_facts_does_not_come_back)
{
    cluster_with_copies(5);
    for (int i = 0; i < 4; i++) {
        world.cut[i][4] = world.cut[4][i] = true;
    }
    restart_as(1, true);
    stop(1);
    world.node[1].is_old = false;
    start_again(1);
    pass(SEC);
    cr_assert(is_voted(4) && !is_voted(2) && !shown(2, 4)->serving);
    world.node[4].copies_late = true;
    memset(world.cut, 0, sizeof world.cut);
    for (int i = 0; i < 2000; i++) {
        pass(10 * MSEC);
        cr_assert(not(shown(2, 4)->serving));
    }
    world.node[4].copies_late = false;
    pass(10 * SEC);
    expect_voted(5, true);
}

/* It may run behind a partition, and change the ring there. */
Test(membership_facts, dead_old_node_keeps_the_facts_until_it_leaves_the_ring)
{
    world.node[2].is_old = true;
    cluster_with_copies(3);
    stop(2);
    pass(30 * SEC);
    cr_expect(not(is_voted(0)));
    pass(60 * SEC);
    expect_voted(2, true);
}

Test(membership_facts, saved_rings_of_old_nodes_become_the_first_agreed_ring)
{
    for (int i = 0; i < 3; i++) {
        world.node[i].has_disk = world.node[i].is_old = true;
    }
    cluster_with_copies(3);
    set(0, "join", "somewhere");
    for (int i = 0; i < 3; i++) {
        stop(i);
        world.node[i].is_old = false;
    }
    for (int i = 0; i < 3; i++) {
        start_again(i);
    }
    pass(10 * SEC);
    expect_voted(3, true);
    cr_expect(not(world.node[0].rejoined || world.node[1].rejoined || world.node[2].rejoined));
}

Test(membership_facts, ring_of_a_smaller_cluster_does_not_replace_the_facts)
{
    start(3);
    pass(5 * SEC);
    cr_assert(is_voted(3));
    world.node[2].is_old = true;
    cluster(3);
    stop(2);
    world.node[2].is_old = false;
    start_again(2);
    pass(SEC);
    cr_assert(not(is_voted(0)));
    seeds(3, 0, 1);
    pass(15 * SEC);
    expect_voted(4, true);
    cr_expect(not(world.node[0].rejoined || world.node[1].rejoined));
}

/* -- without UDP ------------------------------------------------------------------------------- */

Test(membership_facts, cluster_without_udp_forms_and_fails_over_by_facts)
{
    for (int i = 0; i < 3; i++) {
        world.deaf[i] = true;
    }
    cluster_with_copies(3);
    pass(120 * SEC);
    expect_voted(3, false);
    cr_expect(lt(uint, 0, world.node[1].noted[MEMBERSHIP_STALLED] +
                           world.node[2].noted[MEMBERSHIP_STALLED]));
    stop(2);
    pass(40 * SEC);
    agree(3, 2);
    memset(world.deaf, 0, sizeof world.deaf);
    pass(660 * SEC);
    expect_voted(2, true);
}

Test(membership_facts, quorum_keys_keep_the_voters_even_if_they_do_not_answer)
{
    struct membership_out out;

    set(0, "write_level", "quorum");
    cluster_with_copies(3);
    world.lost = GOSSIP_VOTE;
    membership_leave(world.node[2].control, true, world.now, &out);
    obey(2, &out);
    pass(9 * SEC);
    expect_voted(3, true);
    pass(2 * SEC);
    cr_expect(membership_has_left(world.node[2].control), "a stop does not wait forever");
}

Test(membership_facts, pause_of_the_network_is_no_sign_of_blocked_udp)
{
    struct membership_out out;

    cluster_with_copies(3);
    partition("aab");
    membership_leave(world.node[2].control, true, world.now, &out);
    obey(2, &out);
    pass(8 * SEC);
    cr_expect(zero(uint, world.node[2].noted[MEMBERSHIP_STALLED]));
}
