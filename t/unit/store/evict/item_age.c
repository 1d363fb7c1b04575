/*
 * item_age.c - the access stamps of SHORT items, beside those of other items.
 */
#define _GNU_SOURCE /* memfd_create() */
#include "effort.h"
#include "engine_file.h"
#include "store/memfile/restart.h"

#define SHORT_VALUE 32u /* with keys of 20 bytes */
#define LONG_VALUE  33u
#define PAIRS       64u

static const char *
pair_key(unsigned n, uint32_t size)
{
    static char key[KEY_SIZE];

    (void)snprintf(key, sizeof key, "key:%08u:%07u", n, size);
    return key;
}

static const struct item *
pair_item(struct engine *e, unsigned n, uint32_t size)
{
    uint64_t hash = store_hash(engine_text(pair_key(n, size)));

    return store_find_hash(e->store, hashtable_bucket(&e->store->table, hash), hash);
}

/* Stores a SHORT item and one that is not. */
static void
pair_put(struct engine *e, unsigned n)
{
    cr_assert(put_sized(e, pair_key(n, SHORT_VALUE), SHORT_VALUE, 0, 0));
    cr_assert(put_sized(e, pair_key(n, LONG_VALUE), LONG_VALUE, 0, 0));
    cr_assert(item_meta(pair_item(e, n, SHORT_VALUE)) & ITEM_SHORT);
    cr_assert_not(item_meta(pair_item(e, n, LONG_VALUE)) & ITEM_SHORT);
}

static uint32_t
pair_seen(struct engine *e, unsigned n, uint32_t size)
{
    const struct item *it = pair_item(e, n, size);

    return item_age_seen(&e->store->age, it, item_meta(it));
}

static uint32_t
pair_idle(struct engine *e, unsigned n, uint32_t size)
{
    return item_age_idle_seconds(pair_seen(e, n, size), store_seconds(e->ctx));
}

static void
pairs_check(struct engine *e, unsigned count)
{
    for (unsigned n = 0; n < count; n++) {
        uint32_t exact = pair_idle(e, n, LONG_VALUE), idle = pair_idle(e, n, SHORT_VALUE);

        if (idle > exact || exact - idle > (exact <= 2048 ? 0 : exact / 32)) {
            cr_assert_fail("pair %u is idle for %u s, not %u", n, exact, idle);
        }
    }
}

/* With a review now and then. */
static void
seconds_pass(struct engine *e, unsigned seconds)
{
    for (unsigned i = 1; i <= seconds; i++) {
        engine_pass(e, 1);
        if (i % 100 == 0) {
            engine_settle(e);
        }
    }
}

Test(item_age, short_idle_time_is_exact_for_half_an_hour_and_then_close)
{
    const struct store_config config = engine_config(LIMIT);
    struct engine e;

    engine_init(&e, &config);
    for (unsigned n = 0; n < PAIRS; n++) { /* for 26 days in all, so through every ring */
        pair_put(&e, n);
        for (unsigned left = 101 + n * n * n * n / 95, step; left > 0; left -= step) {
            step = left < 997 ? left : 997;
            seconds_pass(&e, step);
            pairs_check(&e, n + 1);
        }
    }
    cr_expect_geq(item_load_meta(pair_item(&e, 0, SHORT_VALUE)) >> SHORT_STAMP_SHIFT & 8191, 7168);
    engine_fini(&e);
}

Test(item_age, short_item_that_is_idle_for_years_stays_old, LONG_ONLY)
{
    const struct store_config config = engine_config(LIMIT);
    const uint32_t year = 365 * 86400;
    struct engine e;

    engine_init(&e, &config);
    pair_put(&e, 0);
    seconds_pass(&e, 200000);
    while (store_seconds(e.ctx) < 4 * year) { /* the coarse rings need few of the ticks */
        e.store->age.table.tick += 511;
        engine_pass(&e, 512);
        (void)item_age_review(&e.store->age, &e.store->slab, 10000);
        if (store_seconds(e.ctx) > year + year / 32 && pair_idle(&e, 0, SHORT_VALUE) < year) {
            cr_assert_fail("too young in second %u", store_seconds(e.ctx));
        }
    }
    engine_fini(&e);
}

