/*
 * membership_slow.c - a slow node gives up its keys, as long as the ring can spare it.
 */
#include "cluster/slow_judge.h"
#include "cluster/view_quorum.h"
#include "membership/agreement/membership_quorum.h"
#include "membership/repair/membership_anti_entropy.h"
#include "membership/step/membership_whole.h"
#include "membership_net.h"

TestSuite(membership_slow, .init = setup, .fini = teardown);

static void
cluster_of(int count, const char *replicas)
{
    for (int i = 0; i < count; i++) {
        set(i, "replicas", replicas);
    }
    cluster(count);
    pass(3 * SEC);
}

static unsigned
demoted(int i)
{
    const struct view *v = world.node[i].view;
    unsigned count = 0;

    for (unsigned k = 0; k < v->count; k++) {
        count += v->node[k].is_demoted;
    }
    return count;
}

/* Returns how long it takes until node 0 serves or does not, up to `most`. */
static usec_t
time_until_serving(bool serves, usec_t most)
{
    const usec_t began = world.now;

    while (view_is_serving(world.node[0].view) != serves && world.now - began < most) {
        pass(50 * MSEC);
    }
    return world.now - began;
}

static void
demote(void)
{
    world.node[0].slow = SLOW_JUDGE_SLOW;
    cr_assert(lt(i64, time_until_serving(false, 15 * SEC), 15 * SEC));
    pass(SEC);
}

Test(membership_slow, node_stays_out_while_slow_and_returns_with_a_growing_pause)
{
    cluster_of(3, "2");
    for (usec_t pause = 15 * SEC; pause <= 60 * SEC; pause *= 2) {
        demote();
        pass(2 * pause);
        agree(3, 2);
        cr_expect(shown(1, 0)->is_demoted);
        world.node[0].slow = SLOW_JUDGE_NORMAL;
        cr_expect(epsilon_eq(dbl, (double)time_until_serving(true, 4 * pause), (double)pause, SEC));
        pass(SEC);
        agree(3, 3);
    }
}

Test(membership_slow, node_with_a_failing_device_is_replaced_and_joins_when_that_works)
{
    for (int i = 0; i < 3; i++) {
        set(i, "rereplicate_after", "10s");
    }
    cluster_of(3, "2");
    world.node[0].device = CLUSTER_DEVICE_FAILS;
    cr_expect(lt(i64, time_until_serving(false, 15 * SEC), SEC));
    pass(8 * SEC);
    cr_expect(shown(1, 0)->is_demoted);
    for (int i = 0; i < 20; i++) {
        pass(3 * SEC);
        cr_assert(eq(int, shown(1, 0)->place, RING_REPLACED), "round %d", i);
    }
    world.node[0].device = CLUSTER_DEVICE_OK;
    cr_expect(lt(i64, time_until_serving(true, 30 * SEC), 30 * SEC));
    pass(SEC);
    agree(3, 3);
}

Test(membership_slow, failing_device_keeps_the_keys_that_a_replaced_node_has_left_to_it)
{
    for (int i = 0; i < 3; i++) {
        set(i, "rereplicate_after", "1s");
        set(i, "remove_dead_after", "3s");
    }
    cluster_of(3, "2");
    world.node[1].copies_late = true;
    stop(2);
    pass(15 * SEC);
    start_again(2);
    pass(3 * SEC);
    cr_assert(eq(int, shown(0, 2)->place, RING_JOINING));
    world.node[0].device = CLUSTER_DEVICE_FAILS;
    cr_expect(eq(i64, time_until_serving(false, 5 * SEC), 5 * SEC));
    world.node[1].copies_late = false;
    cr_expect(lt(i64, time_until_serving(false, 5 * SEC), 5 * SEC));
}

/* A new node vouches for the keys that it shares with the demoted one, unless it loses track. */
Test(membership_slow, demoted_node_returns_at_once_while_quorum_keys_are_refused)
{
    for (int i = 0; i < 4; i++) {
        set(i, "write_level", "quorum");
        set(i, "replicas", "2");
    }
    cluster_of(3, "2");
    world.node[0].device = CLUSTER_DEVICE_FAILS;
    cr_assert(lt(i64, time_until_serving(false, 5 * SEC), 5 * SEC));
    world.node[0].device = CLUSTER_DEVICE_OK;
    start(3);
    seeds(3, 0, 3);
    pass(5 * SEC);
    agree(4, 3);
    cr_assert(not(view_quorum_is_refused(world.node[1].view)));
    world.node[3].control->quorum->tracks = false;
    world.node[3].control->out.view_stale = true;
    pass(3 * SEC);
    agree(4, 4);
}

Test(membership_slow, node_fetches_the_copies_for_new_levels_before_it_steps_down)
{
    cluster_of(3, "2");
    world.node[0].copies_late = true;
    membership_anti_entropy_on_levels(world.node[0].control);
    world.node[0].slow = SLOW_JUDGE_SLOW;
    cr_expect(eq(i64, time_until_serving(false, 30 * SEC), 30 * SEC));
    world.node[0].copies_late = false;
    world.node[0].control->out.view_stale = true;
    demote();
}

