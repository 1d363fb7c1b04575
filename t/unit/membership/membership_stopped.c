/*
 * membership_stopped.c - tests nodes with data directories that stop and start one by one.
 */
#include "cluster/quorum_status.h"
#include "cluster/view_quorum.h"
#include "effort.h"
#include "membership/step/membership_whole.h"
#include "membership_net.h"

TestSuite(membership_stopped, .init = setup, .fini = teardown);

static void
cluster_with_disks(int count, const char *replicas, const char *level, bool is_full)
{
    for (int i = 0; i < NODES; i++) {
        set(i, "replicas", replicas);
        set(i, "write_level", level);
        set(i, "data_dir", "somewhere");
        set(i, "rereplicate_after", "2s");
        set(i, "remove_dead_after", "5s");
        world.node[i].has_disk = true;
        world.node[i].was_full = is_full;
    }
    world.refuses = true;
    cluster(count);
    set(0, "join", "somewhere");
}

/* No test that calls this outlasts rereplicate_after. */
static void
replace_late(void)
{
    for (int i = 0; i < NODES; i++) {
        set(i, "rereplicate_after", "10m");
        set(i, "remove_dead_after", "1h");
    }
}

static bool
refuses_locks(int i)
{
    return quorum_status_of(world.node[i].view).keys == QUORUM_STATUS_REFUSED;
}

/* True if the node serves, and has neither shown nor dropped the records of its files. */
static bool
serves_and_hides(int i)
{
    return serving(i) && hides(i) && !drops(i);
}

/* Checks that all nodes serve, and that none has given up the records of its files. */
static void
expect_all_back(unsigned count)
{
    agree(count, count);
    for (int i = 0; i < (int)count; i++) {
        cr_expect(not(hides(i)), "node %d", i);
        cr_expect(zero(uint, world.node[i].noted[MEMBERSHIP_LOST_WRITES]), "node %d", i);
    }
}

static void
stop_in_turn(int from, int to, usec_t apart)
{
    for (int i = from; i < to; i++) {
        stop_cleanly(i, false);
        pass(apart);
    }
}

static void
start_with_all_seeds(int i)
{
    start(i);
    seeds(i, 0, NODES);
}

static void
forget(int at, int node)
{
    struct membership_out out;

    cr_assert(
        zero(int, membership_remove_dead(world.node[at].control, id_of(node), world.now, &out)));
    obey(at, &out);
}

/* -- places ------------------------------------------------------------------------------------ */

Test(membership_stopped, full_cluster_keeps_its_ring_through_stops_and_starts_in_turn)
{
    static const struct {
        const char *replicas, *level;
        usec_t apart;
        unsigned least;
        const char *why;
    } rows[] = {
        { "2", "all", 10 * SEC, 5, "the pauses are shorter than rereplicate_after" },
        { "2", "quorum", 0, 4, "only the first stop is a drain" },
        { "2", "one", 0, 5, "the second stop leaves keys without a replica" },
        { "3", "quorum", 2 * SEC, 5, "the second stop leaves keys without a quorum" },
        { "4", "all", 0, 5, "the third stop leaves no majority" },
        { "1", "one", 0, 4, "only the first node hands its keys over" },
    };

    for (size_t k = 0; k < effort(2, sizeof rows / sizeof *rows); k++) {
        cluster_with_disks(5, rows[k].replicas, rows[k].level, true);
        replace_late();
        for (int i = 0; i < 4; i++) {
            stop_in_turn(i, i + 1, rows[k].apart);
            cr_assert(ge(uint, places(4), rows[k].least), "stop %d: %s", i, rows[k].why);
        }
        stop_in_turn(4, 5, 0);
        for (int i = 4; i >= 0; i--) {
            start_with_all_seeds(i);
            pass(12 * SEC);
            cr_assert(i > 2 || places(4) >= rows[k].least, "start %d: %s", i, rows[k].why);
        }
        agree(5, 5);
        teardown();
        setup();
    }
}

Test(membership_stopped, full_nodes_drain_if_as_many_new_ones_have_replaced_them)
{
    for (usec_t apart = 0; apart <= 2 * SEC; apart += 2 * SEC) {
        cluster_with_disks(3, "3", "quorum", true);
        replace_late();
        pass(10 * SEC);
        for (int i = 3; i < 6; i++) {
            set(i, "join", "somewhere");
            start(i);
            seeds(i, 0, 3);
        }
        pass(10 * SEC);
        agree(6, 6);
        stop_in_turn(0, 3, apart);
        pass(10 * SEC);
        cr_expect(serving(3) && !world.node[3].view->orphans && !refuses_locks(3));
        teardown();
        setup();
    }
}

Test(membership_stopped, new_node_supersedes_one_that_has_not_returned_from_a_stop_of_all)
{
    cluster_with_disks(3, "3", "quorum", true);
    stop_in_turn(0, 3, SEC);
    start_with_all_seeds(0);
    start_with_all_seeds(1);
    pass(10 * SEC);
    cr_assert(serves_and_hides(0));
    set(3, "join", "somewhere");
    start(3);
    seeds(3, 0, 3);
    pass(20 * SEC);
    agree(3, 3);
    cr_expect(zero(uint, view_dead_count(world.node[0].view)));
    cr_expect(not(hides(0)));
}

Test(membership_stopped, cluster_with_room_shrinks_with_each_stop)
{
    cluster_with_disks(5, "2", "all", false);
    stop_in_turn(0, 3, 0);
    pass(10 * SEC);
    agree(2, 2);
}

Test(membership_stopped, forgotten_nodes_lose_their_places_in_a_full_cluster)
{
    cluster_with_disks(5, "2", "all", true);
    replace_late();
    stop_in_turn(0, 2, SEC);
    forget(4, 0);
    forget(4, 1);
    pass(2 * SEC);
    agree(3, 3);
}

Test(membership_stopped, stopped_nodes_of_a_full_cluster_are_replaced_while_half_of_it_serves)
{
    static const struct {
        int count, stops;
        bool are_replaced;
        const char *why;
    } rows[] = {
        { 3, 1, true, "a single node has stopped" },
        { 5, 2, true, "it is a scale-down" },
        { 4, 2, true, "half of the nodes go on" },
        { 5, 3, false, "it may be a shutdown" },
    };

    for (size_t k = 0; k < sizeof rows / sizeof *rows; k++) {
        unsigned count = (unsigned)rows[k].count, left = count - (unsigned)rows[k].stops;

        cluster_with_disks(rows[k].count, "2", "all", true);
        replace_late();
        for (int i = 0; i < NODES; i++) {
            set(i, "rereplicate_after", "30s");
        }
        stop_in_turn(rows[k].count - rows[k].stops, rows[k].count, 0);
        pass(25 * SEC);
        cr_expect(eq(uint, places(0), count), "%s", rows[k].why);
        pass(20 * SEC);
        cr_expect(eq(uint, places(0), rows[k].are_replaced ? left : count), "%s", rows[k].why);
        cr_expect(eq(uint, acting(0), left), "%s", rows[k].why);
        teardown();
        setup();
    }
}