Test(item_age, late_review_does_not_make_old_items_young)
{
    const struct store_config config = engine_config(LIMIT);
    struct engine e;

    engine_init(&e, &config);
    pair_put(&e, 0);
    for (unsigned i = 0; i < 10000; i++) {
        engine_pass(&e, 1);
    }
    pair_put(&e, 1);
    pairs_check(&e, 2);
    seconds_pass(&e, 5000);
    cr_expect_geq(pair_idle(&e, 0, SHORT_VALUE), 14900);
    engine_fini(&e);
}

Test(item_age, short_stamp_tells_the_epochs_of_one_second_apart)
{
    const struct store_config config = engine_config(LIMIT);
    struct engine e;

    engine_init(&e, &config);
    struct item_age_clock *age = &e.store->age;
    for (unsigned n = 0; n < PAIRS; n++) {
        cr_assert(item_age_advance(age, LIMIT / ITEM_AGE_TURNOVER + 1, LIMIT, e.ctx->sec, e.now));
        pair_put(&e, n);
    }
    for (unsigned n = 0; n < PAIRS; n++) {
        cr_expect_eq(pair_seen(&e, n, SHORT_VALUE), pair_seen(&e, n, LONG_VALUE));
    }
    cr_expect_geq(item_age_of(age, pair_seen(&e, 0, SHORT_VALUE), e.ctx->sec), PAIRS - 1);
    engine_fini(&e);
}

Test(item_age, short_stamps_survive_a_restart_and_their_loss_costs_no_item)
{
    struct store_config config = file_config(file_new());
    struct restart_header k;
    struct engine e;

    (void)file_open(&e, &config);
    for (unsigned n = 0; n < PAIRS; n++) {
        pair_put(&e, n);
        seconds_pass(&e, 100);
    }
    cr_assert_eq(file_reopen(&e, &config, 7).items, 2 * PAIRS);
    pairs_check(&e, PAIRS);
    seconds_pass(&e, 5000);
    pairs_check(&e, PAIRS);

    config.start = e.now + 7 * USEC_PER_SEC;
    file_close(&e, true);
    cr_assert_eq(pread(config.file, &k, sizeof k, 0), (ssize_t)sizeof k);
    cr_assert_eq(ftruncate(config.file, ((off_t)k.pages << 16) + 100), 0);
    cr_assert_eq(file_open(&e, &config).items, 2 * PAIRS);
    cr_expect_leq(pair_idle(&e, 0, SHORT_VALUE), 7);
    file_close(&e, false);
}

/* A writer or a page move can hide an item from one review. */
Test(item_age, item_that_one_review_misses_stays_old)
{
    for (unsigned skipped = 0; skipped < 8; skipped++) {
        const struct store_config config = engine_config(LIMIT);
        struct item_age_table *table;
        unsigned reviews = 0;
        struct engine e;

        engine_init(&e, &config);
        table = &e.store->age.table;
        pair_put(&e, 0);
        for (unsigned i = 0; i < 6000; i++) {
            struct item *it = (struct item *)(uintptr_t)pair_item(&e, 0, SHORT_VALUE);
            uint32_t word = item_load_meta(it), reviewed = table->reviewed;

            engine_pass(&e, 1);
            (void)item_age_review(&e.store->age, &e.store->slab, 10000);
            if (table->reviewed != reviewed && reviews++ == skipped) {
                atomic_store(&it->meta, word);
            }
        }
        cr_expect_geq(pair_idle(&e, 0, SHORT_VALUE), 5800, "review %u", skipped);
        engine_fini(&e);
    }
}
