/*
 * history.c - the samples and events of "stats history".
 */
#include "node/stats/history.h"
#include "drive.h"
#include "encoding/stat_rows.h"
#include "node/core/latency.h"
#include <criterion/criterion.h>
#include <criterion/new/assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define START (DRIVE_START / USEC_PER_SEC)

static struct drive_node n;
static struct drive      d;
static usec_t            clock_set; /* time of day minus steady time */

static void
begin(void)
{
    static const char *const options[] = { "memory_limit=4M", NULL };

    drive_node_init(&n, options);
    drive_init(&d, &n, SESSION_AUTO);
    history_sample(n.node, n.now, n.now);
}

static void
end(void)
{
    drive_fini(&d);
    drive_node_fini(&n);
}

TestSuite(history, .init = begin, .fini = end);

/* Returns the reply, valid until the next call. */
static const char *
say(const char *text)
{
    d.got.len = 0;
    drive_say(&d, text, strlen(text), DRIVE_ALL);
    cr_assert(buf_add(&d.got, "", 1));
    return d.got.ptr;
}

static void
pass(unsigned steps)
{
    while (steps-- > 0) {
        n.now += HISTORY_STEP * USEC_PER_SEC;
        history_sample(n.node, n.now, n.now + clock_set);
    }
}

static unsigned
occurrences(const char *text, const char *word)
{
    unsigned count = 0;

    for (; (text = strstr(text, word)) != NULL; text++) {
        count++;
    }
    return count;
}

/* Returns a column of the sample at so many seconds after the start. */
static long long
value(int second, const char *column)
{
    struct slice rows, names, values;
    char key[32];

    say("stats history\r\n");
    rows = slice_of(d.got.ptr, d.got.len);
    snprintf(key, sizeof key, "samples:%lld", (long long)(START + second));
    names = stat_rows_find(rows, "columns");
    values = stat_rows_find(rows, key);
    cr_assert(values.len > 0, "%s", d.got.ptr);
    while (strncmp(names.ptr, column, strlen(column)) != 0) {
        names.ptr = strchr(names.ptr, ',') + 1;
        values.ptr = strchr(values.ptr, ',') + 1;
    }
    return strtoll(values.ptr, NULL, 10);
}

static void
fill(unsigned first, unsigned count)
{
    static char line[1100];

    for (unsigned i = first; i < first + count; i++) {
        snprintf(line, sizeof line, "set k%05u 0 0 1000\r\n%01000d\r\n", i, 0);
        say(line);
    }
}

Test(history, sample_counts_its_own_interval_despite_stats_reset)
{
    say("set a 0 0 1\r\nx\r\nget a b\r\nnonsense\r\n");
    pass(1);
    say("get a\r\nstats reset\r\n");
    pass(1);
    cr_expect(eq(i64, value(5, "ms"), 5000));
    cr_expect(eq(i64, value(5, "reads"), 2));
    cr_expect(eq(i64, value(5, "hits"), 1));
    cr_expect(eq(i64, value(5, "writes"), 1));
    cr_expect(eq(i64, value(5, "errors"), 1));
    cr_expect(eq(i64, value(10, "reads"), 1));
    cr_expect(eq(i64, value(10, "writes"), 0));
    cr_expect(lt(i64, 0, value(10, "memory_bytes")));
    cr_expect(eq(i64, value(10, "limit_bytes"), 4 << 20));
}

Test(history, samples_older_than_an_hour_or_than_asked_are_left_out)
{
    char line[64];

    pass(HISTORY_SAMPLES + 100);
    cr_expect(eq(u32, occurrences(say("stats history\r\n"), "samples:"), 3600 / HISTORY_STEP));
    snprintf(line, sizeof line, "stats history %lld\r\n", (long long)(n.now / USEC_PER_SEC - 5));
    cr_expect(eq(u32, occurrences(say(line), "samples:"), 2));
    cr_expect(eq(u32, occurrences(say(line), "events:"), 0));
    cr_expect(eq(u32, occurrences(say("stats history soon\r\n"), "CLIENT_ERROR"), 1));
}

Test(history, stalled_node_leaves_a_gap_and_a_longer_sample)
{
    pass(HISTORY_SAMPLES);
    n.now += 55 * USEC_PER_SEC;
    pass(1);
    cr_expect(eq(u32, occurrences(say("stats history\r\n"), "samples:"), HISTORY_SAMPLES - 11));
    cr_expect(eq(i64, value(3660, "ms"), 60000));
}

Test(history, clock_set_back_hides_the_future_and_keeps_durations)
{
    pass(10);
    clock_set = -30 * USEC_PER_SEC;
    pass(1);
    cr_expect(eq(u32, occurrences(say("stats history\r\n"), "samples:"), 5));
    cr_expect(eq(i64, value(25, "ms"), 5000));
}