/* In a split, the lowest id would make the other half the majority. */
Test(membership_stopped, half_that_goes_on_is_no_minority_if_the_lowest_id_has_stopped)
{
    cluster_with_disks(4, "2", "all", true);
    replace_late();
    for (int i = 0; i < NODES; i++) {
        set(i, "rereplicate_after", "30s");
    }
    stop_in_turn(0, 2, 0);
    pass(10 * SEC);
    cr_expect(not(world.node[2].view->minority));
    pass(35 * SEC);
    agree(2, 2);
}

Test(membership_stopped, stopped_nodes_are_replaced_within_seconds_if_locks_are_refused)
{
    cluster_with_disks(5, "3", "quorum", true);
    replace_late();
    stop_in_turn(0, 2, SEC);
    cr_expect(places(4) == 5 && refuses_locks(4));
    pass(9 * SEC);
    agree(3, 3);
    cr_expect(not(refuses_locks(4)));
}

Test(membership_stopped, each_new_node_takes_the_place_of_one_stopped_node)
{
    cluster_with_disks(4, "2", "all", true);
    replace_late();
    stop_in_turn(2, 4, SEC);
    agree(4, 2);
    for (int i = 4; i < 6; i++) {
        start_with_all_seeds(i);
        pass(10 * SEC);
        cr_expect(serving(i), "node %d", i);
        agree(4, (unsigned)i - 1);
    }
}

Test(membership_stopped, new_nodes_take_the_votes_of_the_nodes_that_they_replace)
{
    cluster_with_disks(3, "3", "quorum", true);
    replace_late();
    for (int i = 0; i < 3; i++) {
        stop_in_turn(i, i + 1, SEC);
        start_with_all_seeds(i + 3);
        pass(10 * SEC);
        agree(3, 3);
        cr_expect(eq(int, quorum_status_of(world.node[i + 3].view).keys, QUORUM_STATUS_SERVED));
    }
}

/* A drain would leave the last node with the only copies, and its machine may not boot. */
Test(membership_stopped, stop_that_leaves_too_few_nodes_for_a_quorum_keeps_its_place)
{
    cluster_with_disks(3, "3", "quorum", false);
    replace_late();
    stop_in_turn(0, 2, 2 * SEC);
    cr_expect(eq(uint, places(2), 3));
    stop_in_turn(2, 3, 0);
    start_with_all_seeds(0);
    start_with_all_seeds(1);
    pass(10 * SEC);
    cr_expect(eq(int, quorum_status_of(world.node[1].view).keys, QUORUM_STATUS_SERVED));
}

Test(membership_stopped, four_nodes_that_stop_in_turn_resume_without_any_one_of_the_last_two)
{
    for (int lost = 2; lost < 4; lost++) {
        cluster_with_disks(4, "3", "quorum", false);
        replace_late();
        stop_in_turn(0, 2, SEC);
        cr_expect(places(3) == 3 && !refuses_locks(3));
        stop_in_turn(2, 4, SEC);
        start_with_all_seeds(0);
        start_with_all_seeds(1);
        start_with_all_seeds(5 - lost);
        pass(10 * SEC);
        cr_expect(eq(int, quorum_status_of(world.node[1].view).keys, QUORUM_STATUS_SERVED),
                  "without node %d", lost);
        teardown();
        setup();
    }
}

Test(membership_stopped, two_of_four_full_nodes_go_on_with_locks_if_the_lowest_id_has_stopped)
{
    cluster_with_disks(4, "3", "quorum", true);
    replace_late();
    stop_in_turn(0, 2, SEC);
    pass(9 * SEC);
    cr_expect(not(refuses_locks(3)));
    start_with_all_seeds(4);
    start_with_all_seeds(5);
    pass(10 * SEC);
    agree(4, 4);
}

Test(membership_stopped, stop_of_one_of_two_waits_for_a_joining_node_that_keeps_the_quorum)
{
    struct membership_out out;

    cluster_with_disks(2, "3", "quorum", true);
    replace_late();
    world.node[2].copies_late = true;
    start_with_all_seeds(2);
    pass(SEC);
    membership_leave(world.node[1].control, false, world.now, &out);
    obey(1, &out);
    pass(3 * SEC);
    cr_expect(not(membership_has_left(world.node[1].control)));
    world.node[2].copies_late = false;
    pass(10 * SEC);
    cr_expect(membership_has_left(world.node[1].control));
    cr_expect(serving(2));
    cr_expect(not(refuses_locks(0)));
}

static void
two_of_three_stop_at_once(bool is_full)
{
    struct membership_out out;

    cluster_with_disks(3, "3", "quorum", is_full);
    replace_late();
    membership_leave(world.node[0].control, false, world.now, &out);
    obey(0, &out);
    stop_cleanly(1, false);
    pass(5 * SEC);
    cr_assert(membership_has_left(world.node[0].control));
    stop(0);
}

Test(membership_stopped, new_nodes_replace_most_nodes_that_have_stopped_at_once)
{
    two_of_three_stop_at_once(false);
    start_with_all_seeds(3);
    start_with_all_seeds(4);
    pass(10 * SEC);
    agree(3, 3);
    cr_expect(eq(int, quorum_status_of(world.node[4].view).keys, QUORUM_STATUS_SERVED));
}

Test(membership_stopped, most_full_nodes_that_stop_at_once_keep_their_votes)
{
    two_of_three_stop_at_once(true);
    stop_in_turn(2, 3, 0);
    start_with_all_seeds(0);
    start_with_all_seeds(1);
    pass(10 * SEC);
    cr_expect(eq(int, quorum_status_of(world.node[1].view).keys, QUORUM_STATUS_SERVED));
}

Test(membership_stopped, minority_gives_up_stopped_nodes_when_as_many_new_ones_have_started)
{
    cluster_with_disks(3, "2", "all", true);
    replace_late();
    stop_in_turn(0, 2, SEC);
    start_with_all_seeds(3);
    pass(20 * SEC);
    cr_expect(eq(uint, places(2), 3));
    cr_expect(not(serving(3)), "two nodes would have to evict what the disks have kept");
    start_with_all_seeds(4);
    pass(10 * SEC);
    agree(3, 3);
}

