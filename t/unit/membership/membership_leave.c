/*
 * membership_leave.c - tests nodes that leave, crash or stop, alone or all together.
 */
#include "cluster/view_quorum.h"
#include "effort.h"
#include "membership/step/membership_whole.h"
#include "membership_net.h"

TestSuite(membership_leave, .init = setup, .fini = teardown);

/* -- leaving and restarting -------------------------------------------------------------------- */

Test(membership_leave, leaving_node_is_removed_from_the_ring)
{
    struct membership_out out;

    cluster(3);
    membership_leave(world.node[2].control, true, world.now, &out);
    obey(2, &out);
    pass(500 * MSEC);
    agree(2, 2);
    stop(2);
    pass(20 * SEC);
    for (int i = 0; i < 2; i++) {
        cr_expect(eq(uint, world.node[i].changed[SWIM_LEFT], 1));
        cr_expect(zero(uint, world.node[i].changed[SWIM_DIED]));
        cr_expect(eq(uint, view_find(world.node[i].view, id_of(2)), VIEW_NO_NODE));
    }
    agree(2, 2);
}

Test(membership_leave, node_leaves_only_after_commands_of_the_old_ring_can_have_their_replies)
{
    struct membership_out out;

    cluster(3);
    membership_leave(world.node[2].control, false, world.now, &out);
    obey(2, &out);
    for (int i = 0; world.node[0].changed[SWIM_LEFT] == 0; i++) {
        cr_assert_lt(i, 5000);
        pass(MSEC);
    }
    cr_expect_geq(world.now - world.node[0].control->ring->changed_at, 30 * MSEC);
}

/* A dead node stays in the ring: its keys come back with it, and other keys do not move. */
Test(membership_leave, dead_node_stays_in_the_ring)
{
    uint64_t digest;

    cluster(3);
    digest = world.node[0].view->ring_digest;
    stop(2);
    pass(10 * SEC);
    agree(3, 2);
    cr_expect(eq(int, state_at(0, 2), MEMBER_DEAD));
    cr_expect(eq(u64, world.node[0].view->ring_digest, digest));
    cr_expect(eq(uint, world.node[0].changed[SWIM_DIED], 1));
    cr_expect(eq(i64, metric_get(&world.node[0].metrics, M_CLUSTER_DEAD), 1));
}

/* The smaller side of a partition compares its copies afterwards; the larger one need not. */
Test(membership_leave, larger_side_of_a_partition_continues)
{
    for (unsigned run = 0; run < 40; run += effort(13, 1)) {
        const int small = run % 2 ? 0 : 3; /* the two of them begin here */

        teardown();
        setup();
        rng_init(&world.rng, run);
        for (int i = 0; i < 5; i++) {
            set(i, "replicas", "2");
        }
        cluster(5);
        agree(5, 5);
        for (int i = 0; i < 5; i++) {
            for (int k = 0; k < 5; k++) {
                world.cut[i][k] = (i >= small && i < small + 2) != (k >= small && k < small + 2);
            }
            world.node[i].compared = false;
        }
        pass((5 + run) * SEC + rng_below(&world.rng, SEC));
        memset(world.cut, 0, sizeof world.cut);
        pass(90 * SEC);
        agree(5, 5);
        for (int i = 0; i < 5; i++) {
            cr_expect(eq(int, world.node[i].compared, i >= small && i < small + 2),
                      "run %u, node %d", run, i);
        }
    }
}

/* A restart is not a change of the ring. */
Test(membership_leave, restarted_node_keeps_its_ring_entry)
{
    uint64_t digest;

    cluster(3);
    digest = world.node[0].view->ring_id;
    stop(2);
    pass(10 * SEC);
    start(2);
    seeds(2, 0, 2);
    pass(5 * SEC);
    agree(3, 3);
    cr_expect(eq(u64, world.node[0].view->ring_id, digest));
    cr_expect(eq(uint, world.node[0].changed[SWIM_RETURNED], 1));
}

/* ... nor is a restart that no node had time to notice. */
Test(membership_leave, unnoticed_restart_keeps_the_ring)
{
    uint64_t digest;

    cluster(3);
    digest = world.node[0].view->ring_id;
    stop(2);
    start(2);
    seeds(2, 0, 2);
    pass(20 * SEC);
    agree(3, 3);
    cr_expect(eq(u64, world.node[0].view->ring_id, digest));
    cr_expect(eq(uint, world.node[0].view->node[view_find(world.node[0].view, id_of(2))].state,
                 MEMBER_ALIVE));
}

