/*
 * hotkeys.c - the keys that are asked for most, found by looking at some of the commands.
 */
#include "node/stats/hotkeys.h"
#include "base/rng.h"
#include "drive.h"
#include "effort.h"
#include <criterion/criterion.h>
#include <criterion/new/assert.h>
#include <math.h>
#include <stdio.h>
#include <string.h>

#define KEYS 10000u

static struct drive_node   n;
static struct drive        d;
static struct rng          r;
static struct heavy_hitters_list hot;
static const struct heavy_hitters_row *const row = hot.row;

static void
begin(void)
{
    static const char *const no_options[] = { NULL };

    drive_node_init(&n, no_options);
    drive_init(&d, &n, SESSION_AUTO);
    rng_init(&r, 5);
}

static void
end(void)
{
    drive_fini(&d);
    drive_node_fini(&n);
}

static void
say(const char *text)
{
    d.got.len = 0;
    drive_say(&d, text, strlen(text), DRIVE_ALL);
}

/* Gets of keys as zipf has it: the k-th is asked for about 1/k as often as the first. */
static void
load(unsigned turns, unsigned depth, usec_t turn)
{
    char text[64 * 20 + 1];

    for (unsigned t = 0; t < turns; t++) {
        size_t len = 0;

        for (unsigned i = 0; i < depth; i++) {
            unsigned key = (unsigned)exp(rng_unit(&r) * log(KEYS));

            len += (size_t)snprintf(text + len, sizeof text - len, "get key:%u\r\n", key);
        }
        say(text);
        n.now += turn;
    }
}

static int
list(void)
{
    cr_assert(hotkeys_list(n.node, n.now, &hot));
    return (int)hot.count;
}

Test(hotkeys, slow_load_after_a_burst_is_sampled_at_once)
{
    begin();
    load(2000, 32, 200);
    n.now += 120 * USEC_PER_SEC;
    for (int i = 0; i < 40; i++) {
        say("get rare\r\n");
        n.now += USEC_PER_SEC / 2;
    }
    cr_assert_geq(list(), 1);
    cr_expect(slice_is(slice_of(row[0].name, row[0].len), "rare"));
    cr_expect(row[0].rate > 1 && row[0].rate < 3, "%f a second", row[0].rate);
    end();
}

Test(hotkeys, the_hottest_of_a_zipf_load, LONG_ONLY)
{
    const usec_t turn = 200;
    double total = 32 * 1e6 / (double)turn;

    begin();
    load(40000, 32, turn); /* 8 s, with 160,000 gets in each */
    cr_assert(ge(int, list(), HEAVY_HITTERS_SHOWN));
    for (unsigned i = 0; i < 5; i++) {
        /* exp() of an even number: the share of k is that of its logarithms. */
        double share = (log(i + 2) - log(i + 1)) / log(KEYS);
        char name[20];

        snprintf(name, sizeof name, "key:%u", i + 1);
        cr_expect(slice_is(slice_of(row[i].name, row[i].len), name), "%u-th is %.*s", i, row[i].len,
                  row[i].name);
        cr_expect(fabs(row[i].rate / (total * share) - 1) < 0.25, "%s: %.0f, not %.0f a second",
                  name, row[i].rate, total * share);
    }
    end();
}

Test(hotkeys, rare_large_value_among_many_small_ones_is_found_by_its_bytes)
{
    static char set[100100] = "set video 0 0 100000\r\n";
    const struct heavy_hitters_row *most = row;

    begin();
    memset(set + strlen(set), 'x', 100000);
    memcpy(set + strlen(set), "\r\n", 3);
    say(set);
    for (unsigned i = 0; i < 40; i++) { /* 4 s */
        load(100, 32, 1000);
        say("get video\r\n");
    }
    for (int i = list() - 1; i > 0; i--) {
        most = row[i].byte_rate > most->byte_rate ? &row[i] : most;
    }
    cr_expect(slice_is(slice_of(most->name, most->len), "video"));
    cr_expect(fabs(most->byte_rate / 1e6 - 1) < 0.1, "%.0f", most->byte_rate);
    end();
}

/* Slowly enough that each is looked at. */
static void
say_often(const char *text, unsigned times)
{
    for (unsigned i = 0; i < times; i++) {
        say(text);
        n.now += 25 * USEC_PER_MSEC;
    }
}

/* Of few commands each is looked at, whatever it does, if it has a key. */
Test(hotkeys, few_commands_are_all_counted)
{
    begin();
    for (unsigned i = 0; i < 40; i++) {
        static const char *const text[] = { "set written 0 0 1\r\nx\r\n", "get written\r\n",
                                            "delete absent\r\n", "version\r\n" };

        say(text[i % 4]);
        n.now += 25 * USEC_PER_MSEC;
    }
    cr_assert(eq(int, list(), 2));
    cr_expect(slice_is(slice_of(row[0].name, row[0].len), "written"));
    cr_expect(eq(dbl, row[0].rate, 20.));
    cr_expect(slice_is(slice_of(row[1].name, row[1].len), "absent"));
    cr_expect(eq(dbl, row[1].rate, 10.));
    end();
}

/* What was hot is so no more after ten seconds, with other commands or without. */
Test(hotkeys, old_accesses_decay)
{
    begin();
    say_often("get old\r\n", 3);
    cr_expect(eq(int, list(), 1));
    n.now += 11 * USEC_PER_SEC;
    cr_expect(eq(int, list(), 0));
    say_often("get new\r\n", 2);
    cr_expect(eq(int, list(), 0), "that may be chance");
    say_often("get new\r\n", 1);
    cr_assert(eq(int, list(), 1));
    cr_expect(slice_is(slice_of(row[0].name, row[0].len), "new"));
    end();
}

/* Keys may hold anything: the answer stays one of lines. */
Test(hotkeys, any_byte_in_a_key)
{
    begin();
    say_often("mg DQogJQ== b v\r\n", 3); /* "\r\n %" */
    say("stats hotkeys\r\n");
    cr_assert(buf_add(&d.got, "", 1));
    cr_expect(eq(str, d.got.ptr, "STAT 0:key %0D%0A%20%25\r\nSTAT 0:rate 3\r\n"
                                 "STAT 0:byte_rate 12\r\nEND\r\n"));
    end();
}
