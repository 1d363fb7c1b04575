/*
 * slow_judge.c - tests which round trips make a peer slow, and which loads and rings excuse a node.
 */
#include "cluster/slow_judge.h"
#include <criterion/criterion.h>
#include <criterion/new/assert.h>
#include <string.h>

#define MSEC     USEC_PER_MSEC
#define SEC      USEC_PER_SEC
#define INTERVAL (250 * MSEC)
#define START    (1000 * SEC)
#define ONSET    (5 * SEC)
#define NEVER    (-1)

/* Returns the round trip of a ping at time t, which is negative before the onset. */
static usec_t
round_trip_of(char kind, usec_t t)
{
    usec_t in_period = (t + ONSET) % (300 * MSEC), fast = 200;

    if (kind == 'f' || kind == 'F') { /* far away, with jitter */
        return (70 + (t + ONSET) / INTERVAL * 7 % 20) * MSEC;
    }
    switch (t < 0 ? '.' : kind) {
    case 'q': /* a CPU quota of a fifth */
    case 'Q':
        return in_period < 240 * MSEC ? 240 * MSEC - in_period : fast;
    case 's': /* the same for 7 s */
        return t < 7 * SEC ? round_trip_of('q', t) : fast;
    case 'h': /* it stands still for one second of two */
        return t % (2 * SEC) < SEC ? SEC - t % SEC : fast;
    case 'e': /* every second ping is late for 4 s, then every fifth */
        return t / INTERVAL % (t < 4 * SEC ? 2 : 5) == 0 ? 100 * MSEC : fast;
    case 'r': /* every fifth from the start */
        return t / INTERVAL % 5 == 0 ? 100 * MSEC : fast;
    case 'p': /* one long pause */
        return t < 15 * SEC ? 15 * SEC - t : fast;
    case 'd': /* a new, constant delay */
    case 'D':
        return 100 * MSEC;
    case 'b': /* busy */
        return (20 + t / INTERVAL * 13 % 50) * MSEC;
    case 'n': /* noise */
        return 12 * MSEC;
    default:
        return fast;
    }
}

/* A letter for each peer; capitals are in another zone. Returns from when on the first one is slow,
 * or NEVER. *ret_until: when it last was. */
static usec_t
links_run(const char *kinds, usec_t span, usec_t *ret_until)
{
    struct slow_judge_meter meter[8] = { { 0 } };
    usec_t pong_at[8] = { 0 }, took[8] = { 0 }, from = NEVER;
    size_t count = strlen(kinds);

    for (usec_t t = -ONSET; t < span; t += INTERVAL) {
        for (size_t i = 0; i < count; i++) {
            struct slow_judge_sample s = { took[i], INTERVAL, kinds[i] >= 'A' && kinds[i] <= 'Z' };

            meter[i].next = i + 1 < count ? &meter[i + 1] : NULL;
            if (took[i] > 0 && t < pong_at[i]) {
                continue;
            }
            if (took[i] > 0) {
                slow_judge_measure(&meter[i], s, START + pong_at[i]);
            }
            took[i] = round_trip_of(kinds[i], t);
            pong_at[i] = t + took[i];
        }
        slow_judge_round(meter, INTERVAL, START + t);
        from = from == NEVER && meter[0].is_slow ? t : from;
        *ret_until = meter[0].is_slow ? t : *ret_until;
    }
    return from;
}

Test(slow_judge, peer_is_slow_after_ten_seconds_far_above_the_other_links)
{
    static const struct {
        const char *kinds;
        bool is_slow;
        const char *why;
    } rows[] = {
        { "q...", true, "it runs a fifth of the time" },
        { "q.", true, "one other link is enough" },
        { "qq..", true, "a second slow node does not hide it" },
        { "QFF", true, "nor do far zones" },
        { "h...", true, "few pings meet a long stall, but it holds up others" },
        { "d...", true, "its path has become longer within the zone" },
        { "q", false, "two nodes cannot tell which one is slow" },
        { "qqq.", false, "most links are slow" },
        { "qbbb", false, "the whole cluster is busy" },
        { "s...", false, "it recovers in time" },
        { "p...", false, "one pause is no slowness" },
        { "f...", false, "it has always been far away" },
        { "D...", false, "the path to another zone has become longer" },
        { "n...", false, "a few milliseconds are noise" },
    };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        usec_t until = 0, from = links_run(rows[i].kinds, 60 * SEC, &until);

        cr_expect(rows[i].is_slow ? from >= 10 * SEC && from <= 13 * SEC && until > 59 * SEC
                                  : from == NEVER,
                  "%s: from %lld us", rows[i].why, (long long)from);
    }
}

Test(slow_judge, constant_delay_becomes_distance_within_twenty_minutes)
{
    usec_t until = 0;

    (void)links_run("d..", 3600 * SEC, &until);
    cr_expect(until > 600 * SEC && until < 1210 * SEC, "%lld us", (long long)until);
}