/* With another weight it is. */
Test(membership_leave, restarted_with_another_weight)
{
    cluster(3);
    stop(2);
    pass(10 * SEC);
    set(2, "weight", "3");
    start(2);
    seeds(2, 0, 2);
    pass(5 * SEC);
    agree(3, 3);
    uint16_t k = view_find(world.node[0].view, id_of(2));

    cr_expect(lt(dbl, 0.5, ring_share(world.node[0].view->ring, k)));
}

/* -- all nodes are stopped --------------------------------------------------------------------- */

static void
leave(int i)
{
    struct membership_out out;

    membership_leave(world.node[i].control, false, world.now, &out);
    obey(i, &out);
}

static bool
has_left(int i)
{
    return membership_has_left(world.node[i].control);
}

/* Nodes with data directories, and refused connections to those that have ended. */
static void
cluster_with_disks(int count, const char *replicas)
{
    for (int i = 0; i < NODES; i++) {
        set(i, "replicas", replicas);
        set(i, "data_dir", "somewhere");
        world.node[i].has_disk = true;
    }
    world.refuses = true;
    cluster(count);
    pass(5 * SEC);
}

/* Their processes end as soon as they may, as daemon/cluster/cluster_io does; returns how long that
 * took. */
static usec_t
end_all(int count)
{
    const usec_t began = world.now;
    usec_t left[NODES] = { 0 };
    int running;

    do {
        running = 0;
        pass(MSEC);
        cr_assert(lt(i64, world.now - began, 60 * SEC));
        for (int i = 0; i < count; i++) {
            if (world.node[i].control && has_left(i) && left[i] == 0) {
                left[i] = world.now;
            } else if (world.node[i].control && has_left(i) && world.now - left[i] > 300 * MSEC) {
                stop(i);
            }
            running += world.node[i].control != NULL;
        }
    } while (running > 0);
    return world.now - began;
}

static void
all_go_on(int count)
{
    for (int i = 0; i < count; i++) {
        start_again(i);
    }
    pass(3 * SEC);
    for (int i = 0; i < count; i++) {
        cr_expect(serving(i) && !world.node[i].rejoined, "node %d", i);
    }
}

Test(membership_leave, nodes_stopped_together_keep_their_data)
{
    static const usec_t apart[] = { 0, MSEC / 4, MSEC, 100 * MSEC, 900 * MSEC };

    for (size_t k = 0; k < sizeof apart / sizeof apart[0]; k++) {
        cluster_with_disks(3, "2");
        for (int i = 0; i < 3; i++) {
            leave(i);
            pass(i < 2 ? apart[k] : 0);
        }
        cr_expect(le(i64, end_all(3), 410 * MSEC));
        all_go_on(3);
        teardown();
        setup();
    }
}

/* News go by chance, and this one costs all records if it does not come. */
Test(membership_leave, stopping_node_asks_whether_its_peer_stops_too)
{
    cluster_with_disks(3, "2");
    world.deaf[0] = true;
    for (int i = 0; i < 3; i++) {
        leave(i);
    }
    (void)end_all(3);
    world.deaf[0] = false;
    all_go_on(3);
}

Test(membership_leave, two_nodes_stopped_together_keep_their_data)
{
    cluster_with_disks(2, "2");
    leave(0);
    leave(1);
    (void)end_all(2);
    all_go_on(2);
}

/* With one replica, a node that stops alone hands its keys over; not if all nodes stop. */
Test(membership_leave, single_copies_stay_where_they_are)
{
    cluster_with_disks(3, "1");
    for (int i = 0; i < 3; i++) {
        leave(i);
    }
    pass(50 * MSEC);
    agree(3, 3);
    (void)end_all(3);
    all_go_on(3);
    leave(0);
    pass(2 * SEC);
    cr_expect(has_left(0));
    cr_expect(eq(uint, places(1), 2));
}

/* A node without keys has nothing to take over, and does not affect the nodes that have keys. */
Test(membership_leave, proxy_may_run_through_a_full_shutdown)
{
    set(3, "weight", "0");
    cluster_with_disks(4, "2");
    for (int i = 0; i < 3; i++) {
        leave(i);
    }
    (void)end_all(3);
    pass(20 * SEC);
    all_go_on(3);
}

