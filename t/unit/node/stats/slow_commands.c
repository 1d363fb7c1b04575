/*
 * slow_commands.c - tests how slow commands reach the lists that all workers share.
 */
#include "node/stats/slow_commands.h"
#include "drive.h"
#include "node/core/app_stats.h"
#include <criterion/criterion.h>

Test(slow_commands, commands_forwarded_together_are_listed_once_at_the_end_of_the_turn)
{
    const struct command get = { .op = OP_GET, .key = SLICE("k") };
    const usec_t took = 20 * USEC_PER_MSEC;
    struct slow_commands_note history[SLOW_COMMANDS_KEPT];
    struct app_slow apps[APP_STATS_SLOW];
    struct drive_node n;

    drive_node_init(&n, (const char *const[]){ NULL });
    for (unsigned i = 0; i < 10; i++) {
        slow_commands_forwarded(n.worker, &get, 2, 2, took);
    }
    slow_commands_forwarded(n.worker, &get, 3, 3, took);
    cr_expect_eq(slow_commands_list(n.node, history), 0);
    cr_expect_eq(app_stats_slow(n.node->apps, apps), 0);

    slow_commands_turn(n.worker, 0);
    cr_assert_eq(slow_commands_list(n.node, history), 2);
    cr_expect(history[0].node == 3 && history[0].commands == 1);
    cr_expect(history[1].node == 2 && history[1].commands == 10);
    cr_assert_eq(app_stats_slow(n.node->apps, apps), 2);
    cr_expect_eq(apps[0].commands + apps[1].commands, 11);
    drive_node_fini(&n);
}
