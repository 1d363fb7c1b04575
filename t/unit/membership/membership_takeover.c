/*
 * membership_takeover.c - a stop waits for the full nodes that fetch its keys, but not forever.
 */
#include "membership/step/membership_whole.h"
#include "membership_net.h"

TestSuite(membership_takeover, .init = setup, .fini = teardown);

/* Signals node 0 of three, of which so many others have been full. */
static void
stop_beside_full_nodes(int full, bool for_good)
{
    struct membership_out out;

    set(0, "drain_timeout", "20s");
    cluster_with_copies(3);
    for (int i = 1; i <= full; i++) {
        world.node[i].was_full = true;
    }
    pass(2 * SEC);
    membership_leave(world.node[0].control, for_good, world.now, &out);
    obey(0, &out);
}

/* Returns the time for which node 0 keeps its entry, up to `most`. */
static usec_t
entry_lasts(usec_t most, bool is_asked)
{
    const usec_t began = world.now;

    while (membership_self_entry(world.node[0].control) &&
           membership_self_entry(world.node[0].control)->state == RING_UP &&
           world.now - began < most) {
        world.node[0].fetched_at = is_asked ? world.now : 0;
        pass(10 * MSEC);
    }
    return world.now - began;
}

static unsigned
complaints(void)
{
    return world.node[0].noted[MEMBERSHIP_UNFINISHED];
}

Test(membership_takeover, stop_beside_nodes_with_room_does_not_wait)
{
    stop_beside_full_nodes(0, false);
    cr_expect(lt(i64, entry_lasts(30 * SEC, false), SEC / 2));
    cr_expect(zero(uint, complaints()));
}

Test(membership_takeover, stop_and_drain_wait_for_each_full_node)
{
    for (int for_good = 0; for_good < 2; for_good++) {
        teardown();
        setup();
        stop_beside_full_nodes(2, for_good);
        world.node[0].taken_over = 1;
        cr_expect(eq(i64, entry_lasts(5 * SEC, true), 5 * SEC));
        world.node[0].taken_over = 2;
        cr_expect(lt(i64, entry_lasts(5 * SEC, true), SEC / 2));
        cr_expect(zero(uint, complaints()));
    }
}

Test(membership_takeover, silent_node_delays_a_stop_by_two_seconds)
{
    stop_beside_full_nodes(1, false);
    cr_expect(epsilon_eq(dbl, (double)entry_lasts(30 * SEC, false), 2. * SEC, 0.3 * SEC));
    cr_expect(eq(uint, complaints(), 1));
}

Test(membership_takeover, slow_node_gets_half_of_drain_timeout)
{
    stop_beside_full_nodes(1, false);
    cr_expect(epsilon_eq(dbl, (double)entry_lasts(30 * SEC, true), 10. * SEC, 0.3 * SEC));
    cr_expect(eq(uint, complaints(), 1));
}