/* The first node exits before the last knows that all are stopping. No node takes over from it. */
Test(membership_leave, node_killed_during_full_shutdown_loses_nothing)
{
    struct membership_out out;

    cluster_with_disks(3, "2");
    leave(0);
    leave(1);
    pass(MSEC);
    stop(0);
    membership_evidence(world.node[1].control, id_of(0), EVIDENCE_REFUSED, world.now, &out);
    obey(1, &out);
    pass(MSEC);
    leave(2);
    (void)end_all(3);
    all_go_on(3);
}

/* A stopping node serves until others take over, which is soon. */
Test(membership_leave, node_stopped_alone_is_replaced_soon)
{
    cluster_with_disks(3, "2");
    leave(0);
    pass(990 * MSEC);
    cr_expect(serving(0) && shown(1, 0)->serving && !has_left(0));
    pass(30 * MSEC);
    cr_expect(not(shown(1, 0)->serving));
    pass(50 * MSEC);
    cr_expect(has_left(0));
    cr_expect(serving(1) && serving(2));
}

/* One node keeps running. It becomes primary of the others' keys, so they cannot resume with their
 * data. */
Test(membership_leave, remaining_node_takes_over)
{
    cluster_with_disks(3, "2");
    leave(0);
    pass(100 * MSEC);
    leave(1);
    pass(1500 * MSEC);
    cr_expect(has_left(0) && has_left(1));
    cr_expect(serving(2) && acting(2) == 1);
    stop(0);
    stop(1);
    pass(SEC);
    leave(2);
    cr_expect(has_left(2), "there is no node to wait for");
    pass(300 * MSEC);
    stop(2);
    for (int i = 0; i < 3; i++) {
        start_again(i);
    }
    pass(10 * SEC);
    cr_expect(serving(0) && serving(1) && serving(2));
    cr_expect(world.node[0].rejoined && world.node[1].rejoined && !world.node[2].rejoined);
}

/* The one that ended last comes last: the others have gone on without it meanwhile. */
Test(membership_leave, node_restarted_late_must_rejoin)
{
    cluster_with_disks(2, "2");
    leave(0);
    pass(SEC);
    stop(0);
    pass(SEC);
    stop(1);
    start_again(0);
    pass(40 * SEC);
    cr_expect(serving(0) && world.node[0].noted[MEMBERSHIP_OUTAGE] == 1);
    start_again(1);
    pass(10 * SEC);
    cr_expect(serving(0) && serving(1));
    cr_expect(world.node[1].rejoined, "it would show what the other one has changed");
}

/* Without a data directory there is nothing to go on with, and no reason to wait. */
Test(membership_leave, node_without_persistence_exits_at_once)
{
    cluster_with_copies(3);
    leave(0);
    pass(60 * MSEC);
    cr_expect(has_left(0));
}

/* Restarts `count` nodes one by one, without waiting until the first has resynced. */
static void
restart_in_haste(int count)
{
    cluster_with_copies(count);
    leave(1);
    pass(400 * MSEC);
    stop(1);
    world.node[1].copies_late = true;
    start_again(1);
    pass(SEC);
    leave(0);
    pass(10 * SEC);
    cr_expect(view_is_serving(world.node[0].view) && !has_left(0), "it has the only replicas");
    world.node[1].copies_late = false;
    pass(SEC);
    cr_expect(has_left(0));
    cr_expect(serving(1));
}

Test(membership_leave, stopping_node_waits_for_resyncing_peers)
{
    restart_in_haste(2);
}

Test(membership_leave, stopping_node_waits_for_resync_with_other_primaries)
{
    restart_in_haste(3);
}

/* ... but not for ever. */
Test(membership_leave, endless_resync_does_not_block_shutdown)
{
    for (int i = 0; i < 2; i++) {
        set(i, "replicas", "2");
        set(i, "drain_timeout", "3s");
    }
    cluster(2);
    leave(1);
    pass(400 * MSEC);
    stop(1);
    world.node[1].copies_late = true;
    start_again(1);
    pass(SEC);
    leave(0);
    pass(2900 * MSEC);
    cr_expect(not(has_left(0)));
    pass(200 * MSEC);
    cr_expect(has_left(0));
}

/* An operator can remove a node permanently, even if it was just told to stop. */
Test(membership_leave, permanent_leave_takes_precedence)
{
    struct membership_out out;

    cluster_with_disks(3, "2");
    leave(0);
    pass(10 * MSEC);
    membership_leave(world.node[0].control, true, world.now, &out);
    obey(0, &out);
    pass(SEC);
    cr_expect(has_left(0));
    cr_expect(eq(uint, places(1), 2));
}

/* -- some nodes are stopped -------------------------------------------------------------------- */