Test(membership_stopped, stop_some_time_after_a_scale_down_refuses_no_lock)
{
    cluster_with_disks(4, "2", "quorum", true);
    replace_late();
    stop_in_turn(0, 1, 10 * SEC);
    stop_in_turn(1, 2, SEC);
    agree(2, 2);
    cr_expect(not(refuses_locks(3)));
}

/* Its quorum keys would be refused if it kept its place. */
Test(membership_stopped, stop_is_a_drain_again_after_another_node_has_started)
{
    cluster_with_disks(4, "2", "quorum", true);
    stop_in_turn(0, 1, SEC);
    start_with_all_seeds(4);
    pass(5 * SEC);
    stop_in_turn(1, 2, 0);
    agree(3, 3);
}

Test(membership_stopped, site_that_stops_beside_a_witness_leaves_the_quorum_keys_served)
{
    for (int i = 0; i < 5; i++) {
        set(i, "zone", i < 2 ? "east" : i < 4 ? "west" : "third");
    }
    set(4, "witness", "yes");
    set(4, "weight", "0");
    cluster_with_disks(5, "3", "quorum", true);
    cr_assert(eq(uint, world.node[0].view->quorum.owners_max, 4));
    stop_in_turn(2, 4, 0);
    pass(3 * SEC);
    cr_expect(eq(int, quorum_status_of(world.node[0].view).keys, QUORUM_STATUS_SERVED));
}

static void
set_hides(int i, bool on)
{
    struct membership *c = world.node[i].control;

    c->self.ring_ops = on ? c->self.ring_ops | CLUSTER_HIDES : c->self.ring_ops & ~CLUSTER_HIDES;
    c->out.tell_ready = true;
}

/* Begins a stop that has to become a drain, while node 0 hides records. */
static void
drain_beside_hider(int leaving)
{
    struct membership_out out;

    set_hides(0, true);
    pass(SEC);
    membership_leave(world.node[leaving].control, false, world.now, &out);
    obey(leaving, &out);
    pass(5 * SEC);
    cr_assert(not(zero(uint, world.node[leaving].noted[MEMBERSHIP_DRAINS])));
}

Test(membership_stopped, stop_that_drains_leaves_the_ring_only_once_no_running_node_hides)
{
    cluster_with_disks(5, "2", "quorum", false);
    replace_late();
    drain_beside_hider(4);
    cr_assert(not(membership_has_left(world.node[4].control)));
    cr_assert(eq(uint, places(0), 5));
    set_hides(0, false);
    pass(3 * SEC);
    cr_expect(membership_has_left(world.node[4].control));
    cr_expect(eq(uint, places(0), 4));
}

Test(membership_stopped, stop_that_drains_keeps_its_place_beside_a_hider_and_a_stopped_node)
{
    cluster_with_disks(6, "3", "quorum", false);
    replace_late();
    stop_in_turn(3, 4, 10 * SEC);
    drain_beside_hider(4);
    cr_assert(membership_has_left(world.node[4].control));
    cr_expect(eq(int, view_find_node(world.node[0].view, id_of(4))->place, RING_SYNCING));
    cr_expect(eq(uint, places(0), 6), "nor is the stopped node replaced");
}

Test(membership_stopped, drain_does_not_get_a_stopped_node_replaced_while_a_node_hides)
{
    struct membership_out out;

    cluster_with_disks(6, "3", "all", false);
    replace_late();
    world.node[1].copies_late = true;
    membership_leave(world.node[4].control, true, world.now, &out);
    obey(4, &out);
    set_hides(0, true);
    pass(SEC);
    stop_in_turn(3, 4, SEC);
    cr_assert(not(membership_has_left(world.node[4].control)));
    cr_expect(eq(int, view_find_node(world.node[0].view, id_of(3))->place, RING_SYNCING));
}

Test(membership_stopped, stop_that_drains_does_not_wait_for_a_hider_beside_a_lost_node)
{
    cluster_with_disks(5, "2", "quorum", false);
    replace_late();
    stop(3);
    pass(10 * SEC);
    drain_beside_hider(4);
    cr_expect(membership_has_left(world.node[4].control));
    cr_expect(eq(uint, places(0), 3));
}

/* Node 2 never sees both owners of a key serve. Returns its orphaned groups at its takeover. */
static unsigned
orphans_after_copy(bool source_hides)
{
    cluster_with_disks(2, "2", "quorum", true);
    replace_late();
    pass(10 * SEC);
    stop(1);
    pass(10 * SEC);
    if (source_hides) {
        set_hides(0, true);
    }
    world.node[2].copies_late = true;
    start_with_all_seeds(2);
    pass(SEC);
    forget(0, 1);
    pass(SEC);
    cr_assert(not(zero(uint, view_quorum_orphaned_count(world.node[2].view))), "no copy yet");
    world.node[2].copies_late = false;
    for (int i = 0; i < 60000 && !view_is_serving(world.node[2].view); i++) {
        pass(MSEC / 10);
    }
    cr_assert(view_is_serving(world.node[2].view));
    cr_assert(view_quorum_lacks_majority(world.node[2].view));
    return view_quorum_orphaned_count(world.node[2].view);
}

Test(membership_stopped, new_node_has_the_quorum_keys_that_it_copied_from_their_last_owner)
{
    cr_expect(zero(uint, orphans_after_copy(false)));
}

/* The owner may hide values at all until an absent node returns, which may be never. */
Test(membership_stopped, new_node_has_the_quorum_keys_of_an_owner_that_hides_but_refuses_none)
{
    cr_expect(zero(uint, orphans_after_copy(true)));
}

Test(membership_stopped, node_that_misses_the_start_of_a_full_cluster_is_replaced_in_time)
{
    cluster_with_disks(4, "2", "all", true);
    replace_late();
    for (int i = 0; i < 4; i++) {
        set(i, "rereplicate_after", "60s");
        stop(i);
    }
    for (int i = 0; i < 3; i++) {
        start_with_all_seeds(i);
    }
    pass(55 * SEC);
    agree(4, 3);
    pass(25 * SEC);
    agree(3, 3);
}

/* -- the order of the returns ------------------------------------------------------------------ */

