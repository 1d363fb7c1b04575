/*
 * membership_crashes.c - tests which returns of a member count as a crash.
 */
#include "membership_net.h"

TestSuite(membership_crashes, .init = setup, .fini = teardown);

/* Returns the crashes of node 2 that node 0 shows after some more time. */
static unsigned
crashes_after(usec_t time)
{
    const struct view *v = world.node[0].view;

    return crash_times_count(&v->node[view_find(v, id_of(2))].crashes, world.now + time);
}

static void
return_after(usec_t absence)
{
    pass(absence);
    start_again(2);
    pass(5 * SEC);
}

Test(membership_crashes, crash_counts_for_a_day_or_until_a_clean_restart)
{
    cluster_with_copies(3);
    world.refuses = true;
    for (unsigned count = 1; count <= 2; count++) {
        stop(2);
        return_after(3 * SEC);
        cr_expect_eq(crashes_after(0), count);
    }
    cr_expect_eq(crashes_after(CRASH_TIMES_WINDOW - 8 * SEC), 1);
    cr_expect_eq(crashes_after(CRASH_TIMES_WINDOW), 0);
    stop_cleanly(2, false);
    return_after(3 * SEC);
    cr_expect_eq(crashes_after(0), 0);
}

Test(membership_crashes, clean_stop_behind_a_partition_is_no_crash)
{
    cluster_with_copies(3);
    partition("aab");
    pass(10 * SEC);
    stop_cleanly(2, false);
    partition("aaa");
    world.refuses = true;
    return_after(3 * SEC);
    agree(3, 3);
    cr_expect_eq(crashes_after(0), 0);
}

Test(membership_crashes, refuted_refusal_is_no_evidence_of_a_crash)
{
    struct membership_out out;

    cluster_with_copies(3);
    membership_evidence(world.node[0].control, id_of(2), EVIDENCE_REFUSED, world.now, &out);
    obey(0, &out);
    pass(3 * SEC);
    stop(2);
    return_after(10 * SEC);
    cr_expect_eq(crashes_after(0), 0);
}
