/*
 * membership_unreachable.c - tests when a node without data links is out, and when it returns.
 */
#include "membership_net.h"

#define LAST 4 /* of five nodes: the one that the others report */

TestSuite(membership_unreachable, .init = setup, .fini = teardown);

/* For so many seconds, each node reports by its letter: 'x' bad, 'o' good, '.' nothing. */
static void
report(const char *letters, unsigned seconds)
{
    for (; seconds > 0; seconds--) {
        for (int i = 0; letters[i] != '\0'; i++) {
            struct membership_out out;

            if (letters[i] != '.') {
                membership_evidence(world.node[i].control, id_of(LAST),
                                    letters[i] == 'x' ? EVIDENCE_UNUSABLE : EVIDENCE_USABLE,
                                    world.now, &out);
                obey(i, &out);
            }
        }
        pass(SEC);
    }
}

static void
expect_out(void)
{
    for (int i = 0; i < LAST; i++) {
        const struct view *v = world.node[i].view;
        const struct view_node *n = &v->node[view_find(v, id_of(LAST))];

        cr_expect(view_node_is_unreachable(n) && !n->serving, "node %d", i);
        cr_expect(zero(uint, world.node[i].changed[SWIM_RETURNED]), "node %d", i);
    }
    cr_expect(not(view_is_serving(world.node[LAST].view)));
}

Test(membership_unreachable, reports_of_half_the_peers_change_nothing)
{
    cluster_with_copies(5);
    report("xx..", 10);
    agree(5, 5);
    cr_expect(zero(uint, world.node[0].changed[SWIM_DIED]));
}

Test(membership_unreachable, node_that_most_peers_report_is_out_until_most_reach_it)
{
    cluster_with_copies(5);
    report("xxx.", 2);
    expect_out();
    report("xxoo", 90); /* it is replaced meanwhile */
    expect_out();
    agree(4, 4);
    report("xooo", 4);
    pass(10 * SEC);
    agree(5, 5);
    cr_expect(world.node[LAST].rejoined);
}

Test(membership_unreachable, node_returns_when_no_report_arrives_any_more)
{
    cluster_with_copies(5);
    report("xxxx", 5);
    expect_out();
    pass(10 * SEC);
    agree(5, 5);
}
