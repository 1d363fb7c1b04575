/*
 * membership_series.c - tests which of two series of epochs holds leases, and which one stays.
 */
#define NODES 8
#include "effort.h"
#include "membership_net.h"

TestSuite(membership_series, .init = setup, .fini = teardown);

static bool
has_lease(int i)
{
    return consensus_status(world.node[i].control->consensus)->lease_until > world.now;
}

static void
set_all(const char *name, const char *value)
{
    for (int i = 0; i < NODES; i++) {
        set(i, name, value);
        world.node[i].wake = world.now;
    }
}

static void
restart(int i)
{
    stop(i);
    start(i);
    seeds(i, 0, NODES);
    pass(10 * SEC);
}

/* Checks for half a minute that only the first of these nodes has a lease, if any. */
static void
expect_no_second_lease(int first, int second, bool first_has)
{
    for (int i = 0; i < 300; i++) {
        pass(100 * MSEC);
        cr_assert(not(has_lease(second)));
    }
    cr_expect(eq(int, has_lease(first), first_has));
}

static void
expect_heal(unsigned count)
{
    partition("");
    pass(60 * SEC);
    agree(count, count);
    for (int i = 0; i < (int)count; i++) {
        cr_expect(has_lease(i), "node %d", i);
    }
}

/* The ended voters have passed their votes on to nodes 0 and 1. */
Test(membership_series, lost_votes_start_no_series_while_absent_nodes_may_serve, LONG_ONLY)
{
    for (int has_disk = 0; has_disk < 2; has_disk++) {
        set_all("replicas", "3");
        set_all("write_level", "quorum");
        for (int i = 0; i < 5; i++) {
            world.node[i].has_disk = has_disk;
        }
        cluster(5);
        partition("aaabb");
        pass(20 * SEC);
        restart(3);
        restart(4);
        partition("aabbb");
        restart(2);
        expect_no_second_lease(0, 3, true);
        expect_heal(5);
        teardown();
        setup();
    }
}

Test(membership_series, restarted_voters_get_leases_once_only_one_node_is_absent)
{
    struct membership_out out;

    set_all("replicas", "3");
    set_all("write_level", "quorum");
    cluster(5);
    stop(3);
    stop(4);
    restart(1);
    restart(2);
    pass(30 * SEC);
    expect_no_second_lease(0, 1, false);
    cr_assert(zero(int, membership_remove_dead(world.node[1].control, id_of(4), world.now, &out)));
    obey(1, &out);
    pass(10 * SEC);
    cr_expect(has_lease(0) && has_lease(1) && has_lease(2));
}

/* They have compared their saved rings, so they have missed no epoch. */
Test(membership_series, most_nodes_go_on_after_an_outage, LONG_ONLY)
{
    set_all("replicas", "3");
    set_all("write_level", "quorum");
    for (int i = 0; i < NODES; i++) {
        world.node[i].has_disk = true;
    }
    cluster(NODES);
    set(0, "join", "somewhere");
    for (int i = 0; i < NODES; i++) {
        stop(i);
    }
    for (int i = 0; i < NODES - 2; i++) {
        start_again(i);
    }
    pass(35 * SEC);
    for (int i = 0; i < NODES - 2; i++) {
        cr_expect(serving(i) && has_lease(i) && !world.node[i].rejoined, "node %d", i);
    }
}

Test(membership_series, seeds_that_restart_empty_rejoin_the_node_with_the_data)
{
    set_all("replicas", "3");
    set_all("write_level", "quorum");
    cluster(3);
    set(0, "join", "somewhere");
    stop(0);
    stop(1);
    partition("aab");
    pass(SEC);
    for (int i = 0; i < 2; i++) {
        start(i);
        seeds(i, 0, 2);
    }
    pass(2 * SEC);
    cr_assert(serving(0) && serving(1));
    expect_heal(3);
    cr_expect(not(world.node[2].rejoined));
}