Test(membership_stopped, early_node_hides_its_records_until_the_later_ones_are_back)
{
    static const struct {
        const char *level, *why;
    } rows[] = { { "all", "it has kept its place" }, { "quorum", "it has drained" } };

    for (size_t k = 0; k < sizeof rows / sizeof *rows; k++) {
        cluster_with_disks(3, "2", rows[k].level, false);
        replace_late();
        stop_in_turn(0, 1, 0);
        stop(1);
        stop(2);
        start_with_all_seeds(0);
        pass(10 * SEC);
        cr_expect(serves_and_hides(0), "%s", rows[k].why);
        pass(190 * SEC);
        cr_expect(serves_and_hides(0) && (k == 0 || refuses_locks(0)), "%s", rows[k].why);
        cr_expect(eq(uint, world.node[0].noted[MEMBERSHIP_BEHIND], 1), "%s", rows[k].why);
        stop_cleanly(0, false);
        start_with_all_seeds(0);
        pass(40 * SEC);
        cr_expect(eq(u64, world.node[0].view->restored.awaited.count, 2), "%s", rows[k].why);
        cr_expect(serves_and_hides(0), "it still knows after a restart: %s", rows[k].why);
        start_with_all_seeds(1);
        start_with_all_seeds(2);
        pass(10 * SEC);
        expect_all_back(3);
        teardown();
        setup();
    }
}

/* Returns once node 0 has served alone, and the others have started so far apart. */
static void
late_nodes_start(usec_t apart)
{
    cluster_with_disks(3, "2", "all", false);
    replace_late();
    for (int i = 0; i < 3; i++) {
        stop(i);
    }
    start_with_all_seeds(0);
    pass(10 * SEC);
    world.node[0].copies_late = true;
    start_with_all_seeds(1);
    pass(apart);
    start_with_all_seeds(2);
}

Test(membership_stopped, late_nodes_hide_their_records_until_the_early_one_has_offered_its_own)
{
    for (usec_t apart = 0; apart < 300 * MSEC; apart = 2 * apart + MSEC) {
        late_nodes_start(apart);
        pass(5 * SEC);
        for (int i = 1; i < 3; i++) {
            cr_expect(world.node[i].control->self.phase != PHASE_JOINING && hides(i),
                      "node %d, %d ms apart", i, (int)(apart / MSEC));
        }
        world.node[0].copies_late = false;
        pass(5 * SEC);
        expect_all_back(3);
        teardown();
        setup();
    }
}

Test(membership_stopped, node_that_has_served_alone_still_leads_after_a_restart_of_all)
{
    cluster_with_disks(3, "3", "quorum", false);
    replace_late();
    for (int i = 0; i < 3; i++) {
        stop(i);
    }
    start_with_all_seeds(0);
    pass(10 * SEC);
    stop(0);
    world.node[0].copies_late = true;
    for (int i = 0; i < 3; i++) {
        start_with_all_seeds(i);
    }
    pass(10 * SEC);
    cr_expect(hides(1) && hides(2));
    world.node[0].copies_late = false;
    pass(5 * SEC);
    expect_all_back(3);
}

Test(membership_stopped, node_resumes_although_the_ring_changes_after_it_has_marked_its_records)
{
    const struct one *last = &world.node[3];

    cluster_with_disks(4, "2", "all", true);
    replace_late();
    stop_in_turn(0, 4, 2 * SEC);
    start_with_all_seeds(3);
    last->control->life->taken_until = world.now + 20 * SEC; /* this delays its entry */
    pass(5 * SEC);
    cr_assert(last->view->restored.marks && last->control->self.phase == PHASE_JOINING);
    start_with_all_seeds(2);
    for (int i = 0; i < 1000 && !view_has_past(last->view); i++) {
        pass(10 * MSEC);
    }
    cr_assert(view_has_past(last->view));
    last->control->life->taken_until = 0;
    pass(SEC);
    cr_expect(eq(int, last->control->self.phase, PHASE_UP));
}

Test(membership_stopped, stopped_node_is_not_replaced_while_records_are_hidden_for_it)
{
    cluster_with_disks(5, "2", "all", true);
    replace_late();
    for (int i = 0; i < NODES; i++) {
        set(i, "rereplicate_after", "20s");
    }
    stop_in_turn(0, 3, 0);
    start_with_all_seeds(0);
    start_with_all_seeds(1);
    pass(60 * SEC);
    cr_expect(serves_and_hides(0));
    start_with_all_seeds(2);
    pass(20 * SEC);
    expect_all_back(5);
}

Test(membership_stopped, node_that_resyncs_does_not_say_that_locks_are_refused)
{
    cluster_with_disks(3, "3", "quorum", true);
    replace_late();
    stop(0);
    pass(5 * SEC);
    world.node[0].copies_late = true;
    start_with_all_seeds(0);
    pass(5 * SEC);
    cr_assert(not(serving(0)));
    cr_expect(eq(int, quorum_status_of(world.node[0].view).keys, QUORUM_STATUS_SERVED));
}

/* Only node 2 has the later values of the keys that it shares with node 0. */
Test(membership_stopped, early_node_hides_for_the_last_replica_until_that_is_forgotten)
{
    cluster_with_disks(3, "2", "all", false);
    replace_late();
    stop_in_turn(0, 1, 0);
    stop(1);
    stop(2);
    start_with_all_seeds(0);
    start_with_all_seeds(1);
    pass(60 * SEC);
    cr_expect(serving(1) && serves_and_hides(0));
    cr_expect(eq(u64, world.node[0].view->restored.awaited.id[0], id_of(2)));
    forget(0, 2);
    pass(10 * SEC);
    agree(2, 2);
    cr_expect(not(hides(0)));
    cr_expect(eq(uint, world.node[0].noted[MEMBERSHIP_LOST_WRITES], 1));
}

Test(membership_stopped, lone_early_node_drops_its_records_once_the_others_are_forgotten)
{
    for (int drains = 0; drains < 2; drains++) {
        cluster_with_disks(3, "2", drains ? "quorum" : "all", false);
        replace_late();
        stop_in_turn(0, 3, 0);
        start_with_all_seeds(0);
        pass(40 * SEC);
        forget(0, 1);
        pass(5 * SEC);
        cr_expect(serves_and_hides(0), "drains: %d", drains);
        forget(0, 2);
        pass(5 * SEC);
        cr_expect(serving(0) && !hides(0), "drains: %d", drains);
        cr_expect(eq(uint, world.node[0].noted[MEMBERSHIP_LOST_WRITES], 1), "drains: %d", drains);
        teardown();
        setup();
    }
}

Test(membership_stopped, early_node_that_is_cut_off_during_its_resync_hides_its_records)
{
    cluster_with_disks(3, "2", "all", true);
    replace_late();
    stop_in_turn(0, 1, 0);
    world.node[0].copies_late = true;
    start_with_all_seeds(0);
    pass(SEC);
    partition("abb");
    pass(30 * SEC);
    cr_expect(serves_and_hides(0));
    cr_expect(eq(uint, world.node[0].noted[MEMBERSHIP_BEHIND], 1));
    partition("");
    world.node[0].copies_late = false;
    pass(30 * SEC);
    agree(3, 3);
}

