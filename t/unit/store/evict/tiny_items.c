/*
 * tiny_items.c - locks and nonces stay in a full store, within their share of the memory.
 */
#include "store/evict/tiny_items.h"
#include "base/rng.h"
#include "effort.h"
#include "engine_load.h"

static struct engine e;
static struct rng rng;

static void
setup(void)
{
    const struct store_config config = engine_config(8 << 20);

    engine_init(&e, &config);
    rng_init(&rng, 1);
}

static void
teardown(void)
{
    engine_fini(&e);
}

TestSuite(tiny_items, .init = setup, .fini = teardown);

/* Reads pages, of which a third fit, until one is missing and has to be stored. */
static void
page_store(void)
{
    struct load_keys pages = load_keys_of('p', 2000, 24);

    while (load_get(&e, pages, (int)rng_below(&rng, (uint64_t)pages.count))) {
    }
}

static void
pages_store(int count)
{
    while (count-- > 0) {
        page_store();
    }
}

Test(tiny_items, a_few_unread_locks_outlast_many_turnovers)
{
    static const uint32_t sizes[] = { 0, 1, 36, TINY_ITEMS_VALUE_MAX };

    pages_store(8000);
    for (unsigned i = 0; i < 4; i++) {
        load_set_all(&e, (struct load_keys){ (char)('a' + i), sizes[i], 1000, 3600 });
    }
    pages_store(20000);
    for (unsigned i = 0; i < 4; i++) {
        struct load_keys locks = { (char)('a' + i), sizes[i], 1000, 0 };

        cr_expect_eq(load_all(&e, locks, load_read), 100, "%u bytes", sizes[i]);
    }
}

Test(tiny_items, locks_with_longer_tokens_outlast_many_turnovers, LONG_ONLY)
{
    static const uint32_t sizes[] = { TINY_ITEMS_VALUE_MAX + 1, 250, 500, TINY_ITEMS_BANDS_MAX };

    pages_store(8000);
    for (unsigned i = 0; i < 4; i++) {
        load_set_all(&e, (struct load_keys){ (char)('a' + i), sizes[i], 300, 3600 });
    }
    pages_store(20000);
    for (unsigned i = 0; i < 4; i++) {
        struct load_keys locks = { (char)('a' + i), sizes[i], 300, 0 };

        cr_expect_eq(load_all(&e, locks, load_read), 100, "%u bytes", sizes[i]);
    }
}

Test(tiny_items, a_frequent_size_does_not_take_the_share_of_a_rare_one, LONG_ONLY)
{
    static const struct {
        uint32_t lock, row;
    } sizes[] = { { 200, 500 }, { 36, 100 } };

    for (unsigned i = 0; i < 2; i++) {
        struct load_keys locks = { (char)('a' + i), sizes[i].lock, 1000, 3600 };
        struct load_keys rows = load_keys_of((char)('r' + i), sizes[i].row, 24);

        load_set_all(&e, locks);
        for (int n = 0; n < rows.count * 3 / 2; n++) {
            (void)load_get(&e, rows, (int)rng_below(&rng, (uint64_t)rows.count));
        }
        cr_expect_eq(load_all(&e, locks, load_read), 100, "%u bytes", sizes[i].lock);
    }
}

Test(tiny_items, all_longer_values_together_keep_one_share, LONG_ONLY)
{
    static const uint32_t sizes[] = { 150, 250, 350, 500, 700, 1000 };
    double megabytes = 0;

    for (unsigned i = 0; i < 6; i++) {
        load_set_all(&e, load_keys_of((char)('a' + i), sizes[i], 1));
    }
    pages_store(20000);
    for (unsigned i = 0; i < 6; i++) {
        megabytes += load_all(&e, load_keys_of((char)('a' + i), sizes[i], 1), load_read) / 100;
    }
    cr_expect_leq(megabytes, 1.25, "%.2f MiB", megabytes);
}

/* They are a tenth of the writes; LRU would keep those of one turnover. */
Test(tiny_items, a_stream_of_nonces_stays_for_most_of_a_turnover, LONG_ONLY)
{
    struct load_keys nonces = { 'n', 1, 0, 3600 };
    int misses = 0;

    for (int n = 0; n < 80000; n++) {
        load_set(&e, nonces, n);
        if (n % 5 == 0) {
            page_store();
        }
    }
    for (int n = 80000 - 5 * 3000; n < 80000; n++) {
        misses += !load_read(&e, nonces, n);
    }
    cr_expect_eq(misses, 0, "%d misses", misses);
}

Test(tiny_items, hot_counters_do_not_take_the_share_of_locks, LONG_ONLY)
{
    struct load_keys counters = { 'c', 8, 60000, 0 }, locks = { 'l', 1, 1000, 3600 };

    load_set_all(&e, locks);
    for (int n = 0; n < 12000; n++) {
        page_store();
        for (int i = 0; i < 30; i++) {
            (void)load_get(&e, counters, (int)rng_below(&rng, (uint64_t)counters.count));
        }
    }
    cr_expect_eq(load_all(&e, locks, load_read), 100);
}

Test(tiny_items, old_ones_keep_no_more_than_their_share, LONG_ONLY)
{
    struct load_keys old = { 'o', 36, 200000, 0 }; /* 64 bytes each */

    load_set_all(&e, old);
    pages_store(12000);
    double megabytes = load_all(&e, old, load_read) / 100 * old.count * 64 / (1 << 20);
    cr_expect_leq(megabytes, 1.25, "%.2f MiB", megabytes);
}

Test(tiny_items, a_scan_of_tiny_items_does_not_flush_the_working_set, LONG_ONLY)
{
    struct load_keys hot = { 'h', 50, 70000, 0 };

    for (int n = 0; n < 8 * hot.count; n++) {
        (void)load_get(&e, hot, (int)rng_below(&rng, (uint64_t)hot.count));
    }
    (void)load_all(&e, (struct load_keys){ 's', 50, 250000, 0 }, load_get);
    double hits = load_all(&e, hot, load_read);
    cr_expect_geq(hits, 95, "%.1f %%", hits);
}
