/*
 * stats_survey.c - tests "stats prefixes" of one node against what was stored and read.
 */
#include "base/rng.h"
#include "drive.h"
#include "effort.h"
#include "encoding/prefix_report.h"
#include "node/stats/stats.h"

#include <criterion/criterion.h>
#include <criterion/new/assert.h>
#include <math.h>
#include <stdio.h>

static struct drive_node n;
static struct drive d;
static struct prefix_report report;

static void
begin(const char *option)
{
    const char *const options[] = { option, "compression=no", NULL };

    drive_node_init(&n, options);
    drive_init(&d, &n, SESSION_AUTO);
}

static void
end(void)
{
    prefix_report_fini(&report);
    drive_fini(&d);
    drive_node_fini(&n);
}

static void
say(const char *text)
{
    d.got.len = 0;
    drive_say(&d, text, strlen(text), DRIVE_ALL);
}

/* Returns the bytes of key and value. */
static double
set(const char *prefix, unsigned number, unsigned size, unsigned ttl)
{
    static char text[(512 << 10) + 128];
    int key = snprintf(text, 64, "set %s%u", prefix, number);
    size_t len = (size_t)key + (size_t)snprintf(text + key, 64, " 0 %u %u\r\n", ttl, size);

    memset(text + len, 'x', size);
    memcpy(text + len + size, "\r\n", 3);
    say(text);
    return key - 4. + size;
}

static void
ask(void)
{
    say("stats prefixes\r\n");
    prefix_report_fini(&report);
    cr_assert(prefix_report_add(&report, slice_of(d.got.ptr, d.got.len)) == ERR_OK);
    cr_assert(prefix_report_finish(&report));
}

static const struct prefix_tree_node *
row(const char *prefix)
{
    for (unsigned i = 0; i < report.rows; i++) {
        if (slice_is(slice_of(report.row[i]->text, report.row[i]->len), prefix)) {
            return report.row[i];
        }
    }
    cr_fatal("no row for %s in %.*s", prefix, (int)d.got.len, d.got.ptr);
    return NULL;
}

static void
expect_near(const char *prefix, enum prefix_measure m, double truth, double error)
{
    double found = row(prefix)->own[m];

    cr_expect(fabs(found - truth) <= error * truth, "%s, measure %d: %.0f, not %.0f", prefix, m,
              found, truth);
}

Test(stats_survey, small_store_is_counted_exactly_with_values_in_pieces)
{
    double bytes = 0;

    begin("memory_limit=64m");
    for (unsigned i = 0; i < 20; i++) {
        bytes += set("img:", i, 300000 + i, 0);
        (void)set("session:", i, 10, i < 5 ? 0 : 100);
    }
    ask();
    cr_expect(eq(dbl, report.keys, 40));
    cr_expect(eq(dbl, report.memory, (double)drive_metric(&n, M_CURR_BYTES)));
    expect_near("img:", PREFIX_KEYS, 20, 0);
    expect_near("img:", PREFIX_BYTES, bytes, 0);
    expect_near("session:", PREFIX_NO_TTL, 5, 0);
    cr_expect(slice_is(prefix_report_largest(&report, row("img:"), 0), "img:19"));
    cr_expect(slice_is(prefix_report_largest(&report, row("img:"), 1), "img:18"));
    n.now += 101 * USEC_PER_SEC;
    ask();
    expect_near("session:", PREFIX_KEYS, 5, 0);
    end();
}

Test(stats_survey, large_store_is_estimated_and_follows_a_flush_at_once, LONG_ONLY, .timeout = 300)
{
    double bytes[2] = { 0, 0 };
    struct rng rng;

    begin("memory_limit=128m");
    rng_init(&rng, 1);
    for (unsigned i = 0; i < 200000; i++) {
        bytes[i % 20 == 0] +=
            set(i % 20 == 0 ? "rare:" : "usual:", i, 1 + (unsigned)rng_below(&rng, 100), 0);
    }
    (void)set("usual:", 200000, 500000, 0);
    ask();
    expect_near("rare:", PREFIX_KEYS, 10000, 0.1);
    expect_near("rare:", PREFIX_BYTES, bytes[1], 0.1);
    expect_near("usual:", PREFIX_BYTES, bytes[0] + 500000, 0.02);
    cr_expect(eq(u32, row("usual:")->largest_size[0], 500000), "one outlier is found");
    say("flush_all\r\n");
    ask();
    cr_expect(eq(uint, report.rows, 0));
    for (unsigned i = 0; i < 2000; i++) {
        (void)set("new:", i, 50, 0);
    }
    ask();
    expect_near("new:", PREFIX_KEYS, 2000, 0);
    end();
}