/* Without leases, most nodes go on without most voters. */
Test(membership_series, voters_in_a_minority_grant_no_first_lease, LONG_ONLY)
{
    static const usec_t unnoticed[] = { 0, 20 * SEC }; /* from the cut to the voters' switch */

    for (size_t k = 0; k < sizeof unnoticed / sizeof *unnoticed; k++) {
        set_all("replicas", "3");
        cluster(7);
        partition("aaabbbb");
        pass(unnoticed[k]);
        for (int i = 0; i < 3; i++) {
            set(i, "write_level", "quorum");
            world.node[i].wake = world.now;
        }
        pass(20 * SEC);
        set_all("write_level", "quorum");
        expect_no_second_lease(3, 0, true);
        expect_heal(7);
        teardown();
        setup();
    }
}

Test(membership_series, cut_during_the_rollout_of_quorum_gives_one_side_leases, LONG_ONLY)
{
    set_all("replicas", "3");
    cluster(7);
    for (int i = 0; i < 3; i++) {
        set(i, "write_level", "quorum");
        world.node[i].wake = world.now;
    }
    pass(3 * SEC);
    partition("aaabbbb");
    pass(20 * SEC);
    set_all("write_level", "quorum");
    expect_no_second_lease(0, 3, true);
    expect_heal(7);
}

/* The votes of nodes 2 to 4 have passed to the absent nodes, which restarts must not hide. */
Test(membership_series, absent_nodes_stay_in_the_draft_of_restarted_voters, LONG_ONLY)
{
    set_all("replicas", "3");
    set_all("write_level", "quorum");
    set_all("remove_dead_after", "10s");
    cluster(5);
    partition("aaabb");
    pass(5 * SEC);
    restart(3);
    restart(4);
    partition("aabbb");
    restart(2);
    pass(120 * SEC);
    cr_expect(eq(uint, places(3), 5));
    for (int i = 2; i < 5; i++) {
        restart(i);
    }
    pass(60 * SEC);
    expect_no_second_lease(0, 3, true);
}

Test(membership_series, cluster_with_more_running_nodes_stays, LONG_ONLY)
{
    static const struct {
        int         left;  /* of five nodes; the other cluster has three */
        int         since; /* seconds */
        bool        drains, is_taken_over;
        const char *why;
    } rows[] = {
        { 1, 90, false, false, "a survivor has no majority" },
        { 1, 10, false, false, "it only suspects the others yet" },
        { 1, 90, true, false, "the cluster has shrunk" },
        { 3, 90, true, true, "a tie: it has had more nodes" },
        { 4, 90, false, true, "it is larger" },
    };

    for (size_t k = 0; k < sizeof rows / sizeof *rows; k++) {
        struct membership_out out;

        for (int i = 5; i < 8; i++) {
            set(i, "replicas", "3");
        }
        set_all("write_level", "quorum");
        cluster(5);
        for (int i = rows[k].left; i < 5; i++) {
            if (rows[k].drains) {
                membership_leave(world.node[i].control, true, world.now, &out);
                obey(i, &out);
                pass(10 * SEC);
            }
            stop(i);
        }
        for (int i = 5; i < 8; i++) {
            start(i);
            seeds(i, 5, 8);
        }
        pass(rows[k].since * SEC);
        for (int i = rows[k].left; i < 5; i++) {
            while (state_at(0, i) == MEMBER_ALIVE) {
                pass(100 * MSEC); /* a node that is alone probes slowly */
            }
        }
        world.node[6].rejoined = false;
        seeds(0, 5, 6);
        pass(60 * SEC);
        cr_expect(eq(int, world.node[6].rejoined, rows[k].is_taken_over), "%s", rows[k].why);
        cr_expect(eq(uint, world.node[0].view->replicas, rows[k].is_taken_over ? 1 : 3), "%s",
                  rows[k].why);
        cr_expect(eq(u64, world.node[0].view->ring_digest, world.node[6].view->ring_digest));
        cr_expect(has_lease(0) && has_lease(6), "%s", rows[k].why);
        teardown();
        setup();
    }
}
