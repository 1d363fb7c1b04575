/*
 * evict_rank.c - which items stay.  Small versions of the situations in t/bench/situations.py.
 */
#include "base/rng.h"
#include "effort.h"
#include "engine_load.h"
#include "store/slab/item.h"

static struct engine e;

static void
setup(void)
{
    const struct store_config config = engine_config(8 << 20);

    engine_init(&e, &config);
}

static void
teardown(void)
{
    engine_fini(&e);
}

TestSuite(evict_rank, .init = setup, .fini = teardown);

/* A warm-up must replace what filled the cache first. With larger values it gets the window. */
Test(evict_rank, without_reads_the_oldest_items_go)
{
    static const uint32_t sizes[] = { 500, 500, 30000, 200, 300000, 3000 };

    for (unsigned i = 1; i < sizeof sizes / sizeof sizes[0]; i++) {
        struct load_keys new = load_keys_of('n', sizes[i], sizes[i] > sizes[i - 1] ? 3.3 : 5.5);

        teardown();
        setup();
        load_set_all(&e, load_keys_of('o', sizes[i - 1], 10));
        load_set_all(&e, new);
        cr_expect_eq(load_all(&e, new, load_read), 100, "%u bytes", sizes[i]);
    }
}

/* They are beyond the window by then, so the duel must choose age. That takes a moment, and costs
 * the hot items that pause longest. LRU would keep the items that have had their one read. */
Test(evict_rank, items_that_are_read_once_much_later_mostly_stay_beside_hot_ones, LONG_ONLY)
{
    struct load_keys hot = load_keys_of('h', 1000, 2), late = load_keys_of('l', 1000, 4.5);
    struct rng rng;
    int misses = 0;

    rng_init(&rng, 1);
    for (int n = 0; n < 5 * late.count; n++) {
        load_set(&e, late, n);
        (void)load_get(&e, hot, (int)rng_below(&rng, (uint64_t)hot.count));
        misses += n >= late.count && !load_read(&e, late, n - late.count);
    }
    cr_expect_leq(misses, late.count / 7, "%d misses", misses);
    cr_expect_geq(load_all(&e, hot, load_read), 90);
}

/* The scan gets the window, so the working set must fit beside that. */
Test(evict_rank, a_scan_does_not_flush_the_working_set)
{
    struct load_keys hot = load_keys_of('h', 1000, 4);
    struct rng rng;

    rng_init(&rng, 1);
    for (int n = 0; n < 10 * hot.count; n++) {
        (void)load_get(&e, hot, (int)rng_below(&rng, (uint64_t)hot.count));
    }
    (void)load_all(&e, load_keys_of('s', 1000, 20), load_get);
    cr_expect_geq(load_all(&e, hot, load_read), 99);
}

Test(evict_rank, the_only_item_that_was_read_outlasts_unread_ones)
{
    for (int before = 10; before <= 90; before += 20) {
        struct load_keys read = { 'r', 66000, 1, 0 };

        teardown();
        setup();
        load_set_all(&e, read);
        load_set_all(&e, (struct load_keys){ 'b', 66000, before, 0 });
        cr_assert(load_read(&e, read, 0) && load_read(&e, read, 0));
        load_set_all(&e, load_keys_of('a', 66000, 9));
        cr_expect(load_read(&e, read, 0), "read after %d other items", before);
    }
}

/* LRU has no hit at all. */
Test(evict_rank, a_loop_larger_than_the_memory_is_partly_hit, LONG_ONLY)
{
    struct load_keys keys = load_keys_of('k', 1000, 10);
    double hits = 0;

    for (int lap = 0; lap < 8; lap++) {
        hits += load_all(&e, keys, load_get) / 8;
    }
    cr_expect_geq(hits, 15, "%.1f %%", hits);
}

/* LRU is the optimum, with 50 %. Going by reads gives 37 %. */
Test(evict_rank, keys_that_are_read_forwards_and_backwards_go_by_age, LONG_ONLY)
{
    struct load_keys keys = load_keys_of('k', 1000, 16);
    int hits = 0;

    for (int lap = 0; lap < 8; lap++) {
        for (int n = 0; n < keys.count; n++) {
            hits += load_get(&e, keys, lap % 2 ? keys.count - 1 - n : n) && lap >= 2;
        }
    }
    cr_expect_geq(hits, 6 * keys.count * 45 / 100, "%d %%", 100 * hits / 6 / keys.count);
}

Test(evict_rank, small_unread_locks_outlast_many_turnovers_of_larger_items)
{
    struct load_keys locks = { 'l', 36, 1000, 3600 };

    load_set_all(&e, locks);
    load_set_all(&e, load_keys_of('p', 8000, 40));
    cr_expect_eq(load_all(&e, locks, load_read), 100);
}

/* Its worth by size alone is above that of any large item. */
Test(evict_rank, a_forgotten_tiny_item_does_not_stay_for_ever)
{
    struct load_keys tiny = { 't', 60, 10000, 0 };

    load_set_all(&e, tiny);
    load_set_all(&e, load_keys_of('p', 400000, 320));
    cr_expect_leq(load_all(&e, tiny, load_read), 20);
}

/* Returns the count of reads of a key's item; -1 if it is absent. */
static int
reads_of(const char *text)
{
    struct store_txn t;

    engine_begin(&e, text, &t);
    int reads = t.old != NULL ? (int)(item_reads(t.old) & SEEN_FREQ_MASK) : -1;
    store_unlock(&t);
    return reads;
}

Test(evict_rank, an_evicted_key_returns_with_its_misses_as_reads)
{
    struct load_keys missed = { 'm', 7000, 8, 0 }, unread = { 'u', 7000, 8, 0 };
    int recalled = 0, wrong = 0;

    load_set_all(&e, missed);
    load_set_all(&e, unread);
    load_set_all(&e, load_keys_of('f', 7000, 10));
    cr_assert_eq(load_all(&e, missed, load_get), 0);
    load_set_all(&e, unread);
    for (int n = 0; n < missed.count; n++) {
        recalled += reads_of(load_key(missed, n)) == 1;
        wrong += reads_of(load_key(unread, n)) != 0;
    }
    cr_expect_geq(recalled, missed.count * 3 / 4, "%d keys", recalled);
    cr_expect_eq(wrong, 0, "a key that is only written stays unread");
}

/* The stamp of an access in a busy second has room for three days only. */
Test(evict_rank, the_time_of_the_last_access_stays_exact_for_weeks)
{
    struct slice key = SLICE("old");
    struct store_hit hit;

    load_set_all(&e, load_keys_of('k', 1000, 1));
    (void)engine_set(&e, "old", "v");
    uint32_t then = store_seconds(e.ctx);
    for (int hour = 0; hour < 14 * 24; hour++) {
        engine_pass(&e, 3600);
        engine_settle(&e);
        cr_assert_eq(store_get(e.ctx, key, store_hash(key), STORE_PEEK, &hit), STORE_HIT);
        cr_assert_eq(hit.accessed, then, "after %d hours", hour);
    }
}
