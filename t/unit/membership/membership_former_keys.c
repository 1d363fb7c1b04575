/*
 * membership_former_keys.c - tests which keys of other nodes a repair covers after a restart.
 */
#include "cluster/view_quorum.h"
#include "membership_net.h"

enum { RETURNS = 3, COUNT = 4, NEW = 4 };

TestSuite(membership_former_keys, .init = setup, .fini = teardown);

/* Marks the groups that the node serves or holds a copy of. */
static void
held_find(bool held[CLUSTER_PARTITIONS], int i)
{
    const struct view *v = world.node[i].view;

    for (uint32_t group = 0; group < CLUSTER_PARTITIONS; group++) {
        uint16_t owner[CLUSTER_OWNERS_MAX];

        held[group] = view_primary_at(v, group) == v->self;
        for (unsigned k = ring_owners_at(v->next, group, owner); k-- > 0;) {
            held[group] |= owner[k] == v->self;
        }
    }
}

/* Starts the node with its disk, and checks its view while it resyncs. Returns the number of groups
 * that it had, and no longer has. */
static unsigned
return_check(const bool had[CLUSTER_PARTITIONS])
{
    bool has[CLUSTER_PARTITIONS];
    unsigned count = 0, wrong = 0;

    world.node[RETURNS].copies_late = true;
    start_again(RETURNS);
    pass(10 * SEC);
    cr_assert(not(serving(RETURNS)));
    held_find(has, RETURNS);
    for (unsigned group = 0; group < CLUSTER_PARTITIONS; group++) {
        bool is_former = had[group] && !has[group];

        count += is_former;
        wrong += view_quorum_has(world.node[RETURNS].view->former, group) != is_former;
    }
    cr_assert(zero(uint, wrong));
    return count;
}

Test(membership_former_keys, keys_served_in_a_minority_count_until_the_node_is_in_sync)
{
    bool had[CLUSTER_PARTITIONS];

    cluster_with_copies(COUNT);
    world.node[RETURNS].has_disk = true;
    partition("aaabaa");
    pass(15 * SEC);
    held_find(had, RETURNS);
    stop(RETURNS);
    partition("aaaaaa");
    cr_assert(not(zero(uint, return_check(had))));

    world.node[RETURNS].copies_late = false;
    pass(30 * SEC);
    agree(COUNT, COUNT);
    held_find(had, RETURNS);
    stop(RETURNS);
    stop(0); /* so that a node is behind */
    start_again(0);
    pass(10 * SEC);
    cr_assert(zero(uint, return_check(had)));
    cr_assert(eq(int, world.node[RETURNS].view->lag, VIEW_LAG_ANY));
}

Test(membership_former_keys, keys_that_went_to_a_new_node_count)
{
    bool had[CLUSTER_PARTITIONS];

    cluster_with_copies(COUNT);
    world.node[RETURNS].has_disk = true;
    held_find(had, RETURNS);
    stop(RETURNS);
    pass(5 * SEC);
    start(NEW);
    seeds(NEW, 0, 1);
    pass(20 * SEC);
    cr_assert(serving(NEW));
    cr_assert(not(zero(uint, return_check(had))));
}

/* Node 1 gets copies for the dead node 0, is demoted, and loses them again when node 0 joins. */
Test(membership_former_keys, copies_of_a_primary_that_has_stayed_do_not_count)
{
    bool had[CLUSTER_PARTITIONS], has[CLUSTER_PARTITIONS];
    unsigned stayed = 0, moved = 0;

    cluster_with_copies(COUNT);
    world.node[1].offers_late = true; /* so it does not get in sync in between */
    stop(0);
    pass(80 * SEC);
    held_find(had, 1);
    world.node[1].device = CLUSTER_DEVICE_FAILS;
    pass(2 * SEC);
    start_again(0);
    pass(10 * SEC);
    const struct view *v = world.node[1].view;

    cr_assert(serving(0) && !view_is_serving(v) && v->lag == VIEW_LAG_ANY);
    held_find(has, 1);
    for (unsigned group = 0; group < CLUSTER_PARTITIONS; group++) {
        bool has_moved = v->node[view_primary_at(v, group)].info.id == id_of(0);

        if (had[group] && !has[group]) {
            cr_assert(eq(int, view_quorum_has(v->former, group), has_moved), "group %u", group);
            *(has_moved ? &moved : &stayed) += 1;
        }
    }
    cr_assert(stayed > 0 && moved > 0);
}

Test(membership_former_keys, repair_that_a_restart_interrupts_is_still_owed)
{
    cluster_with_copies(COUNT);
    world.node[RETURNS].has_disk = world.node[RETURNS].copies_late = true;
    partition("aaabaa");
    pass(15 * SEC);
    partition("aaaaaa");
    pass(10 * SEC);
    cr_assert(not(serving(RETURNS)));
    cr_assert(world.node[RETURNS].view->lag != VIEW_LAG_NONE);
    stop(RETURNS);
    start_again(RETURNS);
    pass(10 * SEC);
    cr_assert(not(serving(RETURNS)));
    cr_assert(eq(int, world.node[RETURNS].view->lag, VIEW_LAG_ANY));
}

Test(membership_former_keys, writes_count_from_the_last_change_that_all_members_have_completed)
{
    cluster_with_copies(COUNT);
    usec_t formed = world.node[RETURNS].view->former_since;

    start(NEW);
    seeds(NEW, 0, 1);
    pass(20 * SEC);
    usec_t joined = world.node[RETURNS].view->former_since;

    cr_assert(lt(i64, formed, joined));
    world.node[RETURNS].copies_late = true;
    partition("aaabaa");
    pass(15 * SEC);
    partition("aaaaaa");
    pass(10 * SEC);
    cr_assert(not(serving(RETURNS)));
    cr_assert(eq(i64, world.node[RETURNS].view->former_since, joined), "a healing proves nothing");
}