/* The last stops were in a minority, so the voters' ring still names those nodes as primaries. */
Test(membership_stopped, nodes_that_start_together_show_records_in_the_reverse_order_of_stops)
{
    cluster_with_disks(5, "2", "all", true);
    replace_late();
    stop_in_turn(0, 5, 0);
    for (int i = 0; i < 5; i++) {
        start_with_all_seeds(i);
    }
    for (usec_t until = world.now + 20 * SEC; !serving(0) || hides(0); pass(MSEC)) {
        cr_assert(lt(i64, world.now, until));
        for (int i = 0; i < 4; i++) {
            bool has_offered = !cluster_member_hides(&world.node[i + 1].control->self);

            cr_assert(has_offered || hides(i) || !view_is_serving(world.node[i].view), "node %d",
                      i);
        }
    }
    pass(SEC);
    expect_all_back(5);
}

Test(membership_stopped, early_node_does_not_wait_for_one_that_has_lost_its_files)
{
    cluster_with_disks(2, "2", "all", false);
    stop_in_turn(0, 2, 0);
    world.node[1].facts.len = world.node[1].votes.len = 0;
    start_with_all_seeds(0);
    start_with_all_seeds(1);
    pass(15 * SEC);
    agree(2, 2);
}

/* Node 0 has crashed before it saved the ring of its return. */
Test(membership_stopped, nodes_that_each_take_the_other_for_the_later_one_do_not_wait_for_ever)
{
    struct buf early = { 0 };

    cluster_with_disks(2, "2", "all", true);
    stop_in_turn(0, 1, 0);
    cr_assert(buf_add(&early, world.node[0].facts.ptr, world.node[0].facts.len));
    start_with_all_seeds(0);
    pass(5 * SEC);
    stop_in_turn(1, 2, 0);
    stop(0);
    buf_free(&world.node[0].facts);
    world.node[0].facts = early;
    start_with_all_seeds(0);
    start_with_all_seeds(1);
    pass(80 * SEC);
    agree(2, 2);
}

Test(membership_stopped, early_node_with_one_replica_does_not_wait_for_a_dead_one)
{
    cluster_with_disks(3, "1", "all", false);
    for (int i = 0; i < 3; i++) {
        set(i, "remove_dead_after", "0");
    }
    stop_in_turn(0, 1, 0);
    stop(1);
    start_with_all_seeds(0);
    pass(60 * SEC);
    cr_expect(not(drops(0)));
    cr_expect(ne(int, membership_phase(world.node[0].control), PHASE_JOINING));
}

/* -- successors -------------------------------------------------------------------------------- */

/* Starts node 0 again, and returns how many nodes served after its stop; 0: it cannot tell. */
static unsigned
successors_count(void)
{
    unsigned count = 0;

    world.node[0].copies_late = true;
    start_with_all_seeds(0);
    pass(SEC);
    const struct view *v = world.node[0].view;

    for (uint16_t i = 0; v->restored.has_handed_over && i < v->saved->count; i++) {
        count += v->saved->node[i].serving;
    }
    return count;
}

Test(membership_stopped, node_knows_its_successors_until_it_has_compared_its_records)
{
    for (int drains = 0; drains < 2; drains++) {
        cluster_with_disks(3, "2", drains ? "quorum" : "all", false);
        stop_in_turn(0, 1, 0);
        cr_expect(eq(uint, successors_count(), 2), "drains: %d", drains);
        cr_expect(eq(int, world.node[0].view->has_drained, drains));
        stop(0);
        cr_expect(eq(uint, successors_count(), 2), "after a crash in its resync, too: %d", drains);
        world.node[0].copies_late = false;
        pass(5 * SEC);
        agree(3, 3);
        cr_expect(
            not(world.node[0].view->restored.has_handed_over || world.node[0].view->has_drained));
        teardown();
        setup();
    }
}

Test(membership_stopped, node_counts_on_no_successor_that_stops_too)
{
    struct membership_out out;

    cluster_with_disks(4, "2", "all", true);
    membership_leave(world.node[0].control, false, world.now, &out);
    obey(0, &out);
    while (serving(0)) {
        pass(MSEC);
    }
    membership_leave(world.node[1].control, false, world.now, &out);
    obey(1, &out);
    pass(400 * MSEC);
    cr_assert(serving(1));
    stop(0);
    cr_expect(zero(uint, successors_count()));
}

Test(membership_stopped, node_that_stops_during_its_resync_counts_on_no_successor)
{
    cluster_with_disks(3, "2", "all", false);
    stop(0);
    pass(SEC);
    cr_assert(zero(uint, successors_count()), "it has crashed");
    stop_in_turn(0, 1, 0);
    cr_expect(zero(uint, successors_count()));
}

Test(membership_stopped, node_counts_on_no_successor_that_died_during_its_drain)
{
    struct membership_out out;

    cluster_with_disks(4, "1", "all", false);
    for (int i = 0; i < 4; i++) {
        set(i, "remove_dead_after", "0");
        world.node[i].copies_late = true;
    }
    membership_leave(world.node[3].control, true, world.now, &out);
    obey(3, &out);
    pass(SEC);
    stop(3);
    pass(10 * SEC);
    for (int i = 0; i < 3; i++) {
        world.node[i].copies_late = false;
    }
    stop_cleanly(0, false);
    cr_expect(zero(uint, successors_count()));
}

Test(membership_stopped, node_with_one_replica_keeps_the_keys_of_a_dead_successor)
{
    for (int loses = 0; loses < 2; loses++) {
        cluster_with_disks(4, "1", "all", false);
        for (int i = 0; i < 4; i++) {
            set(i, "remove_dead_after", "0");
        }
        stop(3);
        pass(10 * SEC);
        stop_cleanly(0, false);
        if (loses) { /* it may have overwritten the keys that it got */
            stop(1);
            world.node[1].facts.len = world.node[1].votes.len = 0;
            start_with_all_seeds(1);
            pass(5 * SEC);
        }
        cr_expect(zero(uint, successors_count()));
        cr_expect(hides(0) && !drops(0), "node 3 may have been back meanwhile");
        world.node[0].copies_late = false;
        start_with_all_seeds(3);
        pass(10 * SEC);
        cr_expect(not(hides(0)));
        cr_expect(eq(uint, world.node[0].noted[MEMBERSHIP_LOST_WRITES], (unsigned)loses));
        teardown();
        setup();
    }
}

/* -- fallbacks --------------------------------------------------------------------------------- */

