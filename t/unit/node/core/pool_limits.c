/*
 * pool_limits.c - tests the reserve and the max of pools in memory.
 */
#include "effort.h"
#include "engine_pools.h"

static size_t limit = 8 << 20;
static struct engine e;

static void
begin(const char *pools)
{
    const struct store_config config = engine_config(limit);

    engine_init(&e, &config);
    engine_pools(&e, pools);
}

static double
percent(const char *key)
{
    return 100.0 * (double)engine_pool(&e, key).memory_bytes / (double)limit;
}

/* Writes new keys. Size 0 stands for all sizes up to 64 KB. */
static void
flood(char letter, uint32_t size, double turnovers)
{
    static uint32_t next;

    for (int64_t left = (int64_t)(turnovers * (double)limit); left > 0; next++) {
        uint32_t bytes = size != 0 ? size : (next * 7919 % 65536) >> next % 9;

        load_set(&e, (struct load_keys){ .letter = letter, .size = bytes }, (int)next);
        left -= bytes + 24;
    }
}

/* Of the values of a pool and of its neighbour. */
static const uint32_t sizes[][2] = { { 500, 500 },  { 200, 3000 }, { 20000, 300 },
                                     { 0, 200000 }, { 1000, 0 },   { 0, 0 } };
#define SIZES (sizeof sizes / sizeof sizes[0])

Test(pool_limits, pool_below_a_large_reserve_loses_nothing_to_any_flood)
{
    for (size_t i = 0; i < SIZES; i++) {
        begin("s prefix=s reserve=90%\n");
        while (percent("s") < 89) {
            flood('s', sizes[i][0], 0.0005);
            flood('f', sizes[i][1], sizes[i][1] < 10000 ? 0.0002 : 0);
        }
        flood('f', sizes[i][1], 1);
        cr_expect_eq(engine_pool(&e, "s").evictions, 0, "row %zu", i);
        cr_expect_lt((double)engine_used(&e), (double)limit * (sizes[i][0] != 0 ? 1.06 : 1.3),
                     "row %zu: %zu", i, engine_used(&e));
        engine_pools_fini(&e);
    }
}

Test(pool_limits, idle_pool_shrinks_to_its_reserve, LONG_ONLY)
{
    for (size_t i = 0; i < effort(2, SIZES); i++) {
        begin("s prefix=s reserve=30%\n");
        flood('s', sizes[i][0], 0.7);
        flood('f', sizes[i][1], 2);
        flood('f', 200000, 32); /* small items stay long */
        cr_expect(percent("s") >= 29.8 && percent("s") <= 31.5, "row %zu: %f", i, percent("s"));
        engine_pools_fini(&e);
    }
}

Test(pool_limits, flood_takes_free_memory_and_then_only_its_max)
{
    for (size_t i = 0; i < effort(4, SIZES); i++) {
        limit = i < 2 ? 8 << 20 : 64 << 20; /* each class has a page that is partly free */
        begin("f prefix=f max=30%\n");
        flood('f', sizes[i][1], 0.6);
        cr_expect_eq(engine_pool(&e, "f").evictions, 0);
        for (int round = 0; round < 25; round++) {
            flood('s', sizes[i][0], 0.04);
            flood('f', sizes[i][1], 0.08);
            if (round == 8) {
                cr_expect_eq(engine_pool(&e, "s").evictions, 0, "row %zu", i);
            }
        }
        cr_expect(percent("f") >= 28.5 && percent("f") <= 31.5, "row %zu: %f", i, percent("f"));
        engine_pools_fini(&e);
    }
}

Test(pool_limits, rare_items_above_a_max_go_first)
{
    for (uint32_t size = 200; size <= 2000; size *= 10) {
        begin("f prefix=f max=1%\n");
        while (engine_metric(&e, M_EVICTIONS) == 0) {
            flood('s', 200, 0.0008);
            flood('f', 200, 0.00001);
        }
        flood('s', size, 0.01);
        cr_expect_eq(engine_pool(&e, "s").evictions, 0, "size %u", size);
        flood('s', size, 0.05);
        flood('f', 200, 0.2);
        cr_expect(percent("f") <= 1.05, "size %u: %f", size, percent("f"));
        engine_pools_fini(&e);
    }
}