/* Ends the processes that may. Returns false once only the first `left` nodes run. */
static bool
stops_go_on(int left)
{
    bool more = false;

    pass(MSEC / 4);
    for (int i = left; i < NODES; i++) {
        if (world.node[i].control && has_left(i)) {
            pass(10 * MSEC);
            stop(i);
        }
        more |= world.node[i].control != NULL;
    }
    return more;
}

Test(membership_leave, scaling_down_leaves_a_healthy_majority)
{
    static const struct {
        const char *replicas;
        usec_t apart;
        const char *why;
    } rows[] = {
        { "2", 0, "no node has heard of the others' stops" },
        { "2", MSEC, "the announcements cross" },
        { "2", 5 * SEC, "the first stays in the ring" },
        { "3", 5 * SEC, "two stay in the ring, as many as remain" },
        { "4", 5 * SEC, "no key is in danger, only the majority" },
    };

    for (size_t k = 0; k < sizeof rows / sizeof *rows; k++) {
        for (int i = 0; i < 5; i++) {
            set(i, "replicas", rows[k].replicas);
        }
        cluster(5);
        world.node[0].copies_late = true;
        for (int i = 2; i < 5; i++) {
            leave(i);
            pass(rows[k].apart);
        }
        pass(5 * SEC);
        cr_expect(shown(0, 4)->serving && !has_left(4), "it waits for the copy: %s",
                  rows[k].why);
        world.node[0].copies_late = false;
        for (usec_t until = world.now + 5 * SEC; stops_go_on(2);) {
            cr_assert(lt(i64, world.now, until), "%s", rows[k].why);
        }
        pass(5 * SEC);
        agree(2, 2);
        cr_expect(not(world.node[0].view->minority), "%s", rows[k].why);
        teardown();
        setup();
    }
}

Test(membership_leave, simultaneous_stops_pause_no_key_for_long)
{
    for (unsigned run = 0; run < 5; run++) {
        usec_t paused[5] = { 0 };

        rng_init(&world.rng, run);
        cluster_with_copies(5);
        for (int i = 2; i < 5; i++) {
            leave(i);
            pass((usec_t)rng_below(&world.rng, 3 * MSEC));
        }
        for (usec_t until = world.now + 3 * SEC; world.now < until; pass(MSEC)) {
            for (int i = 0; i < 5; i++) {
                paused[i] = world.node[i].view->waits ? paused[i] + MSEC : 0;
                cr_assert(lt(i64, paused[i], 50 * MSEC), "run %u, node %d", run, i);
            }
        }
        cr_expect(has_left(2) && has_left(3) && has_left(4), "run %u", run);
        teardown();
        setup();
    }
}

/* Off the ring, the first would leave its keys to the second, which has not copied them. */
Test(membership_leave, drained_node_stays_in_the_ring_while_another_drains)
{
    struct membership_out out;

    cluster_with_copies(4);
    world.node[0].copies_late = true;
    for (int i = 2; i < 4; i++) {
        membership_leave(world.node[i].control, true, world.now, &out);
        obey(i, &out);
    }
    pass(SEC);
    world.cut[0][3] = world.cut[1][3] = world.cut[2][3] = true; /* it misses the end of the copy */
    world.node[0].copies_late = false;
    pass(300 * MSEC);
    cr_expect(shown(0, 2)->in_ring && !shown(0, 2)->serving && shown(0, 3)->serving);
    memset(world.cut, 0, sizeof world.cut);
    pass(3 * SEC);
    cr_expect(has_left(2) && has_left(3));
    cr_expect(eq(uint, places(0), 2));
}

/* It would otherwise serve older values, and refuse the last writes of the former primary. */
Test(membership_leave, draining_node_takes_over_only_after_the_last_writes_of_another)
{
    struct membership_out out;

    cluster_with_copies(4);
    world.node[0].copies_late = true;
    world.node[3].offers_late = true; /* its drain ends last */
    for (int i = 2; i < 4; i++) {
        membership_leave(world.node[i].control, true, world.now, &out);
        obey(i, &out);
    }
    pass(SEC);
    world.node[2].unacked = 1;
    world.node[0].copies_late = false;
    for (usec_t until = world.now + 3 * SEC; shown(3, 2)->serving; pass(MSEC)) {
        cr_assert(lt(i64, world.now, until));
    }
    pass(100 * MSEC);
    cr_expect(view_is_serving(world.node[3].view) && world.node[3].view->waits);
    world.node[2].unacked = 0;
    pass(500 * MSEC);
    cr_expect(view_is_serving(world.node[3].view) && !world.node[3].view->waits);
    cr_expect(zero(i64, metric_get(&world.node[3].metrics, M_CLUSTER_DISAGREED)));
}

