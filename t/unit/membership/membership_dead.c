/*
 * membership_dead.c - tests the removal of dead members from the ring.
 */
#include "membership_net.h"

TestSuite(membership_dead, .init = setup, .fini = teardown);

Test(membership_dead, long_dead_node_is_removed_from_the_ring)
{
    for (int i = 0; i < 3; i++) {
        set(i, "auto_forget", "60s");
    }
    cluster(3);
    stop(2);
    pass(55 * SEC);
    agree(3, 2);
    pass(20 * SEC);
    agree(2, 2);
    int64_t forgot = metric_get(&world.node[0].metrics, M_CLUSTER_FORGOTTEN) +
                     metric_get(&world.node[1].metrics, M_CLUSTER_FORGOTTEN);

    cr_expect(eq(i64, forgot, 1), "one says so, the others are told");
    /* It comes back, and is in the ring again. */
    start(2);
    seeds(2, 0, 2);
    pass(5 * SEC);
    agree(3, 3);
}

static void
expect_dead(int count, int dead)
{
    for (int i = 0; i < count; i++) {
        cr_expect(eq(i64, metric_get(&world.node[i].metrics, M_CLUSTER_DEAD), dead), "node %d", i);
    }
}

/* Node 2 of three has been dead for longer than auto_forget. */
static void
one_is_replaced(void)
{
    for (int i = 0; i < 3; i++) {
        set(i, "auto_forget", "20s");
    }
    cluster(3);
    stop(2);
    pass(60 * SEC);
    agree(2, 2);
    expect_dead(2, 1);
}

Test(membership_dead, death_outlasts_a_rolling_restart_and_ends_by_a_call)
{
    const struct view *v;
    usec_t since;

    world.node[2].has_disk = true;
    one_is_replaced();
    v = world.node[1].view;
    since = v->node[view_find(v, id_of(2))].since;
    for (int i = 0; i < 2; i++) {
        stop(i);
        start(i);
        seeds(i, 0, 2);
        pass(10 * SEC);
    }
    expect_dead(2, 1);
    v = world.node[1].view;
    cr_expect(lt(i64, llabs(v->node[view_find(v, id_of(2))].since - since), SEC));
    start(2); /* without seeds: the others have to call it */
    pass(120 * SEC);
    agree(3, 3);
    expect_dead(3, 0);
}

Test(membership_dead, removed_member_stays_removed_after_restart)
{
    struct membership_out out;

    one_is_replaced();
    cr_expect(
        eq(int, membership_remove_dead(world.node[0].control, id_of(2), world.now, &out), ERR_OK));
    obey(0, &out);
    pass(SEC);
    expect_dead(2, 0);
    stop(0);
    start(0);
    seeds(0, 0, 2);
    pass(40 * SEC);
    expect_dead(2, 0);
}

/* After a long isolation a node finds that it was removed, and joins the ring again. */
Test(membership_dead, live_node_that_was_removed_rejoins)
{
    for (int i = 0; i < 3; i++) {
        set(i, "auto_forget", i < 2 ? "20s" : "10m"); /* it does not give the others up */
    }
    cluster(3);
    for (int i = 0; i < 2; i++) {
        world.cut[i][2] = world.cut[2][i] = true;
    }
    pass(60 * SEC);
    cr_expect(eq(uint, places(0), 2));
    memset(world.cut, 0, sizeof world.cut);
    cr_expect(not(world.node[2].compared));
    pass(60 * SEC);
    agree(3, 3);
    /* The majority has served its keys meanwhile. */
    cr_expect(world.node[2].compared && world.node[2].rejoined);
    cr_expect(not(world.node[0].rejoined || world.node[1].rejoined));
}

/* A node joined and left while another was isolated, so the isolated node's keys may have had
 * another owner. */
