/*
 * sizing.c - the store predicts its hit ratio at other limits, and says when it cannot.
 *
 * Most loads read their keys uniformly, so the hit ratio is the share of the keys that fit.
 */
#include "effort.h"
#include "engine.h"
#include "store/store_impl.h"
#include "store/store_sizing.h"

#include <math.h>

#define LIMIT ((size_t)8 << 20)
#define VALUE 2000u
#define FIT   4000u /* items of that size in the limit, about */

enum { QUARTER, HALF, OWN, TWICE, FOUR_TIMES };

static struct engine e;
static struct rng rng;
static double request_seconds = 1.0 / 10000;
static unsigned requests;
static int64_t ttl;

static void
begin(void)
{
    struct store_config config = engine_config(LIMIT);

    engine_init(&e, &config);
    rng_init(&rng, 1);
}

static void
end(void)
{
    engine_fini(&e);
}

TestSuite(sizing, .init = begin, .fini = end);

static struct slice
key_of(uint64_t n)
{
    static char text[24];

    return slice_of(text, (size_t)snprintf(text, sizeof text, "key:%08llu", (unsigned long long)n));
}

static void
request_end(void)
{
    if (++requests % 64 == 0) {
        (void)store_tick(e.ctx, 1000);
    }
}

/* standing: STORE_WRITTEN for a client's write. */
static void
put(uint64_t n, enum store_standing standing, bool is_bulk)
{
    struct store_spec spec = { key_of(n), .value_len = VALUE, .expires = store_expiry(e.ctx, ttl) };
    struct item *it = store_alloc(e.ctx, &spec);
    struct store_txn t;

    if (standing == STORE_WRITTEN && !is_bulk) {
        store_lock(e.ctx, spec.key, store_hash(spec.key), &t);
        (void)store_publish(&t, &it);
        store_unlock(&t);
    } else {
        (void)store_merge(e.ctx, &(struct store_record){ .key = spec.key,
                                                         .item = it,
                                                         .version = store_last_version(e.ctx) + 1,
                                                         .standing = (uint8_t)standing,
                                                         .is_bulk = is_bulk });
    }
    request_end();
}

static bool
get(uint64_t n)
{
    struct slice key = key_of(n);
    struct store_hit hit;
    bool is_hit = store_get(e.ctx, key, store_hash(key), STORE_NO_VALUE, &hit) == STORE_HIT;

    metric_add(e.row, is_hit ? M_GET_HITS : M_GET_MISSES, 1);
    engine_pass(&e, request_seconds);
    request_end();
    return is_hit;
}

static void
remove_key(uint64_t n)
{
    struct slice key = key_of(n);
    struct store_txn t;

    store_lock(e.ctx, key, store_hash(key), &t);
    if (t.old != NULL) {
        store_remove(&t);
    } else {
        store_note_absent(&t, false);
    }
    store_unlock(&t);
}

/* Reads keys and stores those that miss. So many per cent of the reads follow a delete. */
static void
load(unsigned keys, unsigned reads, unsigned deletes)
{
    for (unsigned i = 0; i < reads; i++) {
        uint64_t n = rng_below(&rng, keys);

        if (rng_below(&rng, 100) < deletes) {
            remove_key(n);
        }
        if (!get(n)) {
            put(n, STORE_WRITTEN, false);
        }
    }
}

/* Per cent; negative if unknown. */
static double
percent(unsigned size)
{
    struct size_report r;

    (void)store_size_report(e.store, &r);
    return r.ratio[size] == SIZE_REPORT_UNKNOWN ? -1 : 100.0 * r.ratio[size] / SIZE_REPORT_ALL;
}

#define EXPECT(size, want)                                                                         \
    cr_expect_float_eq(percent(size), want, 2, #size ": %.1f, not %.1f", percent(size),            \
                       (double)(want))

/* Expects the curve of uniform reads of three times what fits. */
static void
expect_three_times(double scale)
{
    double own = percent(OWN);

    EXPECT(OWN, 33 * scale);
    EXPECT(QUARTER, own / 4);
    EXPECT(HALF, own / 2);
    EXPECT(TWICE, own * 2);
    EXPECT(FOUR_TIMES, 100 * scale);
}

Test(sizing, few_reads_are_not_known_yet)
{
    load(100, 900, 0);
    engine_pass(&e, 1);
    (void)store_tick(e.ctx, 1000);
    EXPECT(OWN, -1);
    EXPECT(TWICE, -1);
    load(100, 30000, 0);
    EXPECT(QUARTER, 100);
    engine_pass(&e, 6 * 3600);
    (void)store_tick(e.ctx, 1000);
    EXPECT(OWN, -1);
}

