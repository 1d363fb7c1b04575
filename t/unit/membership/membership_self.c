/*
 * membership_self.c - tests the ring entry of a node that missed updates.
 */
#include "membership_net.h"

TestSuite(membership_self, .init = setup, .fini = teardown);

/* If it stepped down, the only copies of what it could not tell others would go. */
Test(membership_self, primary_with_missed_updates_stays_primary)
{
    struct membership_out out;
    struct membership_progress gap;
    uint64_t round;

    cluster_with_copies(3);
    pass(5 * SEC);
    round = world.node[0].view->copies;
    gap = (struct membership_progress){ .adopted = world.node[0].view->number, .gap = GAP_MISSED };
    world.node[0].copies_late = true;
    membership_report_progress(world.node[0].control, &gap, world.now, &out);
    obey(0, &out);
    pass(MSEC / 20);
    cr_expect(world.node[0].view->past_lost, "it hides its replicas");
    pass(SEC);
    cr_expect(ne(u64, world.node[0].view->copies, round), "it copies that anew,");
    cr_expect(world.node[0].view->copies_all, "all of it,");
    cr_expect(shown(0, 0)->serving && shown(1, 0)->serving, "and serves all the while");
}

/* Its copies of the dead node's keys are the only ones. */
Test(membership_self, node_that_missed_writes_takes_over_and_has_all_compare)
{
    struct membership_out out;
    struct membership_progress gap;

    cluster_with_copies(3);
    pass(5 * SEC);
    gap = (struct membership_progress){ .adopted = world.node[0].view->number, .gap = GAP_MISSED };
    world.node[0].sweeps_late = true;
    membership_report_progress(world.node[0].control, &gap, world.now, &out);
    obey(0, &out);
    stop(1);
    pass(10 * SEC);
    cr_expect(shown(2, 2)->serving && shown(2, 0)->serving);
    cr_expect(lt(u64, 0, world.node[0].view->compare_round));
}

/* The only primary restarts empty, so the node that was joining has the only copies. */
Test(membership_self, primary_that_restarts_empty_has_a_joining_node_compare)
{
    for (int i = 0; i < 2; i++) {
        set(i, "replicas", "2");
    }
    cluster(1);
    pass(5 * SEC);
    world.node[1].copies_late = true;
    start(1);
    seeds(1, 0, 1);
    pass(SEC);
    cr_assert(eq(int, membership_phase(world.node[1].control), PHASE_SYNCING));
    stop(0);
    start(0);
    seeds(0, 1, 2);
    pass(MSEC * 100);
    cr_expect(shown(1, 0)->serving && world.node[0].view->compare_round > 0);
    world.node[1].copies_late = false;
    pass(5 * SEC);
    cr_expect(shown(0, 0)->serving && shown(0, 1)->serving);
}

/* Counts the keys of a sample that have no primary. */
static unsigned
keys_alone(const struct view *v)
{
    unsigned alone = 0;
    char text[256];

    for (int k = 0; k < 200; k++) {
        struct slice key = slice_of(text, (size_t)snprintf(text, sizeof text, "key%d", k));

        alone += view_primary(v, key, hash_bytes(key.ptr, key.len)) == VIEW_NO_NODE;
    }
    return alone;
}

/* Two of so many end, and come back together. */
static void
owners_come_back(int count)
{
    unsigned alone = 0;

    cluster_with_copies(count);
    stop(1);
    stop(2);
    pass(20 * SEC);
    cr_assert(zero(uint, keys_alone(world.node[0].view)));
    world.node[1].copies_late = world.node[2].copies_late = true;
    start(1);
    start(2);
    seeds(1, 0, 1);
    seeds(2, 0, 1);
    for (int i = 0; i < 1000; i++) {
        pass(MSEC);
        alone += keys_alone(world.node[0].view);
    }
    cr_expect(zero(uint, alone));
    world.node[1].copies_late = world.node[2].copies_late = false;
    pass(5 * SEC);
    cr_expect(shown(0, 1)->serving && shown(0, 2)->serving);
}

/* If all owners of a key are away, another node is its primary until they have resynced. Otherwise
 * the writes of that time would be lost. */
Test(membership_self, owners_returning_together_leave_no_key_unserved)
{
    owners_come_back(4);
}

/* The survivor is a minority, so it only suspects that the others are lost. */
Test(membership_self, owners_returning_to_one_survivor_leave_no_key_unserved)
{
    owners_come_back(3);
}

/* A newer value may have been evicted meanwhile, so version floors must apply to its offers. */
Test(membership_self, node_with_missed_updates_counts_as_absent_until_it_has_compared)
{
    struct membership_progress gap = { .gap = GAP_COMPARE };
    struct membership_out out;

    cluster_with_copies(3);
    world.node[1].offers_late = true;
    membership_report_progress(world.node[1].control, &gap, world.now, &out);
    obey(1, &out);
    pass(SEC);
    cr_expect(world.node[1].compared && !world.node[1].view->has_missed, "it was only asked");
    gap.gap = GAP_MISSED;
    membership_report_progress(world.node[1].control, &gap, world.now, &out);
    obey(1, &out);
    pass(3 * SEC);
    cr_expect(world.node[1].view->has_missed && !world.node[1].view->was_away);
    world.node[1].offers_late = false;
    pass(3 * SEC);
    cr_expect(not(world.node[1].view->has_missed));
}

Test(membership_self, eviction_before_takeover_makes_all_compare_beside_any_other_gap)
{
    cluster_with_copies(3);
    for (uint8_t other = 0; other <= (GAP_MISSED | GAP_COMPARE); other++) {
        struct membership_progress gap = { .gap = GAP_EVICTED | other };
        uint64_t round = world.node[1].view->compare_round;
        struct membership_out out;

        membership_report_progress(world.node[1].control, &gap, world.now, &out);
        obey(1, &out);
        pass(SEC);
        cr_expect(world.node[1].view->compare_round > round, "beside gap %u", other);
    }
}

/* Node 3 is in the current ring only, and node 4 in the next one only. */
Test(membership_self, resync_starts_anew_if_only_the_current_ring_gives_it_more_keys)
{
    uint64_t round, next_ring_id;

    for (int i = 0; i < 5; i++) {
        set(i, "replicas", "2");
        set(i, "rereplicate_after", "5s");
        set(i, "remove_dead_after", "30s");
    }
    cluster(4);
    world.node[4].copies_late = true;
    start_again(4);
    pass(SEC);
    stop(3);
    pass(15 * SEC);
    world.node[2].copies_late = true;
    stop(2);
    start_again(2);
    pass(3 * SEC);
    cr_assert(shown(2, 3)->in_ring && !shown(2, 3)->in_next);
    round = world.node[2].view->copies;
    next_ring_id = world.node[2].view->next_ring_id;
    cr_assert(ne(u64, round, 0));
    pass(30 * SEC);
    cr_assert(eq(uint, places(2), 3));
    cr_assert(eq(u64, world.node[2].view->next_ring_id, next_ring_id));
    cr_expect(lt(u64, round, world.node[2].view->copies));
}