Test(membership_dead, ring_change_during_isolation_triggers_comparison)
{
    struct membership_out out;

    cluster(3);
    pass(10 * SEC);
    world.cut[0][2] = world.cut[2][0] = world.cut[1][2] = world.cut[2][1] = true;
    pass(30 * SEC);
    start(3);
    seeds(3, 0, 2);
    pass(10 * SEC);
    membership_leave(world.node[3].control, true, world.now, &out);
    obey(3, &out);
    pass(SEC);
    stop(3);
    cr_expect(not(world.node[2].compared));
    memset(world.cut, 0, sizeof world.cut);
    pass(30 * SEC);
    agree(3, 3);
    cr_expect(world.node[2].compared);
    cr_expect(not(world.node[0].rejoined));
}

/* Comparing costs a walk of the whole store. */
Test(membership_dead, join_makes_no_other_node_compare)
{
    cluster(2);
    pass(60 * SEC);
    start(2);
    seeds(2, 0, 1);
    pass(5 * SEC);
    agree(3, 3);
    cr_expect(not(world.node[0].compared || world.node[1].compared));
}

Test(membership_dead, zero_timeout_never_removes)
{
    for (int i = 0; i < 3; i++) {
        set(i, "auto_forget", "0");
    }
    cluster(3);
    stop(2);
    pass(3600 * SEC);
    agree(3, 2);
}

/* A node that is in the ring and that gossip has never heard of. */
Test(membership_dead, entry_of_unknown_member_is_removed_too)
{
    for (int i = 0; i < 3; i++) {
        set(i, "auto_forget", "60s");
    }
    cluster_of_old_nodes(3);
    struct membership_out out;
    struct gossip_message m = { .kind = GOSSIP_RING };
    struct gossip_codec_header h = { .label = gossip_codec_label("magpie"),
                                     .version = GOSSIP_CODEC_FORMAT,
                                     .from = id_of(5),
                                     .nonce = 1,
                                     .sequence = 1 };
    struct addr from = addr_of(5);
    char packet[GOSSIP_PACKET_MAX];
    size_t n;

    m.op = (struct ring_entry){ .kind = RING_ENTRY_MEMBER, .node = 77, .stamp = world.now,
                                .proposer = 77, .client_port = 1, .weight = 1, .host = "ghost" };
    n = gossip_codec_write_header(&h, packet, sizeof packet);
    n += gossip_codec_write(&m, packet + n, sizeof packet - n);
    membership_datagram(world.node[0].control, &from, slice_of(packet, n), world.now, &out);
    obey(0, &out);
    pass(10 * SEC);
    agree(4, 3);
    pass(70 * SEC);
    agree(3, 3);
}

Test(membership_dead, operator_removes_a_dead_node)
{
    struct membership_out out;
    struct membership *c;

    cluster(3);
    c = world.node[0].control;
    cr_expect(eq(int, membership_remove_dead(c, 12345, world.now, &out), ERR_UNKNOWN));
    obey(0, &out);
    cr_expect(eq(int, membership_remove_dead(c, 0, world.now, &out), ERR_UNKNOWN));
    obey(0, &out);
    cr_expect(eq(int, membership_remove_dead(c, id_of(0), world.now, &out), ERR_DENIED));
    obey(0, &out);
    cr_expect(eq(int, membership_remove_dead(c, id_of(2), world.now, &out), ERR_DENIED));
    obey(0, &out);
    stop(2);
    pass(10 * SEC);
    cr_expect(eq(int, membership_remove_dead(c, id_of(2), world.now, &out), ERR_OK));
    obey(0, &out);
    pass(3 * SEC);
    agree(2, 2);
}

/* The others rebuild a node's replicas before its ring entry is removed. Otherwise the ring would
 * name owners that store nothing. */
Test(membership_dead, operator_removes_a_node_that_had_replicas)
{
    struct membership_out out;
    uint16_t k;

    cluster_with_copies(4);
    world.node[1].copies_late = true;
    stop(3);
    pass(10 * SEC);
    agree(4, 3);
    cr_expect(
        eq(int, membership_remove_dead(world.node[0].control, id_of(3), world.now, &out), ERR_OK));
    obey(0, &out);
    pass(3 * SEC);
    agree(4, 3);
    k = view_find(world.node[2].view, id_of(3));
    cr_assert(ne(uint, k, VIEW_NO_NODE));
    cr_expect(eq(int, world.node[2].view->node[k].place, RING_REPLACED));
    world.node[1].copies_late = false;
    pass(2 * SEC);
    agree(3, 3);
}