/* Other nodes have served its keys meanwhile. */
Test(membership_leave, draining_node_serves_nothing_right_after_a_pause)
{
    struct membership_out out;

    cluster_with_copies(3);
    world.node[1].copies_late = true;
    membership_leave(world.node[0].control, true, world.now, &out);
    obey(0, &out);
    pass(SEC);
    cr_assert(view_is_serving(world.node[0].view) && !world.node[0].view->waits);
    partition("abb");
    world.node[0].wake = INT64_MAX;
    pass(10 * SEC);
    cr_assert(not(shown(1, 0)->serving));
    world.node[0].wake = world.now;
    pass(10 * MSEC);
    cr_expect(world.node[0].view->waits);
}

Test(membership_leave, stopping_node_of_a_minority_keeps_its_place)
{
    cluster_with_copies(5);
    for (int i = 0; i < 3; i++) {
        stop(i);
    }
    pass(30 * SEC);
    leave(3);
    pass(5 * SEC);
    cr_expect(has_left(3));
    cr_expect(eq(uint, places(4), 5));
}

/* -- all nodes are stopped, without data directories ------------------------------------------- */

/* No transfer ends here. A node that has begun one gives it up when the last node stops too. */
Test(membership_leave, whole_cluster_ends_whatever_the_order_of_the_signals)
{
    static const usec_t apart[] = { MSEC, 4 * MSEC, 20 * MSEC, 200 * MSEC };

    for (unsigned run = 0; run < 48; run += effort(5, 1)) {
        const int count = (int[]){ 2, 3, 3, 5 }[run % 4];
        int first;

        rng_init(&world.rng, run);
        for (int i = 0; i < count; i++) {
            set(i, "replicas", (const char *[]){ "1", "2", "3" }[run % 3]);
        }
        cluster(count);
        world.refuses = true;
        for (int i = 0; i < count; i++) {
            world.node[i].copies_late = true;
            world.node[i].offers_late = run >= 24;
        }
        first = (int)rng_below(&world.rng, (uint64_t)count);
        for (int i = 0; i < count; i++) {
            leave((first + i) % count);
            pass((usec_t)rng_below(&world.rng, apart[rng_below(&world.rng, 4)]));
        }
        cr_expect(le(i64, end_all(count), 2 * SEC), "run %u", run);
        teardown();
        setup();
    }
}

/* -- several nodes stop at about the same time ------------------------------------------------- */

static enum ring_state
own_entry(int i)
{
    const struct view *v = world.node[i].view;

    return v->node[v->self].place;
}

/* The silent member may be stopping too, and have the only other replica of some keys. */
Test(membership_leave, repeated_answers_do_not_stand_in_for_a_silent_member)
{
    struct buf b = { 0 };

    cluster_with_copies(3);
    world.cut[0][1] = world.cut[1][0] = true;
    leave(0);
    pass(5 * MSEC);
    fly(STATE_ANSWERED, 2, 0, state_of(2, &b));
    pass(5 * MSEC);
    cr_expect(eq(int, own_entry(0), RING_UP));
    buf_free(&b);
}

/* Without both nodes, the ring would give keys to nodes that have not copied them. */
Test(membership_leave, drain_ends_only_after_a_joining_node_has_taken_over)
{
    struct membership_out out;

    cluster_with_copies(3);
    world.node[0].copies_late = true;
    membership_leave(world.node[2].control, true, world.now, &out);
    obey(2, &out);
    start(3);
    seeds(3, 0, 1);
    pass(SEC);
    cr_assert(eq(int, own_entry(3), RING_JOINING));
    world.node[0].copies_late = false;
    for (int i = 0; i < 3000 && view_find(world.node[0].view, id_of(2)) != VIEW_NO_NODE; i++) {
        cr_assert(shown(0, 2)->in_ring || shown(0, 3)->serving);
        pass(MSEC);
    }
    cr_expect(shown(0, 3)->serving);
    pass(SEC);
    cr_expect(has_left(2));
    cr_expect(zero(uint, world.node[2].noted[MEMBERSHIP_UNFINISHED]));
}

