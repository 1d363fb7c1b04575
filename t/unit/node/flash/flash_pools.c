/*
 * flash_pools.c - tests the reserve and the max of pools in a full flash file.
 */
#include "flash_rig.h"
#include "store/store_admin.h"
#include "store/store_pools.h"
#include "store/store_replication.h"

#include <criterion/criterion.h>

#define MB    (1u << 20)
#define LEN   8000u   /* bytes; memory and file hold 4,000 */
#define FLOOD 100000u /* the first key with the prefix k1; those below have k0 */

static const char *options[] = { "memory_limit=8m", NULL, NULL };
static struct drive_node n;
static struct flash_rig r;
static uint32_t flooded;

static void
pools_set(const char *text)
{
    cr_assert_eq(settings_set_pools(node_config_begin(n.node), text, NULL), ERR_OK);
    cr_assert_eq(node_config_commit(n.node, NULL, NULL), ERR_OK);
    node_config_end(n.node);
}

static void
begin(const char *pools)
{
    flash_rig_init(&r, &n, 32 * MB, options);
    r.key_len = 7;
    pools_set(pools);
}

static struct store_pool_stats
pool_of(uint32_t number)
{
    const struct pools *pools = settings_pools(n.node->settings);

    return store_pool_stats(n.node->store, pools_id_of(pools, flash_rig_key(&r, number)));
}

static double
use_of(uint32_t number)
{
    return (double)(pool_of(number).memory_bytes + pool_of(number).flash_bytes);
}

static void
end(void)
{
    flash_rig_audit(&r);
    flash_rig_fini(&r);
}

TestSuite(flash_pools, .fini = end);

static void
flood(uint32_t count, uint32_t len)
{
    cr_assert_eq(flash_rig_put(&r, FLOOD + flooded, count, len), count);
    flooded += count;
}

/* Fills 97 % of the reserve, between values of the flood. Returns the number of keys. */
static uint32_t
reserve_fill(void)
{
    uint32_t count = 0;

    while (use_of(0) < 0.97 * (double)pool_of(0).reserve_bytes && pool_of(0).evictions == 0) {
        count += flash_rig_put(&r, count, 4, LEN);
        flood(1, 2 * LEN);
    }
    return count;
}

Test(flash_pools, large_reserve_loses_nothing_and_the_counts_are_exact)
{
    begin("s prefix=k0 reserve=90%\n");
    uint32_t count = reserve_fill();

    flood(2000, 2 * LEN);
    flood(20000, 50);
    cr_expect_eq(flash_rig_count(&r, 0, count), count);
    for (int i = 0; i < 2; i++) {
        cr_expect_eq((int64_t)(pool_of(0).flash_bytes + pool_of(FLOOD).flash_bytes),
                     drive_metric(&n, M_FLASH_BYTES) + 39 * drive_metric(&n, M_FLASH_OBJECTS));
        pools_set("f prefix=k1\n");
        while (pool_of(0).is_estimate) {
            flood(10, LEN);
            (void)store_tick(n.worker->ctx, 100);
        }
    }
}

Test(flash_pools, large_values_of_a_large_reserve_find_room_for_their_rewrite)
{
    uint32_t count = 0;

    begin("s prefix=k0 reserve=80%\n");
    while (use_of(0) < 0.95 * (double)pool_of(0).reserve_bytes && pool_of(0).evictions == 0) {
        count += flash_rig_put(&r, count, 1, 100000 + count * 377777 % 900000);
        flood(3, 70000);
    }
    flood(1000, 70000);
    cr_expect_eq(flash_rig_count(&r, 0, count), count);
}

Test(flash_pools, idle_pool_shrinks_to_its_reserve_and_is_seldom_rewritten)
{
    begin("s prefix=k0 reserve=12m\n");
    flash_rig_put(&r, 0, 3000, LEN);
    flood(5000, LEN);
    int64_t before = drive_metric(&n, M_FLASH_BYTES_WRITTEN);

    flood(5000, LEN);
    cr_expect(use_of(0) >= 12 * MB && use_of(0) <= 12.6 * MB, "%f", use_of(0) / MB);
    cr_expect_lt(drive_metric(&n, M_FLASH_BYTES_WRITTEN) - before, 5000 * LEN * 13 / 10);
}

Test(flash_pools, flood_above_its_max_evicts_only_its_own_values)
{
    begin("f prefix=k1 max=30%\n");
    for (uint32_t i = 0; i < 2000; i += 4) {
        flash_rig_put(&r, i, 4, LEN);
        flood(8, LEN);
    }
    flood(4000, LEN);
    cr_expect_eq(flash_rig_count(&r, 0, 2000), 2000);
    cr_expect_eq(flash_rig_count(&r, FLOOD + flooded - 400, 400), 400);
}

