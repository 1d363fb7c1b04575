/*
 * membership_majority.c - tests which side of a partition may change places.
 */
#include "membership_net.h"

TestSuite(membership_majority, .init = setup, .fini = teardown);

static void
heal(void)
{
    memset(world.cut, 0, sizeof world.cut);
    pass(60 * SEC);
}

static bool
in_minority(int i)
{
    bool minority = world.node[i].view->minority;

    cr_expect_eq(metric_get(&world.node[i].metrics, M_CLUSTER_MINORITY), minority);
    return minority;
}

/* Capitals are a majority. The partition outlasts rereplicate_after and their remove_dead_after. */
static void
partition_check(const char *side)
{
    int count = (int)strlen(side);

    for (int i = 0; i < count; i++) {
        set(i, "replace_after", "10s");
        set(i, "auto_forget", side[i] < 'a' ? "20s" : "70s");
    }
    cluster_with_copies(count);
    for (int i = 0; i < count; i++) {
        world.node[i].noted[MEMBERSHIP_RING] = 0;
    }
    partition(side);
    pass(60 * SEC);
    for (int i = 0; i < count; i++) {
        bool minority = side[i] >= 'a';
        unsigned near = 0;

        for (int k = 0; k < count; k++) {
            near += side[k] == side[i];
        }
        cr_expect_eq(in_minority(i), minority, "node %d", i);
        cr_expect_eq(world.node[i].noted[MEMBERSHIP_RING] == 0, minority, "node %d", i);
        cr_expect_eq(places(i), minority ? (unsigned)count : near, "node %d", i);
        cr_expect(serving(i) && acting(i) == near, "node %d serves on", i);
    }
    heal();
    agree((unsigned)count, (unsigned)count);
    for (int i = 0; i < count; i++) {
        cr_expect_not(in_minority(i), "node %d", i);
        cr_expect(side[i] < 'a' || world.node[i].compared, "node %d offers its writes", i);
    }
}

Test(membership_majority, three_of_five_may_change_the_ring)
{
    partition_check("aaBBB");
}

Test(membership_majority, half_with_the_lowest_id_may_change_the_ring)
{
    partition_check("AbbA");
}

Test(membership_majority, none_of_three_minorities_changes_the_ring)
{
    partition_check("aabbc");
}

Test(membership_majority, isolated_node_does_not_change_the_ring)
{
    partition_check("aBB");
}

Test(membership_majority, each_of_two_nodes_goes_on_alone)
{
    partition_check("AB");
}

/* New nodes would turn a minority into a second majority. */
Test(membership_majority, minority_admits_no_node_to_the_ring)
{
    cluster_with_copies(5);
    partition("AAAbbb");
    pass(20 * SEC);
    start(5);
    seeds(5, 3, 5);
    pass(30 * SEC);
    cr_expect_not(serving(5));
    cr_expect(in_minority(3) && places(3) == 5);
    heal();
    agree(6, 6);
}

Test(membership_majority, forgetting_dead_nodes_ends_a_minority)
{
    struct membership_out out;

    cluster_with_copies(3);
    stop(0);
    stop(1);
    pass(30 * SEC);
    cr_expect(in_minority(2));
    for (int i = 0; i < 2; i++) {
        cr_expect_eq(membership_remove_dead(world.node[2].control, id_of(i), world.now, &out),
                     ERR_OK);
        obey(2, &out);
    }
    pass(5 * SEC);
    cr_expect_not(in_minority(2));
    cr_expect_eq(world.node[2].noted[MEMBERSHIP_MINORITY], 2, "its start and its end are logged");
    agree(1, 1);
}

static void
cluster_that_forgets(int count, const char *level)
{
    for (int i = 0; i < NODES; i++) {
        set(i, "replicas", "3");
        set(i, "write_level", level);
        set(i, "rereplicate_after", "10s");
        set(i, "remove_dead_after", "30s");
    }
    cluster(count);
}

/* With quorum keys, the absent nodes may be granting locks behind a partition. */
Test(membership_majority, minority_gives_the_others_up_only_without_quorum_keys)
{
    for (int has_locks = 0; has_locks < 2; has_locks++) {
        cluster_that_forgets(3, has_locks ? "quorum" : "all");
        stop(0);
        stop(1);
        for (int i = 3; i < 5; i++) {
            start(i);
            seeds(i, 2, 3);
        }
        pass(29 * SEC);
        cr_expect(in_minority(2) && places(2) == 3 && !serving(3), "locks: %d", has_locks);
        pass(31 * SEC);
        cr_expect_eq(in_minority(2), has_locks);
        cr_expect_eq(serving(3) + serving(4), has_locks ? 0 : 2);
        agree(3, has_locks ? 1 : 3);
        teardown();
        setup();
    }
}

/* No node has copied its share of a ring without both the dead and the new nodes. */
Test(membership_majority, dead_nodes_keep_their_entries_until_the_new_ones_have_copied)
{
    cluster_that_forgets(5, "all");
    for (int i = 0; i < 3; i++) {
        stop(i);
    }
    world.node[5].copies_late = true;
    start(5);
    seeds(5, 3, 4);
    pass(80 * SEC);
    cr_expect(not(in_minority(3)));
    cr_expect(places(3) == 5);
    world.node[5].copies_late = false;
    pass(20 * SEC);
    agree(3, 3);
}

/* The minority has founded a later series of rings, so its ring is the higher one. */
Test(membership_majority, majority_outranks_a_minority_that_has_given_it_up_for_a_new_node)
{
    static const char *const sides[] = { "aBBBa", "AAAAbb" };

    for (size_t k = 0; k < sizeof sides / sizeof *sides; k++) {
        int count = (int)strlen(sides[k]) - 1, minor = (int)strcspn(sides[k], "ab");

        cluster_that_forgets(count, "all");
        partition(sides[k]);
        pass(90 * SEC);
        cr_assert(world.node[minor].view->minority, "%s: no node wants to join", sides[k]);
        start(count);
        seeds(count, minor, minor + 1);
        pass(30 * SEC);
        cr_assert(serving(count) && !world.node[minor].view->minority, "%s", sides[k]);
        heal();
        agree((unsigned)count + 1, (unsigned)count + 1);
        for (int i = 0; i < count; i++) {
            cr_expect_eq(world.node[i].rejoined, sides[k][i] >= 'a', "%s: %d", sides[k], i);
        }
        teardown();
        setup();
    }
}

Test(membership_majority, deletions_are_kept_while_a_member_is_away)
{
    cluster_with_copies(3);
    pass(70 * SEC);
    cr_expect_not(world.node[0].view->keeps_deletions);
    partition("AAb");
    pass(300 * SEC);
    cr_expect(world.node[0].view->keeps_deletions && world.node[2].view->keeps_deletions);
    heal();
    pass(70 * SEC);
    cr_expect_not(world.node[0].view->keeps_deletions || world.node[2].view->keeps_deletions);
}
