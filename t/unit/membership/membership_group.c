/*
 * membership_group.c - tests how nodes that join at the same time take over.
 */
#include "membership_net.h"

TestSuite(membership_group, .init = setup, .fini = teardown);

/* Nodes 3 to 5 join a cluster of three, and have yet to finish their copies. */
static void
three_join(void)
{
    cluster_with_copies(3);
    for (int i = 3; i < 6; i++) {
        world.node[i].copies_late = true;
        start_again(i);
    }
    pass(2 * SEC);
    agree(3, 3);
}

static void
copies_finish(void)
{
    for (int i = 3; i < 6; i++) {
        world.node[i].copies_late = false;
    }
}

/* Returns the size of the first ring in which a new node serves. */
static unsigned
first_takeover(void)
{
    for (usec_t limit = world.now + 20 * SEC; places(0) == 3; pass(MSEC / 10)) {
        cr_assert(lt(i64, world.now, limit));
    }
    return places(0);
}

Test(membership_group, all_take_over_in_one_epoch_and_no_node_compares)
{
    three_join();
    copies_finish();
    cr_expect(eq(uint, first_takeover(), 6));
    pass(SEC);
    agree(6, 6);
    for (int i = 0; i < 6; i++) {
        cr_expect(serving(i), "node %d", i);
        cr_expect(eq(u64, world.node[i].view->compare_round, 0), "node %d", i);
    }
}

Test(membership_group, node_that_is_not_caught_up_is_not_promoted_and_holds_no_other_for_long)
{
    three_join();
    world.node[5].unacked = 1; /* it applies no further ring */
    copies_finish();
    pass(2 * SEC);
    agree(3, 3);
    cr_expect(lt(uint, first_takeover(), 6));
    cr_expect(eq(int, shown(0, 5)->place, RING_JOINING));
    world.node[5].unacked = 0;
    pass(20 * SEC);
    agree(6, 6);
}

Test(membership_group, death_of_one_leaves_the_others_a_group)
{
    three_join();
    stop(5);
    copies_finish();
    cr_expect(eq(uint, first_takeover(), 5));
}

Test(membership_group, nodes_take_over_singly_beside_an_older_release)
{
    three_join();
    member_level_set(&world.node[1].control->self, CAN_GROUP_JOINS - 1);
    membership_announce(world.node[1].control, world.now);
    pass(SEC);
    copies_finish();
    for (int step = 0; step < 5000; step++) {
        pass(MSEC);
        for (int i = 3; i < 6; i++) {
            cr_assert(eq(u32, world.node[i].control->self.ring_ops & CLUSTER_CAUGHT_UP, 0));
        }
    }
    agree(6, 6);
}
