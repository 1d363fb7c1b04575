/*
 * membership_stand_in.c - tests when a node knows that it alone has served for an absent one.
 */
#include "effort.h"
#include "membership_net.h"

enum { STAND_IN, THIRD, ABSENT, COUNT = 5 };

TestSuite(membership_stand_in, .init = setup, .fini = teardown);

/* True if one node would accept the complete ring that the other names in its offers. */
static bool
stands_in(int i, int absent)
{
    const struct view_stand_in *s = &world.node[i].view->stand_in;

    return s->absent == id_of(absent) && s->ring == world.node[absent].view->complete_ring;
}

/* Makes the node's threads report their progress. */
static void
report(int i)
{
    struct membership_out out;

    work(i, &out);
    obey(i, &out);
}

static void
cut_off(void)
{
    partition("aabaaa");
    pass(15 * SEC);
}

static void
restart_cleanly(void)
{
    world.node[ABSENT].has_disk = true;
    stop_cleanly(ABSENT, false);
    start_again(ABSENT);
}

static void
crash(void)
{
    world.node[ABSENT].has_disk = true;
    stop(ABSENT);
    pass(10 * SEC);
    start_again(ABSENT);
}

static void
restart_damaged(void)
{
    restart_cleanly();
    membership_data_is_damaged(world.node[ABSENT].control);
}

static void
restart_from_backup(void)
{
    struct one *n = &world.node[ABSENT];
    struct buf backup = { 0 };

    n->copies_late = false;
    restart_cleanly();
    cr_assert(buf_add(&backup, n->facts.ptr, n->facts.len));
    pass(5 * SEC);
    stop_cleanly(ABSENT, false);
    buf_free(&n->facts);
    n->facts = backup;
    n->copies_late = true;
    start_again(ABSENT);
}

static void
third_restarts(void)
{
    stop_cleanly(THIRD, false);
    start_again(THIRD);
}

static void
third_restarts_before(void)
{
    third_restarts();
    while (!serving(THIRD)) {
        pass(MSEC);
    }
    pass(50 * MSEC);
    restart_cleanly();
}

static void
third_restarts_meanwhile(void)
{
    cut_off();
    third_restarts();
    pass(5 * SEC);
}

static void
third_is_away_before(void)
{
    stop_cleanly(THIRD, false);
    cut_off();
    start_again(THIRD);
}

static void
node_joins_meanwhile(void)
{
    cut_off();
    set(COUNT, "replicas", "2");
    start_again(COUNT);
    pass(5 * SEC);
}

static void
is_replaced(void)
{
    cut_off();
    pass(70 * SEC);
}

static void
stand_in_has_unverified_records(void)
{
    world.node[STAND_IN].offers_late = true;
    report(STAND_IN);
    cut_off();
}

static void
stand_in_compares(void)
{
    struct membership_out out;

    world.node[STAND_IN].copies_late = true;
    membership_report_progress(world.node[STAND_IN].control,
                               &(struct membership_progress){ .gap = GAP_MISSED }, world.now, &out);
    obey(STAND_IN, &out);
    cut_off();
}

static void
stand_in_has_unacknowledged_writes(void)
{
    world.node[STAND_IN].unacked = 1;
    third_restarts();
    pass(30 * SEC);
    cut_off();
}

static void
absent_node_has_unverified_records(void)
{
    world.node[ABSENT].offers_late = true;
    third_restarts();
    pass(5 * SEC);
    cut_off();
}

Test(membership_stand_in, node_stands_in_only_if_nothing_else_has_happened, LONG_ONLY)
{
    static const struct {
        void (*happens)(void);
        bool stands_in;
        const char *why;
    } row[] = {
        { cut_off, true, "the absent node has served as a minority" },
        { restart_cleanly, true, "its log is complete" },
        { third_restarts_before, true, "a rolling restart" },
        { crash, false, "its log may lack writes" },
        { restart_damaged, false, "some of its records are missing" },
        { restart_from_backup, false, "its records are those of an earlier run" },
        { third_restarts_meanwhile, false, "the third node may have brought writes" },
        { third_is_away_before, false, "the third node may have had writes of its own" },
        { node_joins_meanwhile, false, "keys have moved" },
        { is_replaced, false, "its keys have other owners" },
        { stand_in_has_unverified_records, false, "the absent node may lack them" },
        { stand_in_compares, false, "it may be repairing the absent node" },
        { stand_in_has_unacknowledged_writes, false, "the absent node may lack them" },
        { absent_node_has_unverified_records, false, "they were in doubt before it left" },
    };

    for (size_t i = 0; i < sizeof row / sizeof *row; i++) {
        cluster_with_copies(COUNT);
        world.node[ABSENT].copies_late = row[i].happens != absent_node_has_unverified_records;
        row[i].happens();
        world.node[ABSENT].copies_late = true;
        partition("");
        pass(8 * SEC);
        cr_expect_not(serving(ABSENT), "row %zu", i);
        cr_expect_eq(stands_in(STAND_IN, ABSENT), row[i].stands_in, "row %zu: %s", i, row[i].why);
        teardown();
        setup();
    }
}

Test(membership_stand_in, stand_in_ends_when_the_node_serves)
{
    cluster_with_copies(COUNT);
    restart_cleanly();
    pass(5 * SEC);
    cr_assert(serving(ABSENT));
    cr_expect(zero(u64, world.node[STAND_IN].view->stand_in.absent));
}

/* The values of such a node need no repair by the one that returns. */
Test(membership_stand_in, node_that_was_cut_off_knows_which_others_have_served_throughout)
{
    cluster_with_copies(COUNT);
    for (int i = 0; i < COUNT; i++) {
        report(i);
    }
    pass(SEC);
    cut_off();
    partition("aaaaaa");
    for (int i = 0; i < 1000 && shown(ABSENT, ABSENT)->place == RING_UP; i++) {
        pass(20 * MSEC);
    }
    cr_expect(shown(ABSENT, STAND_IN)->is_unchanged);
    cr_expect_not(shown(STAND_IN, ABSENT)->is_unchanged);
}

Test(membership_stand_in, node_has_served_from_the_first_complete_ring_after_its_return)
{
    cluster_with_copies(COUNT);
    cut_off();
    cr_expect_not(shown(STAND_IN, ABSENT)->has_served);
    cr_expect_not(shown(ABSENT, STAND_IN)->has_served, "it has missed the minority's writes");
    partition("aaaaaa");
    for (int i = 0; i < 1000 && !shown(STAND_IN, ABSENT)->has_served; i++) {
        pass(20 * MSEC);
    }
    cr_expect(shown(STAND_IN, ABSENT)->has_served && serving(ABSENT));
    cr_expect(zero(u64, shown(STAND_IN, ABSENT)->known_as), "that takes seconds longer");
}
