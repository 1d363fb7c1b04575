/*
 * own_findings.c - tests how often a node reviews its findings.
 */
#include "node/stats/own_findings.h"
#include "drive.h"
#include "node/session/worker_turn.h"
#include <criterion/criterion.h>

#define MEMBERS 100

static void
ignore(const char *text)
{
    (void)text;
}

Test(own_findings, node_of_a_large_cluster_reviews_less_often)
{
    static struct view_node members[MEMBERS];
    struct ring_entries *entries = ring_entries_new();
    struct drive_node n;

    drive_node_init(&n, (const char *const[]){ NULL });
    cr_expect_eq(own_findings_review(n.worker, ignore), 2 * USEC_PER_SEC);
    for (unsigned i = 0; i < MEMBERS; i++) {
        members[i] = (struct view_node){ .info.id = i + 1, .state = MEMBER_ALIVE };
    }
    struct view *view = view_new(1, 1, members, MEMBERS, entries);
    atomic_store(&n.node->view, view);
    worker_turn(n.worker, n.now);
    cr_expect_eq(own_findings_review(n.worker, ignore), 8 * USEC_PER_SEC);
    drive_node_fini(&n);
    view_free(view);
    ring_entries_free(entries);
}