static void
touch(uint32_t first, uint32_t count)
{
    static uint32_t ttl = 1000;
    struct store_txn t;

    ttl++;
    for (uint32_t i = first; i < first + count; i++) {
        struct slice key = flash_rig_key(&r, i);

        if (flash_rig_count(&r, i, 1) == 1) {
            store_lock_fields(n.worker->ctx, key, store_hash(key), &t);
            cr_assert(store_set_expiry(&t, store_seconds(n.worker->ctx) + ttl));
            store_bump(&t);
            store_unlock(&t);
        }
    }
}

#define SESSIONS 300u /* the first keys */
#define PAGES    400u /* of the flood; 3.2 MB */

/* Writes the sessions, the pages, and then cold values until the file has had to make room. The
 * sessions are touched so often that they stay in the window of eviction. */
static void
sessions_outlast_pages(bool touches_pages)
{
    flash_rig_put(&r, 0, SESSIONS, LEN);
    flash_rig_put(&r, SESSIONS, 1500, LEN);
    flood(PAGES, LEN);
    flash_rig_put(&r, 2000, 1500, LEN);
    cr_assert_neq(flash_rig_place(&r, flash_rig_key(&r, 0)), 0);
    cr_assert_eq(drive_metric(&n, M_EVICTIONS), 0);
    pools_set("f prefix=k1 max=5%\n");
    for (uint32_t round = 0; round < 30; round++) {
        touch(0, round % 2 == 0 ? SESSIONS : 0);
        touch(FLOOD, touches_pages ? PAGES : 0);
        flash_rig_put(&r, 4000 + 150 * round, 150, LEN);
    }
    cr_expect_leq(use_of(FLOOD), (double)pool_of(FLOOD).max_bytes);
    cr_expect_eq(flash_rig_count(&r, 0, SESSIONS), SESSIONS);
}

Test(flash_pools, new_values_above_their_max_cost_other_pools_no_new_value)
{
    begin("f prefix=k1\n");
    sessions_outlast_pages(true);
}

static bool
keeps_flood(void *arg, struct slice key, uint64_t hash, bool is_evicted)
{
    (void)arg, (void)hash;
    return key.ptr[1] == '1' && !is_evicted;
}

Test(flash_pools, copies_above_their_max_cost_other_pools_no_new_value)
{
    begin("f prefix=k1\n");
    store_set_keeper(n.node->store, keeps_flood, NULL);
    sessions_outlast_pages(false);
}

Test(flash_pools, new_values_above_their_max_are_not_rewritten_again_and_again)
{
    begin("f prefix=k1 max=5%\n");
    flood(PAGES, LEN);
    for (uint32_t i = 0; pool_of(FLOOD).evictions == 0; i += 10) {
        cr_assert_lt(i, 5000);
        touch(FLOOD, PAGES);
        flash_rig_put(&r, i, 10, LEN);
    }
    int64_t rewrites = drive_metric(&n, M_FLASH_REWRITES);

    cr_expect_leq(rewrites, 6 * PAGES, "%d", (int)rewrites); /* twice, with their neighbours */
}

Test(flash_pools, pool_above_its_max_keeps_its_few_touched_values)
{
    begin("f prefix=k1 max=30%\n");
    flash_rig_put(&r, 0, 2000, LEN);
    for (uint32_t i = 0; i < 6000; i += 100) {
        flood(100, LEN);
        touch(FLOOD, 200);
    }
    cr_expect_gt(pool_of(FLOOD).evictions, 3000);
    cr_expect_eq(flash_rig_count(&r, FLOOD, 200), 200);
}

Test(flash_pools, flood_of_small_items_above_its_max_leaves_the_memory_to_values)
{
    begin("f prefix=k1 max=20%\n");
    flash_rig_put(&r, 0, 2000, LEN);
    flood(60000, 90);
    cr_expect_eq(flash_rig_count(&r, 0, 2000), 2000);
    cr_expect_lt(pool_of(FLOOD).memory_bytes, 8 * MB * 0.4);
}

Test(flash_pools, reserve_holds_with_a_limited_rate_of_writes)
{
    options[1] = "flash_write_rate=1m";
    begin("s prefix=k0 reserve=4m\n");
    uint32_t count = reserve_fill();

    for (int i = 0; i < 50; i++) {
        flood(200, LEN);
        flash_rig_pass(&r, USEC_PER_SEC);
    }
    cr_expect_eq(flash_rig_count(&r, 0, count), count);
}

Test(flash_pools, clean_stop_with_a_full_file_saves_the_reserved_items)
{
    begin("s prefix=k0 reserve=30%\n");
    for (uint32_t i = 0; i < 600; i += 2) {
        flash_rig_put(&r, i, 1, LEN);
        flash_rig_put(&r, i + 1, 1, 20);
        flood(20, LEN);
    }
    flood(40000, 100);
    struct flash_save save = flash_rig_stop(&r, 10 * USEC_PER_SEC, (struct slice){ 0 });

    cr_assert(flash_rig_start(&r, options, (struct flash_load){ .saved = save.saved }));
    cr_expect_eq(flash_rig_count(&r, 0, 600), 600);
}
