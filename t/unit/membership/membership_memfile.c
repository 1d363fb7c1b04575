/*
 * membership_memfile.c - tests when a node keeps the records of its memory file.
 */
#include "membership_net.h"

TestSuite(membership_memfile, .init = setup, .fini = teardown);

/* Lets the restarted node join. Returns true if it has had to discard its records. */
static bool
joins_empty(int i)
{
    struct membership *c = world.node[i].control;
    bool discards;

    pass(5 * SEC);
    discards = membership_discards(c);
    if (discards) {
        cr_expect(eq(int, membership_phase(c), PHASE_JOINING), "it waits for the driver");
        membership_has_discarded(c);
        pass(5 * SEC);
    }
    cr_expect(serving(i));
    return discards;
}

static void
begin(void)
{
    cluster_with_copies(3);
    world.node[2].has_memfile = true;
}

Test(membership_memfile, records_stay_if_the_ring_has_the_last_run)
{
    begin();
    stop_cleanly(2, false);
    start_again(2);
    cr_expect_not(joins_empty(2));
}

Test(membership_memfile, records_go_after_a_drain)
{
    begin();
    stop_cleanly(2, true);
    start_again(2);
    cr_expect(joins_empty(2));
}

Test(membership_memfile, records_go_if_the_node_has_run_without_them)
{
    begin();
    stop_cleanly(2, false);
    world.node[2].has_memfile = false;
    start_again(2);
    pass(5 * SEC);
    stop_cleanly(2, false);
    world.node[2].has_memfile = true;
    start_again(2);
    cr_expect(joins_empty(2));
}

Test(membership_memfile, records_go_if_no_other_node_runs)
{
    begin();
    stop_cleanly(2, false);
    stop(0);
    stop(1);
    start_again(2);
    cr_expect(joins_empty(2));
}

Test(membership_memfile, records_go_if_the_other_nodes_have_started_anew)
{
    begin();
    stop_cleanly(2, false);
    stop(0);
    stop(1);
    cluster(2);
    start_again(2);
    cr_expect(joins_empty(2));
    agree(3, 3);
}