Test(sizing, estimate_follows_the_load, LONG_ONLY)
{
    load(3 * FIT, 150000, 0);
    expect_three_times(1);
    load(FIT / 5, 150000, 0);
    EXPECT(QUARTER, 100);
}

Test(sizing, deleted_keys_miss_at_every_size, LONG_ONLY)
{
    load(3 * FIT, 150000, 40);
    expect_three_times(0.6);
}

Test(sizing, expired_keys_miss_at_every_size, LONG_ONLY)
{
    ttl = 10;
    request_seconds = 1.0 / 2000;
    load(3 * FIT, 100000, 0);
    double predicted = percent(FOUR_TIMES);

    cr_assert(store_set_limit(e.store, 4 * LIMIT));
    load(3 * FIT, 150000, 0);
    cr_expect(predicted > 0 && percent(OWN) < 80);
    cr_expect_float_eq(predicted, percent(OWN), 2, "%.1f, %.1f", predicted, percent(OWN));
}

Test(sizing, flush_empties_every_size, LONG_ONLY)
{
    load(3 * FIT, 60000, 0);
    store_flush(e.ctx, 0);
    store_reset_stats(e.store);
    (void)store_tick(e.ctx, 1000);
    load(3 * FIT, 3000, 0);
    cr_expect(percent(FOUR_TIMES) > 0 && percent(FOUR_TIMES) < 15, "%.1f", percent(FOUR_TIMES));
}

Test(sizing, new_limit_is_learned_again, LONG_ONLY)
{
    load(6 * FIT, 40000, 0);
    cr_assert(store_set_limit(e.store, 2 * LIMIT));
    (void)store_tick(e.ctx, 1000);
    EXPECT(TWICE, -1);
    load(6 * FIT, 250000, 0);
    expect_three_times(1);
}

Test(sizing, keys_that_are_never_stored_again_count)
{
    for (unsigned n = 0; n < 3 * FIT; n++) {
        put(n, STORE_WRITTEN, false);
    }
    for (unsigned i = 0; i < 100000; i++) {
        (void)get(rng_below(&rng, 3 * FIT));
    }
    EXPECT(TWICE, 2 * percent(OWN));
    EXPECT(FOUR_TIMES, 100);
}

Test(sizing, recovered_keys_are_no_promise_for_less_memory, LONG_ONLY)
{
    for (unsigned n = 0; n < FIT * 3 / 4; n++) {
        put(n, STORE_WRITTEN, true);
    }
    load(FIT * 3 / 4, 2500, 0);
    EXPECT(HALF, -1);
    EXPECT(TWICE, 100);
    load(FIT * 3 / 4, 200000, 0);
    EXPECT(QUARTER, 33);
}

Test(sizing, kept_copies_take_their_share_of_each_size, LONG_ONLY)
{
    for (unsigned i = 0; i < 100000; i++) {
        uint64_t n = rng_below(&rng, FIT / 4);

        (void)get(n);
        put(n, STORE_WRITTEN, false);
        put(1000000 + n, STORE_KEPT, false);
        (void)store_count_access(e.ctx, store_hash(key_of(1000000 + n))); /* a hint */
    }
    EXPECT(OWN, 100);
    EXPECT(QUARTER, 50);
}

Test(sizing, hot_key_does_not_flood_the_queue)
{
    load(20, 1000, 0);
    uint32_t before = e.store->feed->head;

    load(20, 50000, 0);
    cr_expect_lt(e.store->feed->head - before, 500);
    EXPECT(QUARTER, 100);
}

Test(sizing, high_rate_shrinks_the_sample, LONG_ONLY)
{
    uint64_t rate = e.store->feed_rate;

    request_seconds = 1.0 / 100000;
    load(3 * FIT, 600000, 0);
    cr_expect_lt(e.store->feed_rate, rate * 3 / 4);
    expect_three_times(1);
}

Test(sizing, lost_events_make_the_estimate_unknown)
{
    load(3 * FIT, 30000, 0);
    cr_assert_gt(percent(TWICE), 0);
    for (unsigned i = 0; i < 20000; i++) {
        requests = 0; /* no tick */
        load(3 * FIT, 1, 0);
    }
    (void)store_tick(e.ctx, 1000);
    EXPECT(TWICE, -1);
    cr_expect_gt(percent(OWN), 0);
}

Test(sizing, limit_on_items_leaves_only_the_measured_ratio)
{
    struct size_report r;

    store_tune(e.store, &(struct store_tuning){ .items_max = 1000 });
    load(100, 20000, 0);
    cr_expect(!store_size_report(e.store, &r));
    EXPECT(OWN, 100);
    EXPECT(TWICE, -1);
}
