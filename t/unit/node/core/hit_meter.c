/*
 * hit_meter.c - tests the precision and the delay of a node's estimate of its hits.
 */
#include "node/core/hit_meter.h"
#include "base/rng.h"
#include <criterion/criterion.h>
#include <criterion/new/assert.h>
#include <math.h>

#define READS 4 /* a second */

static struct hit_meter *meter;
static struct hit_meter_counts counts;
static struct hit_report report;
static struct rng rng;
static usec_t now = 1000 * USEC_PER_SEC;

static void
setup(void)
{
    meter = hit_meter_new(now);
    cr_assert(meter != NULL);
    rng_init(&rng, 1);
}

static void
teardown(void)
{
    hit_meter_free(meter);
}

TestSuite(hit_meter, .init = setup, .fini = teardown);

/* Serves so many hits and samples a second. A sample has a copy with a chance of percent. */
static void
serve(int seconds, int hits, int samples, unsigned percent)
{
    for (int step = 0; step < seconds * READS; step++) {
        counts.hits += hits / READS;
        for (int i = 0; i < samples / READS; i++) {
            counts.sampled++;
            counts.copied += rng_below(&rng, 100) < percent;
        }
        now += USEC_PER_SEC / READS;
        report = hit_meter_update(meter, &counts, now);
    }
}

static double
rate(void)
{
    return (double)report.rate / HIT_REPORT_RATE_UNIT;
}

static double
percent_copied(void)
{
    return 100.0 * report.copied / HIT_REPORT_ALL;
}

Test(hit_meter, share_is_unknown_until_there_are_enough_samples)
{
    serve(1, 0, 0, 100);
    cr_expect(report.rate == 0 && report.copied == HIT_REPORT_UNKNOWN);
    serve(2, 640, 40, 100);
    cr_expect(report.rate > 0 && report.copied == HIT_REPORT_UNKNOWN);
    serve(1, 640, 40, 100);
    cr_expect(eq(u16, report.copied, HIT_REPORT_ALL));
}

Test(hit_meter, steady_load_gives_its_rate_and_its_share_within_a_point)
{
    double squares = 0;

    serve(40, 20000, 252, 70);
    cr_expect(epsilon_eq(dbl, rate(), 20000, 20));
    for (int i = 0; i < 200; i++) {
        serve(10, 20000, 252, 70);
        squares += pow(percent_copied() - 70, 2);
    }
    cr_expect(lt(dbl, sqrt(squares / 200), 1.1), "the standard error");
}

Test(hit_meter, estimate_follows_a_change_within_ten_seconds)
{
    serve(600, 20000, 252, 100);
    serve(10, 10000, 252, 80);
    cr_expect(epsilon_eq(dbl, percent_copied(), 82, 3));
    cr_expect(epsilon_eq(dbl, rate(), 11000, 500));
}

Test(hit_meter, share_returns_to_all_once_every_hit_has_a_copy)
{
    serve(20, 20000, 252, 0);
    cr_expect(zero(u16, report.copied));
    serve(60, 20000, 252, 100);
    cr_expect(eq(u16, report.copied, HIT_REPORT_ALL));
}

Test(hit_meter, light_load_keeps_the_share_known)
{
    serve(600, 64, 4, 80);
    cr_expect(epsilon_eq(dbl, percent_copied(), 80, 5));
}

Test(hit_meter, idle_node_forgets_its_rate_and_then_its_share)
{
    serve(60, 20000, 252, 100);
    serve(75, 0, 0, 0);
    cr_expect(report.rate == 0 && report.copied == HIT_REPORT_ALL);
    serve(300, 0, 0, 0);
    cr_expect(eq(u16, report.copied, HIT_REPORT_UNKNOWN));
}

Test(hit_meter, hour_without_a_reading_does_not_delay_the_next_change)
{
    counts = (struct hit_meter_counts){ .hits = 3600 * 20000, .sampled = 3600 * 252 };
    now += 3600 * USEC_PER_SEC;
    report = hit_meter_update(meter, &counts, now);
    cr_expect(epsilon_eq(dbl, rate(), 20000, 1));
    serve(10, 20000, 252, 100);
    cr_expect(lt(dbl, 85, percent_copied()));
}

Test(hit_meter, late_reading_of_another_thread_changes_nothing)
{
    struct hit_meter_counts old;
    struct hit_report again;

    serve(10, 20000, 252, 50);
    old = counts;
    serve(10, 20000, 252, 100);
    again = hit_meter_update(meter, &counts, now - USEC_PER_SEC);
    cr_expect(again.rate == report.rate && again.copied == report.copied, "an earlier time");
    again = hit_meter_update(meter, &old, now + USEC_PER_SEC);
    cr_expect(again.rate == report.rate && again.copied == report.copied, "earlier counts");
}

Test(hit_meter, extreme_counts_give_a_valid_report)
{
    counts = (struct hit_meter_counts){ .hits = INT64_MAX, .sampled = 200, .copied = 201 };
    report = hit_meter_update(meter, &counts, now + USEC_PER_SEC);
    cr_expect(report.rate == UINT32_MAX && report.copied == HIT_REPORT_ALL);
}