/* Starts nodes 3 to 1, and returns whether node 1 drops the records that it alone has. */
static bool
second_node_drops_its_records(bool has_handed_over)
{
    world.node[1].copies_late = true;
    for (int i = 3; i > 0; i--) {
        start_with_all_seeds(i);
    }
    pass(20 * SEC);
    bool has_doubts = hides(1) || drops(1);

    cr_assert(world.node[1].view->restored.is_open || world.node[1].noted[MEMBERSHIP_LOST_WRITES]);
    cr_expect(eq(int, world.node[1].view->restored.has_handed_over, has_handed_over));
    world.node[1].copies_late = false;
    pass(20 * SEC);
    cr_expect(serving(1) && !hides(1));
    cr_expect(has_doubts || world.node[1].noted[MEMBERSHIP_LOST_WRITES] == 0, "it has shown them");
    return world.node[1].noted[MEMBERSHIP_LOST_WRITES] == 1;
}

Test(membership_stopped, early_node_drops_its_records_only_if_a_later_node_has_lost_its_files)
{
    static const struct {
        int loses, rounds;
        bool drops;
        const char *why;
    } rows[] = {
        { 0, 0, false, "node 0 had stopped earlier" },
        { 2, 0, true, "node 2 may have been the fallback" },
        { 3, 0, true, "so may node 3" },
        { 0, 2, false, "the later nodes keep their files through further restarts" },
        { 3, 2, true, "the files that node 3 has written since do not count" },
    };

    for (size_t k = 0; k < sizeof rows / sizeof *rows; k++) {
        cluster_with_disks(4, "2", "all", true);
        replace_late();
        stop_in_turn(0, 4, 0);
        world.node[rows[k].loses].facts.len = world.node[rows[k].loses].votes.len = 0;
        for (int round = 0; round < rows[k].rounds; round++) {
            start_with_all_seeds(3);
            start_with_all_seeds(2);
            pass(100 * SEC);
            stop_in_turn(2, 4, 0);
        }
        cr_expect(eq(int, second_node_drops_its_records(true), rows[k].drops), "%s", rows[k].why);
        teardown();
        setup();
    }
}

Test(membership_stopped, early_node_drops_its_records_without_a_complete_handover_too)
{
    cluster_with_disks(4, "2", "all", true);
    stop(1);
    pass(SEC);
    world.node[1].copies_late = true;
    start_with_all_seeds(1);
    pass(SEC);
    stop(1);
    for (int i = 0; i < 4; i += 1 + (i == 0)) {
        stop_cleanly(i, false);
    }
    world.node[3].facts.len = world.node[3].votes.len = 0;
    start_with_all_seeds(0);
    cr_expect(second_node_drops_its_records(false));
}

/* Node 4 serves only after the stop of node 1. Its loss costs the writes of the other fallbacks. */
Test(membership_stopped, early_node_drops_its_records_if_a_later_node_has_dropped_some)
{
    cluster_with_disks(5, "2", "all", true);
    stop(4);
    world.node[4].copies_late = true;
    start_with_all_seeds(4);
    pass(SEC);
    stop_in_turn(0, 2, 0);
    world.node[4].copies_late = false;
    pass(10 * SEC);
    cr_assert(serving(4));
    stop_in_turn(2, 5, 0);
    world.node[4].facts.len = world.node[4].votes.len = 0;
    start_with_all_seeds(4);
    cr_expect(second_node_drops_its_records(false));
}

/* Five nodes stop in turn, and the last ones lose their files. Returns true if node 1 then fears
 * that its quorum keys have had other owners. */
static bool
second_node_doubts_its_place(int wiped)
{
    bool doubts = false;

    cluster_with_disks(5, "3", "quorum", true);
    replace_late();
    stop_in_turn(0, 5, 0);
    for (int i = 0; i < 5; i++) {
        if (i >= 5 - wiped) {
            world.node[i].facts.len = world.node[i].votes.len = 0;
        }
        start_with_all_seeds(i);
    }
    for (int i = 0; i < 20000; i++) {
        pass(MSEC);
        doubts |= drops(1) && world.node[1].view->restored.has_lost_place;
    }
    return doubts;
}

/* The two nodes between drop their values at all, but know every ring. */
Test(membership_stopped, early_node_trusts_its_place_if_one_later_node_has_lost_its_files)
{
    cr_expect(not(second_node_doubts_its_place(1)));
}

Test(membership_stopped, early_node_doubts_its_place_if_the_lost_nodes_could_write_alone)
{
    cr_expect(second_node_doubts_its_place(2));
}

/* Node 2 shares no key with the first two, as many nodes of a large cluster do. */
Test(membership_stopped, early_node_hides_for_every_node_that_may_have_been_a_fallback)
{
    for (int i = 0; i < 6; i++) {
        set(i, "weight", i == 2 ? "1" : i < 2 ? "100" : "1000");
    }
    cluster_with_disks(6, "2", "all", true);
    replace_late();
    stop_in_turn(0, 6, 0);
    for (int i = 5; i > 0; i -= i == 3 ? 2 : 1) {
        start_with_all_seeds(i);
    }
    pass(100 * SEC);
    cr_expect(serving(3) && serves_and_hides(1));
    start_with_all_seeds(2);
    pass(10 * SEC);
    cr_expect(serving(1) && !hides(1) && world.node[1].noted[MEMBERSHIP_LOST_WRITES] == 0);
}

Test(membership_stopped, early_node_drops_its_records_for_a_damaged_log_but_not_for_a_flash_file)
{
    for (int is_log = 0; is_log < 2; is_log++) {
        cluster_with_disks(4, "2", "all", true);
        stop_in_turn(0, 4, 0);
        world.node[1].copies_late = true;
        start_with_all_seeds(3);
        membership_data_is_damaged(world.node[3].control);
        if (is_log) {
            membership_log_is_damaged(world.node[3].control, world.now);
        }
        start_with_all_seeds(2);
        start_with_all_seeds(1);
        pass(20 * SEC);
        cr_expect(eq(int, drops(1), is_log));
        teardown();
        setup();
    }
}

Test(membership_stopped, fallback_that_finds_room_keeps_its_place_like_the_nodes_before_it)
{
    cluster_with_disks(5, "2", "all", false);
    replace_late();
    world.node[0].was_full = world.node[1].was_full = true;
    pass(10 * SEC);
    stop_in_turn(0, 2, 0);
    pass(SEC);
    cr_assert(eq(uint, places(4), 5));
    stop_in_turn(2, 3, SEC);
    cr_expect(eq(uint, places(4), 5));
}