Test(membership_slow, busy_node_keeps_its_keys)
{
    cluster_of(3, "2");
    world.node[0].slow = SLOW_JUDGE_BUSY;
    cr_expect(eq(i64, time_until_serving(false, 30 * SEC), 30 * SEC));
}

Test(membership_slow, nodes_that_all_step_down_at_once_leave_each_key_an_owner)
{
    static const struct {
        int nodes;
        const char *replicas;
        unsigned most;
    } rows[] = { { 5, "1", 0 }, { 2, "2", 0 }, { 5, "2", 1 }, { 4, "3", 1 }, { 5, "3", 2 } };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        unsigned most = 0;

        teardown();
        setup();
        cluster_of(rows[i].nodes, rows[i].replicas);
        world.delay = 100 * MSEC; /* their requests cross */
        for (int k = 0; k < rows[i].nodes; k++) {
            world.node[k].slow = SLOW_JUDGE_SLOW;
        }
        for (usec_t end = world.now + 20 * SEC; world.now < end; pass(10 * MSEC)) {
            most = demoted(0) > most ? demoted(0) : most;
        }
        cr_expect(eq(uint, most, rows[i].most), "row %zu", i);
    }
}

Test(membership_slow, node_returns_at_once_if_another_stops_drains_or_dies)
{
    for (int how = 0; how < 3; how++) {
        struct membership_out out;

        teardown();
        setup();
        cluster_of(4, "2");
        demote();
        if (how == 2) {
            world.refuses = true;
            stop(1);
        } else {
            membership_leave(world.node[1].control, how == 1, world.now, &out);
            obey(1, &out);
        }
        cr_expect(lt(i64, time_until_serving(true, 30 * SEC), 5 * SEC), "case %d", how);
        pass(3 * SEC);
        cr_expect(how == 2 || membership_has_left(world.node[1].control));
        cr_expect(zero(uint, world.node[1].noted[MEMBERSHIP_UNFINISHED]));
    }
}

Test(membership_slow, node_takes_over_from_a_dead_one_without_another_resync)
{
    for (int count = 3; count <= 6; count++) {
        teardown();
        setup();
        set(2, "write_levels", count > 4 ? "lock:=quorum" : "");
        cluster_of(count, "2");
        world.node[0].copies_late = true;
        demote();
        world.refuses = count % 2 == 0;
        stop(1);
        cr_expect(lt(i64, time_until_serving(true, 30 * SEC), 8 * SEC), "%d nodes", count);
        pass(2 * SEC);
        cr_expect(eq(uint, acting(2), (unsigned)count - 1));
        cr_expect(not(world.node[2].view->orphans));
    }
}

Test(membership_slow, failover_waits_only_briefly_for_a_demoted_node)
{
    cluster_of(4, "2");
    demote();
    world.node[0].is_stuck = true;
    world.node[0].unacked = 1;
    stop(1);
    while (state_at(2, 1) != MEMBER_DEAD) {
        pass(50 * MSEC);
    }
    pass(700 * MSEC);
    cr_expect(not(shown(2, 1)->serving));
}

Test(membership_slow, demoted_node_stops_or_drains_without_delay)
{
    for (int for_good = 0; for_good < 2; for_good++) {
        struct membership_out out;

        teardown();
        setup();
        cluster_of(4, "2");
        demote();
        membership_leave(world.node[0].control, for_good, world.now, &out);
        obey(0, &out);
        pass(2 * SEC);
        cr_expect(membership_has_left(world.node[0].control));
        cr_expect(eq(uint, places(1), for_good ? 3 : 4));
    }
}

Test(membership_slow, node_joins_while_another_stays_demoted)
{
    cluster_of(3, "2");
    demote();
    set(3, "replicas", "2");
    start_again(3);
    pass(5 * SEC);
    agree(4, 3);
    cr_expect(shown(3, 0)->is_demoted);
}

Test(membership_slow, full_nodes_get_a_short_time_to_fetch_and_a_later_stop_waits_again)
{
    struct membership_out out;

    cluster_of(3, "2");
    world.node[1].was_full = true;
    pass(2 * SEC);
    world.node[0].slow = SLOW_JUDGE_SLOW;
    pass(1500 * MSEC);
    cr_expect(serving(0) && view_node_steps_down(shown(1, 0)));
    world.node[0].taken_over = 1;
    cr_expect(lt(i64, time_until_serving(false, 5 * SEC), SEC / 2));
    world.node[0].slow = SLOW_JUDGE_NORMAL;
    pass(20 * SEC);
    cr_assert(serving(0) && !view_node_steps_down(shown(1, 0)));
    membership_leave(world.node[0].control, false, world.now, &out);
    obey(0, &out);
    cr_expect(lt(i64, 1500 * MSEC, time_until_serving(false, 5 * SEC)));
}

Test(membership_slow, node_that_quorum_writes_have_skipped_resyncs_before_it_returns)
{
    for (int i = 0; i < 3; i++) {
        set(i, "write_level", "quorum");
    }
    cluster_of(3, "3");
    demote();
    usec_t told_from = world.node[0].view->told_from;
    world.node[0].slow = SLOW_JUDGE_NORMAL;
    cr_expect(lt(i64, time_until_serving(true, 30 * SEC), 20 * SEC));
    cr_expect(lt(i64, told_from, world.node[0].view->told_from));
}