Test(slow_judge, load_excuses_a_node_only_if_it_is_real_and_uneven)
{
    static const struct {
        struct slow_judge_node node, other;
        bool is_busier;
        const char *why;
    } rows[] = {
        { { { 400, 0 }, 1, 4 }, { { 200, 0 }, 1, 4 }, true, "a hot key" },
        { { { 30, 90000 }, 1, 4 }, { { 30, 20000 }, 1, 4 }, true, "large values" },
        { { { 7000, 0 }, 1, 16 }, { { 6200, 0 }, 1, 16 }, true, "one of many threads is full" },
        { { { 950, 0 }, 1, 1 }, { { 850, 0 }, 1, 1 }, true, "it is the first to saturate" },
        { { { 200, 9000 }, 1, 1 }, { { 190, 8000 }, 1, 1 }, false, "the loads are about equal" },
        { { { 20, 900 }, 1, 1 }, { { 2, 10 }, 1, 1 }, false, "so little work explains nothing" },
        { { { 400, 0 }, 2, 4 }, { { 200, 0 }, 1, 4 }, false, "it has twice the weight" },
        { { { 400, 0 }, 1, 4 }, { { 200, 0 }, 0, 0 }, true, "the other node only forwards" },
        { { { UINT32_MAX, UINT32_MAX }, 1000, 65535 }, { { 0, 0 }, 1, 1 }, true, "the limits" },
    };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        cr_expect(slow_judge_is_busier(rows[i].node, rows[i].other) == rows[i].is_busier, "%s",
                  rows[i].why);
    }
}

/* A letter for each peer. s: it calls the node slow; b: and busier; e: it said that only earlier;
 * o: it said slow, but has fallen silent. */
static enum slow_judge_verdict
verdict_of(const char *peers)
{
    const struct slow_judge_answer slow = { 100 * MSEC, INTERVAL, false };
    const struct slow_judge_answer busy = { 100 * MSEC, INTERVAL, true };
    struct slow_judge_tally tally = { 0 };

    for (const char *p = peers; *p; p++) {
        struct slow_judge_vote v = { 0 };

        slow_judge_hear(&v, *p == 'e' ? busy : slow, START - 6 * SEC);
        if (*p != 'o') {
            slow_judge_hear(&v,
                            *p == '.'   ? (struct slow_judge_answer){ 0 }
                            : *p == 'b' ? busy
                                        : slow,
                            START);
        }
        slow_judge_count(&tally, &v, START);
    }
    return slow_judge_verdict(&tally);
}

Test(slow_judge, verdict_needs_most_peers)
{
    cr_expect(eq(int, verdict_of("sss."), SLOW_JUDGE_SLOW));
    cr_expect(eq(int, verdict_of("sssb"), SLOW_JUDGE_SLOW), "one idle peer excuses nothing");
    cr_expect(eq(int, verdict_of("ss.."), SLOW_JUDGE_NORMAL), "half are not most");
    cr_expect(eq(int, verdict_of("ssoo"), SLOW_JUDGE_NORMAL), "old votes do not count");
    cr_expect(eq(int, verdict_of(""), SLOW_JUDGE_NORMAL));
    cr_expect(eq(int, verdict_of("ssbb"), SLOW_JUDGE_BUSY));
    cr_expect(eq(int, verdict_of("eeee"), SLOW_JUDGE_BUSY), "the delays outlast the load");
}

Test(slow_judge, ring_spares_a_minority_that_leaves_each_key_an_owner)
{
    static const struct {
        struct slow_judge_ring ring;
        bool can;
        const char *why;
    } rows[] = {
        { { 3, 0, 2, false }, true, "one of three" },
        { { 3, 0, 2, true }, true, "also with quorum keys" },
        { { 5, 1, 3, false }, true, "two of five, with three replicas" },
        { { 2, 0, 2, false }, false, "one of two is no minority" },
        { { 4, 1, 3, false }, false, "nor are two of four" },
        { { 9, 0, 1, false }, false, "no replica could take over" },
        { { 9, 1, 2, false }, false, "the two share keys" },
        { { 9, 1, 3, true }, false, "a quorum needs most replicas" },
    };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        cr_expect(slow_judge_can_spare(rows[i].ring) == rows[i].can, "%s", rows[i].why);
    }
}

Test(slow_judge, pause_doubles_up_to_a_limit_and_is_forgotten)
{
    cr_expect(eq(i64, slow_judge_pause(0, 0), 15 * SEC));
    cr_expect(eq(i64, slow_judge_pause(15 * SEC, 60 * SEC), 30 * SEC));
    cr_expect(eq(i64, slow_judge_pause(960 * SEC, 60 * SEC), 960 * SEC));
    cr_expect(eq(i64, slow_judge_pause(960 * SEC, 1800 * SEC), 15 * SEC));
}

Test(slow_judge, fewer_late_pings_keep_the_count_going_but_do_not_start_it)
{
    usec_t until = 0;

    cr_expect(lt(i64, 0, links_run("e..", 60 * SEC, &until)));
    cr_expect(eq(i64, links_run("r..", 60 * SEC, &until), NEVER));
}

Test(slow_judge, one_outage_is_no_slowness_where_pings_are_rare)
{
    struct slow_judge_meter m[2] = { { .next = &m[1] } };
    const usec_t interval = 1750 * MSEC;

    for (unsigned i = 0; i < 60; i++) {
        usec_t now = START + i * interval;

        slow_judge_measure(
            &m[0], (struct slow_judge_sample){ i == 20 ? 15 * SEC : 200, interval, false }, now);
        slow_judge_measure(&m[1], (struct slow_judge_sample){ 200, interval, false }, now);
        slow_judge_round(m, interval, now);
        cr_assert(not(m[0].is_slow), "round %u", i);
    }
}