/* The other node may drain too, and the keys would then move twice at once. */
Test(membership_leave, drain_ends_only_after_another_stopping_node_has_decided)
{
    struct membership_out out;

    cluster_with_disks(5, "2");
    leave(3); /* with a data directory, it waits a second for other stops */
    pass(20 * MSEC);
    membership_leave(world.node[4].control, true, world.now, &out);
    obey(4, &out);
    pass(500 * MSEC);
    cr_expect(eq(int, own_entry(4), RING_LEAVING));
    pass(3 * SEC);
    cr_expect(has_left(3) && has_left(4));
}

/* As a primary it would serve values that the others have replaced, and hand them on. */
static void
expect_drain_keeps_failover(const char *rereplicate_after)
{
    struct membership_out out;

    for (int i = 0; i < 3; i++) {
        set(i, "rereplicate_after", rereplicate_after);
    }
    cluster_with_copies(3);
    world.node[1].copies_late = true; /* a replaced node stays in the ring meanwhile */
    world.cut[1][0] = world.cut[2][0] = true;
    world.node[0].wake = INT64_MAX;
    pass(10 * SEC);
    cr_assert(not(shown(1, 0)->serving));
    world.node[0].copies_late = true;
    membership_leave(world.node[0].control, true, world.now, &out);
    obey(0, &out);
    memset(world.cut, 0, sizeof world.cut);
    for (int ms = 0; ms < 2000; ms++) {
        pass(MSEC);
        cr_assert(not(shown(1, 0)->serving), "after %d ms", ms);
    }
    cr_expect(world.node[0].compared && !has_left(0), "it offers its last writes first");
    world.node[0].copies_late = world.node[1].copies_late = false;
    pass(3 * SEC);
    cr_expect(has_left(0));
    cr_expect(eq(uint, places(1), 2));
}

Test(membership_leave, drain_of_a_frozen_node_does_not_undo_its_failover)
{
    expect_drain_keeps_failover("1m");
}

Test(membership_leave, drain_of_a_frozen_node_does_not_undo_its_replacement)
{
    expect_drain_keeps_failover("1s");
}

/* A minority of 0.1.0 gossips its doubts, with the next stamp. */
Test(membership_leave, drain_outranks_the_doubts_of_an_old_minority)
{
    struct membership_out out;
    struct ring_entry doubt;

    world.node[1].is_old = true;
    cluster_with_copies(3);
    doubt = *membership_self_entry(world.node[0].control);
    doubt.state = RING_SYNCING_DISPUTED;
    doubt.stamp++;
    world.node[1].copies_late = true;
    membership_leave(world.node[0].control, true, world.now, &out);
    obey(0, &out);
    membership_facts_take(world.node[0].control, &doubt, world.now);
    pass(SEC);
    cr_expect(eq(int, own_entry(0), RING_LEAVING));
}

/* -- every stop ends --------------------------------------------------------------------------- */

/* Signals node 0, and returns the time until it has left. Gives up after a minute. */
static usec_t
stop_takes(bool for_good)
{
    const usec_t began = world.now;
    struct membership_out out;

    membership_leave(world.node[0].control, for_good, world.now, &out);
    obey(0, &out);
    while (!has_left(0) && world.now - began < 60 * SEC) {
        pass(10 * MSEC);
    }
    return world.now - began;
}

Test(membership_leave, silent_replica_delays_a_stop_only_a_little_beyond_peer_timeout)
{
    cluster_with_copies(3);
    world.node[0].unacked = 5;
    cr_expect(epsilon_eq(dbl, (double)stop_takes(false), 2. * SEC, 0.5 * SEC));
}

Test(membership_leave, stop_waits_for_a_slow_replica_that_keeps_acknowledging)
{
    cluster_with_copies(3);
    world.node[0].unacked = 8;
    leave(0);
    for (; world.node[0].unacked > 0; world.node[0].unacked--) {
        pass(SEC);
        cr_assert(not(has_left(0)));
    }
    pass(SEC);
    cr_expect(has_left(0));
}

Test(membership_leave, other_replicas_compare_after_a_stop_with_unacknowledged_writes)
{
    uint64_t round;

    cluster_with_disks(3, "3");
    round = world.node[0].view->compare_round;
    world.node[0].unacked = 5;
    (void)stop_takes(false);
    pass(100 * MSEC);
    cr_expect(lt(u64, round, world.node[0].view->compare_round));
}

Test(membership_leave, drain_that_times_out_reports_each_node_that_still_copies)
{
    set(0, "drain_timeout", "2s");
    cluster_with_copies(4);
    world.node[1].copies_late = world.node[2].copies_late = true;
    cr_expect(lt(i64, stop_takes(true), 3 * SEC));
    cr_expect(eq(uint, world.node[0].noted[MEMBERSHIP_UNFINISHED], 2));
}