Test(history, calls_within_a_step_take_no_sample)
{
    say("get a\r\n");
    pass(1);
    say("get a\r\n");
    history_sample(n.node, n.now + USEC_PER_SEC, n.now + USEC_PER_SEC);
    pass(1);
    cr_expect(eq(i64, value(10, "reads"), 1));
    cr_expect(eq(i64, value(10, "ms"), 5000));
}

Test(history, percentiles_are_of_the_interval_and_prefer_forwarded_commands)
{
    latency_add(n.worker, LATENCY_GET, 150, 980);
    latency_add(n.worker, LATENCY_STORE, 7000, 20);
    pass(1);
    latency_add(n.worker, LATENCY_GET, 10, 100);
    latency_add(n.worker, LATENCY_FORWARDED, 700, 100);
    pass(2);
    cr_expect(eq(i64, value(5, "p50_us"), 151));
    cr_expect(eq(i64, value(5, "p99_us"), 7500));
    cr_expect(eq(i64, value(10, "p50_us"), 750));
    cr_expect(eq(i64, value(15, "p50_us"), 0));
}

Test(history, evictions_have_an_age_and_are_one_event_until_a_quiet_minute)
{
    fill(0, 2000);
    pass(108);
    cr_assert(eq(i64, drive_metric(&n, M_EVICTIONS), 0));
    for (unsigned i = 2000; drive_metric(&n, M_EVICTIONS) == 0; i++) {
        fill(i, 1);
    }
    pass(1);
    cr_expect(lt(i64, 0, value(545, "evictions")));
    cr_expect(epsilon_eq(dbl, (double)value(545, "evicted_idle_seconds"), 540, 30));
    pass(10);
    fill(10000, 500);
    pass(12);
    cr_expect(eq(u32, occurrences(say("stats history\r\n"), ",evicting,"), 1));
    cr_expect(eq(u32, occurrences(say("stats history\r\n"), ",evicting_ended,"), 0));
    pass(1);
    cr_expect(eq(u32, occurrences(say("stats history\r\n"), ",evicting_ended,"), 1));
}

Test(history, failed_disk_is_one_event_until_it_works_again)
{
    metric_set(&n.node->disk, M_DISK_FAILED, 1);
    pass(20);
    cr_expect(eq(u32, occurrences(say("stats history\r\n"), ",disk_failed"), 1));
    metric_set(&n.node->disk, M_DISK_FAILED, 0);
    pass(1);
    cr_expect(eq(u32, occurrences(say("stats history\r\n"), ",disk_failed_ended,"), 1));
}

Test(history, newest_events_replace_the_oldest_and_long_labels_are_cut)
{
    char label[300] = { 0 };

    cr_expect(eq(u32, occurrences(say("stats history\r\n"), "1750000000000,started,"), 1));
    memset(label, 'x', sizeof label - 1);
    for (unsigned i = 0; i < HISTORY_EVENTS; i++) {
        history_note(n.node->history, n.now, "died", 0xab, label);
    }
    cr_expect(eq(u32, occurrences(say("stats history\r\n"), "started"), 0));
    cr_expect(eq(u32, occurrences(d.got.ptr, ",died,00000000000000ab,xxx"), HISTORY_EVENTS));
}

Test(history, node_with_flash_has_more_columns)
{
    pass(1);
    cr_expect(eq(u32, occurrences(say("stats history\r\n"), "flash"), 0));
    cr_expect(eq(llong, value(5, "limit_bytes"), 4 << 20));
    cr_assert(eq(int, settings_set(&n.settings, "flash_path", "/f:64m", NULL), ERR_OK));
    metric_add(&n.worker->metrics, M_FLASH_HITS, 3);
    metric_add(&n.node->flash_metrics, M_FLASH_BYTES_WRITTEN, 4096);
    metric_set(&n.node->flash_metrics, M_FLASH_LIMIT, 64 << 20);
    metric_set(&n.node->flash_metrics, M_FLASH_STATE, 1);
    latency_add(n.worker, LATENCY_FLASH, 150, 1);
    pass(2);
    cr_expect(eq(llong, value(10, "flash_hits"), 3));
    cr_expect(eq(llong, value(10, "flash_written_bytes"), 4096));
    cr_expect(eq(llong, value(10, "limit_bytes"), 4 << 20));
    cr_expect(eq(llong, value(10, "flash_limit_bytes"), 64 << 20));
    cr_expect(eq(llong, value(10, "flash_p50_us"), 150));
    cr_expect(eq(llong, value(15, "flash_p50_us"), 0));
    cr_expect(lt(llong, value(10, "p999_us"), 100), "a read of the device is no command");
    cr_expect(eq(u32, occurrences(say("stats history\r\n"), ",flash_degraded,"), 1));
}
