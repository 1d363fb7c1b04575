#include "ctl/cli/stat_sample.h"
#include <criterion/criterion.h>
#include <criterion/new/assert.h>
#include <stdio.h>

static struct stat_sample
sample_of(usec_t when, const char *stats, const char *latency)
{
    struct stat_sample s;

    stat_sample_read(&s, when, slice_of(stats, strlen(stats)), slice_of(latency, strlen(latency)));
    return s;
}

Test(stat_sample, counts_all_commands_for_keys)
{
    struct stat_sample s =
        sample_of(1,
                  "STAT cmd_get 10\r\nSTAT get_hits 9\r\nSTAT cmd_set 5\r\nSTAT delete_misses 2\r\n"
                  "STAT incr_hits 1\r\nSTAT cmd_flush 7\r\nSTAT curr_items 3\r\n",
                  "");

    cr_expect(eq(u64, s.commands, 18));
    cr_expect(eq(u64, s.hits, 9));
    cr_expect(eq(u64, s.items, 3));
}

Test(stat_sample, computes_a_rate)
{
    struct stat_sample a = { .when = 1000000 }, b = { .when = 3000000 };

    cr_expect(eq(dbl, stat_sample_rate(&a, &b, 100, 300), 100));
    cr_expect(eq(dbl, stat_sample_rate(&a, &b, 300, 100), 0), "the counters began anew");
    cr_expect(eq(dbl, stat_sample_rate(&b, &b, 100, 300), 0), "no time between");
}

/* Kinds are added up, and only what came since the last look counts. */
Test(stat_sample, computes_a_latency_percentile)
{
    struct stat_sample a = sample_of(
        1, "",
        "STAT get:count 1000\r\nSTAT get:le_50 0\r\nSTAT get:le_100 0\r\nSTAT get:le_200 0\r\n");
    struct stat_sample b = sample_of(
        2, "",
        "STAT get:count 1060\r\nSTAT get:le_50 50\r\nSTAT get:le_100 60\r\nSTAT get:le_200 60\r\n"
        "STAT store:count 40\r\nSTAT store:le_50 0\r\nSTAT store:le_100 40\r\nSTAT store:le_200 "
        "40\r\n"
        "STAT forwarded:count 900\r\nSTAT forwarded:le_50 0\r\n");

    cr_expect(eq(dbl, stat_sample_quantile(&a, &b, 0.5), 50),
              "half of them are within the first bound");
    cr_expect(eq(dbl, stat_sample_quantile(&a, &b, 0.75), 75), "evenly spread within the second");
    cr_expect(eq(dbl, stat_sample_quantile(&a, &b, 1), 100));
    cr_expect(lt(dbl, stat_sample_quantile(&b, &b, 0.99), 0), "there were none");
    cr_expect(lt(dbl, stat_sample_quantile(&b, &a, 0.99), 0), "the node began anew");
}

Test(stat_sample, overflow_reports_the_last_bucket_bound)
{
    struct stat_sample a = { .when = 1 };
    struct stat_sample b =
        sample_of(2, "", "STAT get:count 10\r\nSTAT get:le_50 1\r\nSTAT get:le_100 2\r\n");

    cr_expect(eq(dbl, stat_sample_quantile(&a, &b, 0.99), 100));
}

/* More bounds than there is room for are left out; order does not matter. */
Test(stat_sample, takes_any_bounds)
{
    char text[4096] = "";
    struct stat_sample a = { .when = 1 }, b;

    for (int i = 60; i > 0; i--) {
        snprintf(text + strlen(text), sizeof text - strlen(text), "STAT get:le_%d 5\r\n", i);
    }
    strcat(text, "STAT get:count 5\r\nSTAT get:le_x 1\r\nSTAT get:le_ 1\r\n");
    b = sample_of(2, "", text);
    cr_expect(eq(uint, b.bounds, STAT_SAMPLE_BOUNDS));
    for (unsigned i = 1; i < b.bounds; i++) {
        cr_expect(lt(u64, b.upto[i - 1].us, b.upto[i].us));
    }
    cr_expect(lt(dbl, 0, stat_sample_quantile(&a, &b, 0.99)));
}