Test(membership_leave, drain_goes_on_while_it_makes_progress_unless_a_timeout_is_set)
{
    for (int is_set = 0; is_set < 2; is_set++) {
        set(0, "drain_timeout", is_set ? "1m" : "auto");
        cluster_with_copies(3);
        world.node[0].moves = world.node[1].copies_late = true;
        (void)stop_takes(true);
        pass(90 * SEC);
        cr_expect(eq(int, has_left(0), is_set));
        world.node[0].moves = false;
        pass(65 * SEC);
        cr_expect(has_left(0));
        teardown();
        setup();
    }
}

Test(membership_leave, stopped_node_keeps_its_place_for_the_time_that_it_has_announced)
{
    for (int i = 0; i < 3; i++) {
        set(i, "rereplicate_after", "2s");
        set(i, "remove_dead_after", "5s");
    }
    cluster_with_copies(3);
    world.node[0].restart_time = 20 * SEC;
    pass(SEC);
    (void)stop_takes(false);
    pass(400 * MSEC);
    stop(0);
    pass(25 * SEC);
    cr_expect(places(1) == 3 && shown(1, 0)->in_next);
    pass(10 * SEC);
    cr_expect(eq(uint, places(1), 2));
}

Test(membership_leave, stop_without_a_fault_reports_nothing_unfinished)
{
    for (int for_good = 0; for_good < 2; for_good++) {
        cluster_with_copies(3);
        (void)stop_takes(for_good);
        cr_expect(zero(uint, world.node[0].noted[MEMBERSHIP_UNFINISHED]));
        teardown();
        setup();
    }
}

Test(membership_leave, stop_without_voters_ends_by_the_deadline_and_is_reported)
{
    set(0, "drain_timeout", "1s");
    cluster_with_copies(3);
    world.lost = GOSSIP_VOTE;
    cr_expect(le(i64, stop_takes(false), 5 * SEC + 10 * MSEC));
    cr_expect(eq(uint, world.node[0].noted[MEMBERSHIP_UNFINISHED], 1));
}

static bool
one_in(unsigned n)
{
    return rng_below(&world.rng, n) == 0;
}

static void
faults_draw(int count)
{
    for (int i = 0; i < count; i++) {
        world.node[i].copies_late = one_in(2);
        world.node[i].offers_late = one_in(3);
        world.node[i].is_stuck = one_in(8);
        world.node[i].unacked = one_in(3);
        for (int k = 0; k < count; k++) {
            world.cut[i][k] = i != k && one_in(4);
        }
    }
    world.lost = one_in(4) ? GOSSIP_VOTE : 0;
}

Test(membership_leave, stop_ends_by_the_deadline_in_any_phase_and_with_any_fault)
{
    for (unsigned run = 0; run < effort(20, 300); run++) {
        const int count = 2 + (int)(run % 4);

        rng_init(&world.rng, run);
        for (int i = 0; i < count; i++) {
            set(i, "replicas", (const char *[]){ "1", "2", "3" }[run % 3]);
            set(i, "drain_timeout", "1s");
            set(i, "data_dir", run % 5 == 0 ? "somewhere" : "");
        }
        cluster(count);
        if (one_in(3)) { /* it is joining or syncing */
            stop(0);
            set(0, "join", "somewhere");
            start_again(0);
        }
        faults_draw(count);
        pass((usec_t)rng_below(&world.rng, one_in(2) ? 20 * MSEC : 8 * SEC));
        if (one_in(2)) {
            faults_draw(count);
        }
        cr_expect(le(i64, stop_takes(one_in(2)), 5 * SEC + 10 * MSEC), "run %u", run);
        teardown();
        setup();
    }
}

/* -- the last copies of quorum keys ------------------------------------------------------------ */

/* Starts four nodes, and signals the first count of them. No node finishes copying. */
static void
stop_without_handover(int count, const char *replicas, const char *level)
{
    struct membership_out out;

    for (int i = 0; i < NODES; i++) {
        set(i, "write_level", level);
        set(i, "drain_timeout", "2s");
    }
    cluster_with_disks(4, replicas);
    for (int i = 0; i < 4; i++) {
        world.node[i].copies_late = true;
    }
    for (int i = 0; i < count; i++) {
        membership_leave(world.node[i].control, count > 1, world.now, &out);
        obey(i, &out);
    }
    cr_expect(lt(i64, end_all(count), 8 * SEC));
    for (int i = 0; i < 4; i++) {
        world.node[i].copies_late = false;
    }
    set(0, "join", "somewhere");
}

