/*
 * size_sum.c - the cluster's hit ratios follow the nodes by their reads.
 */
#include "node/stats/size_sum.h"

#include <criterion/criterion.h>

#define NONE SIZE_REPORT_UNKNOWN

Test(size_sum, nodes_count_by_their_reads)
{
    static const struct {
        const char *why;
        struct size_report other;
        uint16_t want[SIZE_REPORT_SIZES];
    } rows[] = {
        { "a third of the reads", { 500, { 0, 0, 0, 0, 0 } }, { 2000, 3000, 4000, 5000, 6000 } },
        { "an idle node",
          { 20, { NONE, NONE, NONE, NONE, NONE } },
          { 3000, 4500, 6000, 7500, 9000 } },
        { "a busy node that knows nothing",
          { 30, { NONE, NONE, NONE, NONE, NONE } },
          { NONE, NONE, NONE, NONE, NONE } },
        { "a node with flash",
          { 1000, { NONE, NONE, 8000, NONE, NONE } },
          { NONE, NONE, 7000, NONE, NONE } },
        { "few reads of unknown outcome",
          { 10, { NONE, NONE, 6000, 7500, NONE } },
          { 3030, 4515, 6000, 7500, 8985 } },
    };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        struct size_sum sum = { .rate = 0 };

        size_sum_add(&sum, &(struct size_report){ 1000, { 3000, 4500, 6000, 7500, 9000 } });
        size_sum_add(&sum, &rows[i].other);
        struct size_report got = size_sum_report(&sum);

        cr_expect_arr_eq(got.ratio, rows[i].want, sizeof got.ratio, "%s", rows[i].why);
    }
}

Test(size_sum, cluster_without_reads_is_unknown)
{
    cr_expect_eq(size_sum_report(&(struct size_sum){ .rate = 0 }).ratio[SIZE_REPORT_OWN], NONE);
}