/* The large items would go first by their size, once the flood has aged them. */
Test(pool_limits, new_items_of_a_full_pool_outlast_its_old_ones_beside_a_flood, LONG_ONLY)
{
    static const char *const tables[] = { "s prefix=s reserve=40%\n", "f prefix=f max=55%\n" };
    const struct load_keys large = { 's', 20000, 10, 0 };

    for (int i = 0; i < 4; i++) {
        begin(tables[i % 2]);
        flood('f', 2000, 1);
        flood('s', 2000, 0.7);
        flood('f', 2000, 2);
        engine_pass(&e, 1);
        load_set_all(&e, large);
        flood('f', 20000, i < 2 ? 1 : 33);
        for (int round = 0; round < 10; round++) {
            flood('s', 2000, 0.01);
            flood('f', 2000, 0.2);
        }
        cr_expect_eq((int)load_all(&e, large, load_read), 100, "row %d", i);
        engine_pools_fini(&e);
    }
}

Test(pool_limits, neighbour_of_a_large_reserve_keeps_its_newest_items)
{
    const struct load_keys newest = load_keys_of('n', 500, 0.3);

    begin("s prefix=s reserve=90%\n");
    while (percent("s") < 89) {
        flood('s', 500, 0.0005);
        flood('f', 500, 0.00001);
    }
    flood('f', 500, 0.3);
    load_set_all(&e, newest);
    cr_expect_geq(load_all(&e, newest, load_read), 98);
    engine_pools_fini(&e);
}

Test(pool_limits, sizes_follow_the_part_of_the_node_and_the_largest_are_cut)
{
    begin("a prefix=a reserve=50%\nb prefix=b reserve=1m max=2m\nc prefix=c reserve=8m\n");
    cr_expect_eq(engine_pool(&e, "a").reserve_bytes, limit / 2);
    cr_expect_eq(engine_pool(&e, "b").reserve_bytes, 1 << 20);
    cr_expect_eq(engine_pool(&e, "c").reserve_bytes, limit * 4 / 10 - (1 << 20));
    cr_expect(engine_pool(&e, "c").is_reserve_cut && !engine_pool(&e, "b").is_reserve_cut);
    store_set_pools_part(e.store, POOLS_WHOLE / 4, 1);
    cr_expect_eq(engine_pool(&e, "b").max_bytes, 1 << 19);
    cr_expect_eq(engine_pool(&e, "c").reserve_bytes, 2 << 20);
    engine_pools_fini(&e);
}

Test(pool_limits, reserve_holds_without_page_moves_with_items_max_and_with_large_pages, LONG_ONLY)
{
    for (int i = 0; i < 3; i++) {
        struct store_config config = engine_config(limit);

        config.tuning.moves = i != 0;
        config.tuning.items_max = i == 1 ? 3000 : 0;
        config.page_size = i == 2 ? 1 << 20 : 0;
        config.factor = i == 2 ? 1.25 : 0;
        config.chunk_min = i == 2 ? 48 : 0;
        engine_init(&e, &config);
        flood('f', 900, 1);
        engine_pools(&e, "s prefix=s reserve=50%\n");
        flood('s', 0, 0.3);
        flood('f', 300, 1);
        flood('f', 0, 1);
        cr_expect_eq(engine_pool(&e, "s").evictions, 0, "row %d", i);
        flood('s', 20, 0.03);
        cr_expect(i != 1 || engine_metric(&e, M_CURR_ITEMS) <= 3000);
        engine_pools_fini(&e);
    }
}

Test(pool_limits, reserve_holds_when_the_memory_limit_is_lowered)
{
    begin("s prefix=s reserve=80%\n");
    flood('s', 500, 0.35);
    flood('f', 500, 1);
    cr_assert(store_set_limit(e.store, limit / 2));
    engine_settle(&e);
    cr_expect_lt((double)engine_used(&e), (double)limit * 0.55);
    cr_expect_eq(engine_pool(&e, "s").evictions, 0);
    engine_pools_fini(&e);
}