/* Lets time pass, and checks that no key gets another owner meanwhile. */
static void
expect_ring_stays(uint64_t ring_id, usec_t time, const char *why)
{
    for (usec_t until = world.now + time; world.now < until; pass(MSEC)) {
        cr_assert(eq(u64, world.node[3].view->ring_id, ring_id), "%s", why);
    }
}

Test(membership_leave, last_copies_of_quorum_keys_keep_their_place_until_the_node_returns)
{
    static const struct {
        int         count;
        const char *replicas, *leave_on_stop, *why;
    } rows[] = {
        { 1, "1", "auto", "the drain of the only owner has timed out" },
        { 1, "1", "no", "the only owner has stopped without a drain" },
        { 2, "2", "auto", "the drains of both owners have timed out" },
    };

    for (size_t k = 0; k < sizeof rows / sizeof *rows; k++) {
        uint64_t ring_id;

        set(0, "leave_on_stop", rows[k].leave_on_stop);
        stop_without_handover(rows[k].count, rows[k].replicas, "quorum");
        cr_assert(eq(uint, places(3), 4), "%s", rows[k].why);
        ring_id = world.node[3].view->ring_id;
        start(4);
        seeds(4, 3, 4);
        expect_ring_stays(ring_id, 10 * SEC, rows[k].why);
        stop(4);
        pass(5 * SEC);
        for (int i = 0; i < rows[k].count; i++) {
            start_again(i);
        }
        expect_ring_stays(ring_id, 10 * SEC, rows[k].why);
        agree(4, 4);
        teardown();
        setup();
    }
}

/* Its stop is no drain, because the wait for its offers has used the time up. */
Test(membership_leave, stopped_node_with_the_last_copies_of_quorum_keys_is_not_replaced)
{
    struct membership_out out;

    for (int i = 0; i < NODES; i++) {
        set(i, "write_level", "quorum");
        set(i, "drain_timeout", "2s");
    }
    cluster_with_disks(5, "2");
    stop(1);
    world.node[0].offers_late = true;
    for (int i = 0; i < 5; i++) {
        world.node[i].copies_late = true;
    }
    pass(10 * SEC);
    stop_cleanly(0, false);
    cr_assert(eq(int, state_at(3, 0), MEMBER_LEFT));
    for (int i = 0; i < 5; i++) {
        world.node[i].copies_late = false;
    }
    for (int gone = 1; gone >= 0; gone--) {
        cr_assert(eq(uint, places(3), 5));
        cr_assert(lt(uint, 0, view_quorum_orphaned_count(world.node[3].view)));
        cr_assert(membership_remove_dead(world.node[3].control, id_of(gone), world.now, &out) ==
                  ERR_OK);
        obey(3, &out);
        pass(120 * SEC);
    }
    agree(3, 3);
}

/* The others remember their removals only for a dead member. They need them to take its records. */
Test(membership_leave, node_with_quorum_keys_that_stops_before_it_has_joined_stays_dead)
{
    struct membership_out out;

    for (int i = 0; i < NODES; i++) {
        set(i, "write_level", "quorum");
    }
    cluster_with_disks(4, "2");
    stop(0);
    pass(30 * SEC);
    set(0, "join", "somewhere");
    start(0);
    membership_leave(world.node[0].control, false, world.now, &out);
    obey(0, &out);
    seeds(0, 1, 4);
    pass(100 * MSEC);
    stop(0);
    pass(30 * SEC);
    cr_expect(eq(int, state_at(3, 0), MEMBER_DEAD));
}

Test(membership_leave, node_that_has_kept_its_place_can_be_forgotten)
{
    struct membership_out out;

    stop_without_handover(1, "1", "quorum");
    pass(5 * SEC);
    cr_expect(eq(int, state_at(3, 0), MEMBER_DEAD));
    cr_expect(eq(int, membership_remove_dead(world.node[3].control, id_of(0), world.now, &out),
                 ERR_OK));
    obey(3, &out);
    pass(5 * SEC);
    agree(3, 3);
}

Test(membership_leave, drain_that_times_out_leaves_the_ring_if_no_quorum_key_depends_on_it)
{
    stop_without_handover(1, "1", "all");
    agree(3, 3);
    teardown();
    setup();
    set(0, "leave_on_stop", "yes");
    stop_without_handover(1, "3", "quorum");
    agree(3, 3);
}