Test(membership_stopped, early_node_hides_for_a_fallback_that_has_crashed_until_it_is_forgotten)
{
    for (int forgets = 0; forgets < 2; forgets++) {
        cluster_with_disks(6, "2", "all", true);
        replace_late();
        stop_in_turn(0, 2, 0);
        stop(2);
        pass(3 * SEC);
        start_with_all_seeds(1);
        pass(2 * SEC);
        cr_assert(hides(1));
        forgets ? forget(1, 2) : start_with_all_seeds(2);
        pass(10 * SEC);
        cr_expect(serving(1) && !hides(1));
        teardown();
        setup();
    }
}

Test(membership_stopped, node_that_served_to_its_end_keeps_its_records_under_another_id)
{
    cluster_with_disks(2, "2", "all", true);
    stop(0);
    stop(1);
    cr_assert(buf_add(&world.node[2].facts, world.node[0].facts.ptr, world.node[0].facts.len));
    start_with_all_seeds(2);
    pass(SEC);
    cr_expect(not(drops(2)));
}

/* -- lost files -------------------------------------------------------------------------------- */

static void
start_empty_and_alone(int i)
{
    world.node[i].facts.len = world.node[i].votes.len = 0;
    world.node[i].searches = true;
    start_with_all_seeds(i);
    pass(10 * SEC);
    cr_assert(serving(i), "it has founded a cluster");
}

Test(membership_stopped, empty_node_that_starts_first_joins_the_saved_ring_and_grants_no_lock)
{
    cluster_with_disks(3, "3", "quorum", true);
    uint64_t cluster_id = world.node[0].view->quorum.ring.cluster;

    replace_late();
    stop_in_turn(0, 3, 0);
    start_empty_and_alone(0);
    start_with_all_seeds(1);
    pass(200 * SEC);
    cr_expect(serves_and_hides(1));
    cr_expect(refuses_locks(0) && refuses_locks(1), "only node 2 has the latest locks");
    cr_expect(ne(u32, shown(1, 0)->info.ring_ops & CLUSTER_EMPTY, 0), "it makes up no majority");
    start_with_all_seeds(2);
    pass(20 * SEC);
    agree(3, 3);
    cr_expect(eq(u64, world.node[0].view->quorum.ring.cluster, cluster_id));
}

/* The saved rings still name nodes 3 and 4 as primaries, so most owners seem to serve at first. */
Test(membership_stopped, empty_node_counts_as_empty_until_it_has_copied_from_most_owners)
{
    cluster_with_disks(5, "3", "quorum", true);
    replace_late();
    stop_in_turn(0, 5, SEC);
    world.node[2].facts.len = world.node[2].votes.len = 0;
    for (int i = 0; i < 3; i++) {
        start_with_all_seeds(i);
        pass(3200 * MSEC);
    }
    pass(20 * SEC);
    cr_expect(ne(u32, shown(1, 2)->info.ring_ops & CLUSTER_EMPTY, 0));
    start_with_all_seeds(3);
    pass(20 * SEC);
    cr_expect(refuses_locks(1), "of some keys, only node 4 has the latest locks");
}

/* Node 0 is the only seed, so it cannot tell its empty start from that of a new cluster. */
Test(membership_stopped, empty_sole_seed_joins_the_saved_ring_whose_nodes_hide_their_records)
{
    static const struct {
        const char *level, *why;
        int first;
    } rows[] = {
        { "all", "the seed has kept its place", 0 },
        { "quorum", "the seed has drained", 0 },
        { "quorum", "the node that meets it has drained", 1 },
    };

    for (size_t k = 0; k < sizeof rows / sizeof *rows; k++) {
        cluster_with_disks(4, "2", rows[k].level, true);
        uint64_t cluster_id = world.node[0].view->quorum.ring.cluster;

        replace_late();
        stop_cleanly(rows[k].first, false);
        stop_cleanly(1 - rows[k].first, false);
        stop_in_turn(2, 4, 0);
        world.node[0].facts.len = world.node[0].votes.len = 0;
        for (int i = 0; i < 4; i++) {
            start(i);
            seeds(i, 0, 1);
            pass(i < 3 ? 40 * SEC : 10 * SEC);
            bool awaits = i == 1 || i == 2;

            cr_expect(serving(0) || serving(i), "%d: %s", i, rows[k].why);
            cr_expect(eq(int, hides(i), awaits), "%d: %s", i, rows[k].why);
            cr_expect(k == 0 || !awaits || (refuses_locks(0) && refuses_locks(i)), "%d: %s", i,
                      rows[k].why);
        }
        agree(4, 4);
        cr_expect(eq(u64, world.node[0].view->quorum.ring.cluster, cluster_id), "%s", rows[k].why);
        teardown();
        setup();
    }
}

Test(membership_stopped, two_empty_nodes_that_have_met_join_the_saved_ring_only_while_they_are_new)
{
    for (int is_old = 0; is_old < 2; is_old++) {
        cluster_with_disks(4, "2", "all", true);
        uint64_t cluster_id = world.node[0].view->quorum.ring.cluster;

        replace_late();
        stop_in_turn(0, 4, 0);
        for (int i = 0; i < 3; i++) {
            if (i < 2) {
                world.node[i].facts.len = world.node[i].votes.len = 0;
            }
            start(i);
            seeds(i, 0, 1);
            pass(i == 1 && is_old ? 1000 * SEC : 20 * SEC);
        }
        cr_expect(serving(0) && serving(2));
        cr_expect(is_old || hides(2));
        cr_expect(eq(int, world.node[0].view->quorum.ring.cluster != cluster_id, is_old));
        start(3);
        seeds(3, 0, 1);
        pass(10 * SEC);
        agree(4, 4);
        cr_expect(eq(int, world.node[0].view->quorum.ring.cluster != cluster_id, is_old));
        teardown();
        setup();
    }
}

Test(membership_stopped, isolated_nodes_join_the_saved_ring_however_long_they_have_served)
{
    cluster_with_disks(5, "3", "all", false);
    uint64_t cluster_id = world.node[0].view->quorum.ring.cluster;

    replace_late();
    stop_in_turn(0, 5, 0);
    for (int i = 0; i < 2; i++) {
        world.node[i].facts.len = world.node[i].votes.len = 0;
        world.node[i].searches = true;
        start_with_all_seeds(i);
    }
    pass(1000 * SEC);
    cr_assert(serving(0) && serving(1));
    start_with_all_seeds(2);
    pass(20 * SEC);
    cr_expect(serving(0) && hides(2) && !drops(2));
    cr_expect(eq(u64, world.node[0].view->quorum.ring.cluster, cluster_id));
    start_with_all_seeds(3);
    start_with_all_seeds(4);
    pass(20 * SEC);
    agree(5, 5);
    cr_expect(eq(u64, world.node[0].view->quorum.ring.cluster, cluster_id));
}