Test(stats_survey, traffic_is_counted_by_prefix_and_fades)
{
    char text[80];

    begin("memory_limit=64m");
    for (unsigned i = 0; i < 100; i++) {
        (void)set("hot:", i, 10, 0);
    }
    say("stats reset\r\n");
    for (unsigned i = 0; i < 20000; i++) { /* for 40 s */
        snprintf(text, sizeof text, "get hot:%u\r\nmg gone:%u\r\ndelete gone:%u\r\n", i % 125, i,
                 i);
        say(text);
        n.now += 2 * USEC_PER_MSEC;
    }
    ask();
    expect_near("hot:", PREFIX_READS, 500, 0.1);
    expect_near("hot:", PREFIX_HITS, 400, 0.1);
    expect_near("hot:", PREFIX_WRITES, 0, 0);
    expect_near("gone:", PREFIX_WRITES, 500, 0.1);
    cr_expect(eq(dbl, prefix_report_hit_ratio(row("gone:")), 0));
    n.now += 60 * USEC_PER_SEC;
    ask();
    cr_expect(lt(dbl, row("hot:")->own[PREFIX_READS], 50));
    n.now += 61 * USEC_PER_SEC;
    ask();
    cr_expect(eq(uint, report.rows, 1), "a prefix without keys leaves with its traffic");
    end();
}

Test(stats_survey, evictions_count_for_the_evicted_prefix)
{
    begin("memory_limit=8m");
    for (unsigned i = 0; i < 10000; i++) {
        (void)set("img:", i, 3000, 0);
        n.now += USEC_PER_MSEC;
    }
    ask();
    cr_assert(lt(i64, 5000, drive_metric(&n, M_EVICTIONS)));
    expect_near("img:", PREFIX_EVICTIONS, (double)drive_metric(&n, M_EVICTIONS) / 10, 0.1);
    end();
}

/* Returns the steps that a new client needs. */
static unsigned
steps(void)
{
    uint64_t ticket = 0;
    unsigned count = 0;

    for (bool done = false; !done; count++) {
        n.worker->blob.len = 0;
        cr_assert(stats_survey_step(n.worker, NULL, &ticket, &done));
    }
    return count;
}

Test(stats_survey, reply_is_reused_until_the_store_changes_or_time_passes)
{
    begin("memory_limit=64m");
    for (unsigned i = 0; i < 10000; i++) {
        (void)set("a:", i, 10, 0);
    }
    cr_expect(lt(uint, 10000 / 200, steps()), "no step reads many items");
    cr_expect(eq(uint, steps(), 1));
    for (unsigned i = 0; i < 200; i++) {
        (void)set("b:", i, 10, 0);
    }
    cr_expect(lt(uint, 1, steps()));
    n.now += 3 * USEC_PER_SEC;
    say("mn\r\n");
    cr_expect(lt(uint, 1, steps()));
    end();
}

Test(stats_survey, hidden_keys_leave_only_the_totals)
{
    begin("dump_enabled=no");
    (void)set("secret:", 1, 10, 0);
    say("stats prefixes\r\n");
    const char *totals = "STAT keys 1\r\nSTAT items 1\r\nSTAT hidden yes\r\nSTAT misses_";

    cr_expect(d.got.len > strlen(totals) && slice_is(slice_of(d.got.ptr, strlen(totals)), totals));
    cr_expect(memchr(d.got.ptr, ':', d.got.len) == NULL, "no row of a prefix follows");
    end();
}
