/*
 * app_stats.c - delays and their causes, and the reports of gateways.
 */
#include "node/core/app_stats.h"
#include "drive.h"
#include "node/core/delay_cause.h"
#include "proto/app_codec.h"
#include <criterion/criterion.h>
#include <criterion/new/assert.h>
#include <stdio.h>

#define MSEC USEC_PER_MSEC
#define SEC  USEC_PER_SEC

static struct drive_node n;
static struct app_delay listed[APP_STATS_DELAYS];

static void
begin(void)
{
    static const char *const options[] = { "memory_limit=4M", NULL };

    drive_node_init(&n, options);
    n.worker->now = n.now;
}

static void
end(void)
{
    drive_node_fini(&n);
}

TestSuite(app_stats, .init = begin, .fini = end);

static void
delay(unsigned node, usec_t at, usec_t took)
{
    struct app_delay d = { .ended = n.now + at, .took = took };

    snprintf(d.name, sizeof d.name, "n%u", node);
    app_stats_add_delay(n.node->apps, &d);
}

static usec_t
longest(usec_t at)
{
    return app_stats_delays(n.node->apps, "self", n.now + at, listed) > 0 ? listed[0].took : 0;
}

Test(app_stats, delay_gives_way_to_a_later_one_after_a_minute_and_then_ends)
{
    delay(1, 0, 450 * MSEC);
    delay(1, 30 * SEC, 200 * MSEC);
    cr_expect(eq(i64, longest(59 * SEC), 450 * MSEC));
    cr_expect(eq(i64, longest(61 * SEC), 200 * MSEC));
    cr_expect(eq(i64, longest(91 * SEC), 0));
}

Test(app_stats, longest_delay_survives_a_thousand_others)
{
    for (unsigned i = 0; i < 1000; i++) {
        delay(i, i * MSEC, i == 500 ? SEC : 100 * MSEC + i);
    }
    cr_expect(eq(i64, longest(SEC), SEC));
    cr_expect(eq(str, listed[0].name, "n500"));
}

Test(app_stats, wait_during_an_own_pause_blames_no_other_node)
{
    static const struct {
        usec_t ticked, began, ended; /* ms ago */
        bool blames;
        const char *why;
    } rows[] = {
        { 370, 9000, 8000, false, "the worker wakes up before the tick" },
        { 1, 370, 1, false, "after the tick" },
        { 20, 900, 400, true, "the pause ended before the command" },
        { 20, 900, 330, true, "the pause was a small part of the wait" },
    };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        n.node->gaps.ticked = n.now - rows[i].ticked * MSEC;
        n.node->gaps.began = n.now - rows[i].began * MSEC;
        n.node->gaps.ended = n.now - rows[i].ended * MSEC;
        cr_expect(delay_cause_note(n.worker, 7, APP_CAUSE_NODE, 350 * MSEC) == rows[i].blames, "%s",
                  rows[i].why);
    }
}

Test(app_stats, counts_leave_the_minute_but_not_the_total)
{
    struct app_counts total;
    struct app_counts part;

    latency_add(n.worker, LATENCY_GET, 70, 3);
    app_stats_total(n.node, &total);
    for (unsigned i = 0; i <= 13; i++) {
        app_stats_minute(n.node, &part);
        cr_expect(eq(u64, part.value[1], i < 13 ? 3 : 0));
        app_stats_step(n.node->apps, &total, &part);
    }
}

Test(app_stats, report_has_news_once_and_needs_no_common_clock)
{
    struct app_slow slow = { n.now - SEC, 20 * MSEC, .key_len = 3, .key = "a\nb" };
    struct app_report sent;
    struct app_report got;
    char bytes[APP_CODEC_MAX];

    latency_add(n.worker, LATENCY_GET, 2 * SEC, 5);
    app_stats_add_slow(n.node->apps, &slow);
    delay(1, -SEC, SEC);
    app_stats_make_report(n.node->apps, "self", n.now, &sent);
    app_stats_take_news(n.node, n.now, &sent);
    size_t len = app_codec_write(&sent, n.now, bytes);

    for (size_t cut = 0; cut <= len; cut++) {
        cr_assert(app_codec_read(slice_of(bytes, cut), 9 * SEC, &got) == (cut == len));
    }
    cr_expect(eq(u64, got.counts.value[APP_BUCKETS - 1], 5));
    cr_expect(eq(str, got.slow[0].key, "a\nb"));
    cr_expect(eq(i64, got.delay[0].ended, 8 * SEC));
    app_stats_take_news(n.node, n.now + SEC, &sent);
    cr_expect(eq(u64, sent.counts.value[APP_BUCKETS - 1] + sent.slow_count, 0));
}

/* Returns true if the list has the command afterwards. */
static bool
slow_is_listed(usec_t at, usec_t took)
{
    struct app_slow list[APP_STATS_SLOW];
    bool has = false;

    app_stats_add_slow(n.node->apps, &(struct app_slow){ .ended = n.now + at, .took = took });
    for (unsigned i = app_stats_slow(n.node->apps, list); i-- > 0;) {
        has |= list[i].took == took;
    }
    return has;
}

Test(app_stats, full_list_drops_shorter_commands_for_a_second_after_it_has_refused_one)
{
    for (unsigned i = 0; i < APP_STATS_SLOW; i++) {
        cr_assert(slow_is_listed(0, 50 * MSEC + i));
    }
    cr_expect(not(slow_is_listed(59500 * MSEC, 40 * MSEC)));
    cr_expect(slow_is_listed(59600 * MSEC, 60 * MSEC), "a longer one");
    cr_expect(not(slow_is_listed(60100 * MSEC, 30 * MSEC)), "although the others have ended");
    cr_expect(slow_is_listed(60600 * MSEC, 30 * MSEC));
}