/* It was only away: nothing comes of it. */
Test(membership_dead, removed_node_may_rejoin)
{
    struct membership_out out;

    cluster_with_copies(4);
    world.node[1].copies_late = true;
    stop(3);
    pass(5 * SEC);
    cr_expect(
        eq(int, membership_remove_dead(world.node[0].control, id_of(3), world.now, &out), ERR_OK));
    obey(0, &out);
    pass(SEC);
    start(3);
    seeds(3, 0, 3);
    pass(SEC);
    world.node[1].copies_late = false;
    pass(5 * SEC);
    agree(4, 4);
}

/* A flush_all below grown_at is ignored as the new node's: replica_apply.c. */
Test(membership_dead, growth_does_not_hide_a_flush_of_a_member_that_is_away)
{
    usec_t stopped_at;

    cluster(3);
    pass(10 * SEC);
    stopped_at = world.now;
    stop(2);
    pass(20 * SEC);
    start(3);
    seeds(3, 0, 2);
    pass(5 * SEC);
    cr_assert(view_find(world.node[0].view, id_of(3)) != VIEW_NO_NODE);
    cr_expect(lt(i64, stopped_at - SEC, world.node[0].view->grown_at));
    cr_expect(lt(i64, world.node[0].view->grown_at, stopped_at + 2 * SEC));
}

/* Runs until the node resyncs from another cluster. Its offers then make a flush_all after the
 * returned time apply there: handoff.c. */
static usec_t
unflushed_in_merge(int i)
{
    usec_t limit = world.now + 30 * SEC;

    while (membership_phase(world.node[i].control) != PHASE_SYNCING ||
           world.node[i].view->copies == 0) {
        cr_assert(lt(i64, world.now, limit), "node %d does not join", i);
        pass(MSEC / 10);
    }
    cr_assert(ne(i64, world.node[i].view->unflushed_at, 0));
    return world.node[i].view->unflushed_at;
}

Test(membership_dead, flush_of_a_lone_node_holds_in_a_merge_only_if_it_had_seeds)
{
    static const struct { const char *join, *join_later; bool holds; const char *why; } row[] = {
        { "somewhere", NULL, true, "it could not reach its seeds" },
        { "somewhere", "somewhere", true, "likewise, and it has restarted with its records" },
        { "", NULL, false, "it was meant to be alone" },
        { "", "somewhere", false, "it has got its seeds with a restart" },
    };

    for (size_t i = 0; i < sizeof row / sizeof *row; i++) {
        teardown();
        setup();
        cluster(2);
        set(2, "cluster", "yes");
        set(2, "join", row[i].join);
        start(2);
        pass(5 * SEC);
        usec_t flushed_at = world.now;
        pass(SEC);
        if (row[i].join_later) {
            world.node[2].has_disk = true;
            stop(2);
            set(2, "join", row[i].join_later);
            start(2);
            pass(5 * SEC);
        }
        seeds(0, 2, 3);
        cr_expect(eq(int, unflushed_in_merge(2) < flushed_at, row[i].holds), "%s", row[i].why);
    }
}

Test(membership_dead, flush_of_a_complete_cluster_holds_in_a_merge)
{
    usec_t flushed_at;

    cluster(3);
    start(3);
    pass(3 * SEC);
    start(4);
    seeds(4, 3, 4);
    pass(10 * SEC);
    flushed_at = world.now;
    pass(10 * SEC);
    cr_assert(eq(i64, world.node[3].view->unflushed_at, 0));
    seeds(3, 0, 1);
    cr_expect(lt(i64, unflushed_in_merge(3), flushed_at));
    pass(20 * SEC);
    agree(5, 5);
    cr_expect(eq(i64, world.node[3].view->unflushed_at, 0), "the merge is over");
}
