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

/* The partition outlasts rereplicate_after and remove_dead_after.  Capitals are a majority. */
static void
partition_check(const char *side)
{
    int count = (int)strlen(side);

    for (int i = 0; i < count; i++) {
        set(i, "replace_after", "10s");
        set(i, "auto_forget", "20s");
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