/* The other cluster is the older one, so it has the higher ring. */
Test(membership_stopped, node_with_files_of_another_cluster_that_starts_first_joins_the_saved_ring)
{
    for (int i = 3; i < 6; i++) {
        set(i, "replicas", "3");
        world.node[i].has_disk = true;
        start(i);
        seeds(i, 3, 4);
    }
    pass(20 * SEC);
    for (int i = 3; i < 6; i++) {
        stop(i);
    }
    cluster_with_disks(3, "3", "all", false);
    uint64_t cluster_id = world.node[0].view->quorum.ring.cluster;

    for (int i = 0; i < 3; i++) {
        stop(i);
    }
    world.node[3].searches = true;
    start_with_all_seeds(3);
    pass(60 * SEC);
    cr_assert(serving(3));
    for (int i = 0; i < 3; i++) {
        start_with_all_seeds(i);
        pass(5 * SEC);
    }
    pass(60 * SEC);
    for (int i = 0; i < 4; i++) {
        cr_expect(serving(i) && world.node[i].view->quorum.ring.cluster == cluster_id, "%d", i);
    }
}

Test(membership_stopped, nodes_that_stopped_together_hide_for_all_and_no_longer_beside_an_empty_one)
{
    for (int empty = 0; empty < 4; empty += 3) { /* the seed, and another node */
        cluster_with_disks(4, "2", "all", false);
        replace_late();
        for (int i = 0; i < 4; i++) {
            stop(i);
        }
        world.node[empty].facts.len = world.node[empty].votes.len = 0;
        for (int k = 0; k < 4; k++) {
            start((empty + k) % 4);
            seeds((empty + k) % 4, 0, 1);
            pass(5 * SEC);
            cr_expect(world.node[1].control == NULL || (serving(1) && hides(1) == (k < 3)),
                      "%d nodes, from node %d", k + 1, empty);
        }
        agree(4, 4);
        teardown();
        setup();
    }
}

Test(membership_stopped, waiting_node_that_is_told_to_join_a_new_cluster_does_not_stop_it)
{
    struct membership_out out;

    cluster_with_disks(4, "3", "all", false);
    stop_in_turn(0, 4, 0);
    start_with_all_seeds(0);
    pass(40 * SEC);
    for (int i = 4; i < 6; i++) {
        start(i);
        seeds(i, 4, 6);
    }
    pass(10 * SEC);
    struct addr target = world.node[4].control->self.addr;

    membership_join(world.node[0].control, &target, 1, world.now, &out);
    obey(0, &out);
    pass(20 * SEC);
    cr_expect(serving(4) && serving(5));
}

Test(membership_stopped, node_with_other_seeds_joins_a_cluster_of_one_despite_its_saved_ring)
{
    cluster_with_disks(3, "2", "all", true);
    stop_in_turn(0, 3, 0);
    start(4);
    seeds(4, 4, 5);
    pass(10 * SEC);
    start(1);
    seeds(1, 4, 5);
    pass(10 * SEC);
    agree(2, 2);
}

Test(membership_stopped, empty_node_and_one_other_of_five_serve_no_quorum_keys)
{
    cluster_with_disks(5, "3", "quorum", false);
    for (int i = 0; i < 5; i++) {
        stop(i);
    }
    start_empty_and_alone(0);
    start_with_all_seeds(1);
    pass(100 * SEC);
    cr_expect(eq(uint, places(1), 5));
    cr_expect(eq(int, quorum_status_of(world.node[1].view).keys, QUORUM_STATUS_REFUSED));
}

/* The empty node waits for those with files, and these wait for the one that stopped last. */
Test(membership_stopped, last_node_serves_at_once_beside_an_empty_one_with_a_lower_id)
{
    cluster_with_disks(4, "2", "all", true);
    stop_in_turn(0, 4, 0);
    start_empty_and_alone(0);
    for (int i = 1; i < 4; i++) {
        start_with_all_seeds(i);
        pass(8 * SEC);
    }
    agree(4, 4);
}

Test(membership_stopped, empty_node_that_ran_last_ends_the_wait_of_the_others)
{
    cluster_with_disks(3, "3", "all", true);
    stop_in_turn(0, 3, 0);
    start_empty_and_alone(2);
    start_with_all_seeds(0);
    start_with_all_seeds(1);
    pass(15 * SEC);
    agree(3, 3);
}

/* The last two nodes ran on without a majority, so the last saved ring is a draft. */
Test(membership_stopped, last_node_goes_on_serving_when_the_voters_replace_its_draft)
{
    cluster_with_disks(5, "3", "quorum", true);
    stop_in_turn(0, 5, 0);
    start_with_all_seeds(4);
    pass(5 * SEC);
    cr_assert(view_is_serving(world.node[4].view));
    cr_assert(world.node[4].control->ring->draft != 0);
    for (int i = 0; i < 4; i++) {
        start_with_all_seeds(i);
    }
    for (usec_t until = world.now + 20 * SEC; world.now < until; pass(MSEC)) {
        cr_assert(eq(int, membership_phase(world.node[4].control), PHASE_UP));
    }
    agree(5, 5);
}

/* Its last ring was a draft, so the voters' ring, which it uses meanwhile, names it as a primary.
 */
Test(membership_stopped, hidden_records_stay_hidden_through_further_restarts)
{
    cluster_with_disks(4, "3", "quorum", true);
    replace_late();
    stop_in_turn(0, 4, 0);
    for (int round = 0; round < 3; round++) {
        for (int i = 0; i < 3; i++) {
            if (round > 0) {
                stop_cleanly(i, false);
            }
            start_with_all_seeds(i);
            pass(3 * SEC);
        }
        pass(40 * SEC);
        for (int i = 0; i < 3; i++) {
            cr_assert(serves_and_hides(i), "round %d, node %d", round, i);
        }
    }
    start_with_all_seeds(3);
    pass(20 * SEC);
    expect_all_back(4);
}

/* The two have served to the end of their second runs, so only their files name the third node. */
Test(membership_stopped, hidden_records_stay_hidden_after_a_power_cut)
{
    cluster_with_disks(3, "2", "all", true);
    replace_late();
    stop_in_turn(0, 3, 0);
    for (int round = 0; round < 3; round++) {
        start_with_all_seeds(0);
        start_with_all_seeds(1);
        pass(60 * SEC);
        cr_assert(serves_and_hides(0) && serves_and_hides(1), "round %d", round);
        stop(0);
        stop(1);
    }
    for (int i = 0; i < 3; i++) {
        start_with_all_seeds(i);
    }
    pass(20 * SEC);
    expect_all_back(3);
}
