/*
 * flash_writer.c - tests how the flash thread makes room in memory and in the file.
 */
#include "compress_now.h"
#include "effort.h"
#include "flash_rig.h"
#include "store/store_admin.h"
#include "store/store_flash.h"
#include "store/store_replication.h"

#include <criterion/criterion.h>
#include <errno.h>

#define MB  (1u << 20)
#define SEC USEC_PER_SEC
#define LEN 8000u /* bytes; 8 MB hold 1,000 */

static struct drive_node n;
static struct flash_rig r;

static void
begin(uint64_t file_bytes, const char *option, const char *other)
{
    flash_rig_init(&r, &n, file_bytes,
                   (const char *const[]){ "memory_limit=8m", option, other, NULL });
}

static void
end(void)
{
    flash_rig_audit(&r);
    flash_rig_fini(&r);
}

TestSuite(flash_writer, .fini = end);

static int64_t
metric(enum metric id)
{
    return drive_metric(&n, id);
}

static enum flash_state
state(void)
{
    return flash_state_of(flash_troubles(n.node->flash, n.now));
}

static void
client_read(uint32_t number)
{
    struct slice key = flash_rig_key(&r, number);
    struct store_hit h;

    (void)store_get(n.worker->ctx, key, store_hash(key), STORE_NO_VALUE, &h);
}

/* -- memory ------------------------------------------------------------------------------------ */

Test(flash_writer, nothing_is_written_while_memory_lasts)
{
    begin(16 * MB, NULL, NULL);
    flash_rig_put(&r, 0, 500, LEN);
    flash_rig_settle(&r);
    cr_expect_eq(metric(M_FLASH_BYTES_WRITTEN), 0);
}

Test(flash_writer, nothing_is_evicted_while_the_file_has_room, LONG_ONLY)
{
    static const struct {
        uint32_t len, count;
        const char *option, *why;
    } row[] = {
        { 300, 50000, NULL, "small values" },
        { LEN, 2500, NULL, "values that are pinned" },
        { 200001, 100, NULL, "values in pieces" },
        { 1000000, 20, NULL, "values beyond a block" },
        { LEN, 2500, "growth_factor=1.25", "memcached's classes" },
        { 600000, 30, "growth_factor=1.25", "memcached's chunks" },
        { LEN, 2500, "evict=no", "-M" },
    };

    for (size_t i = 0; i < sizeof row / sizeof *row; i++) {
        if (i > 0) {
            end();
        }
        begin(40 * MB, row[i].option, NULL);
        flash_rig_put(&r, 0, row[i].count, row[i].len);
        cr_expect_eq(flash_rig_count(&r, 0, row[i].count), row[i].count, "%s: %lld evictions",
                     row[i].why, (long long)metric(M_EVICTIONS));
        cr_expect_lt(metric(M_FLASH_BYTES_WRITTEN), (int64_t)row[i].count * row[i].len, "%s",
                     row[i].why);
    }
}

Test(flash_writer, nothing_is_evicted_when_the_size_of_values_changes, LONG_ONLY)
{
    static const uint32_t len[] = { 1000, 30000, 3000, 300000, 500 };
    static const char *const classes[] = { NULL, "growth_factor=1.25" };

    for (size_t k = 0; k < 2; k++) {
        uint32_t count = 0;

        if (k > 0) {
            end();
        }
        begin(96 * MB, "memory_limit=16m", classes[k]);
        for (size_t i = 0; i < sizeof len / sizeof *len; i++) {
            count += flash_rig_put(&r, count, 12 * MB / len[i], len[i]);
        }
        cr_expect_eq(flash_rig_count(&r, 0, count), count, "%zu: %lld evictions", k,
                     (long long)metric(M_EVICTIONS));
    }
}

/* The last command of a worker that has needed a value leaves its claim behind. */
Test(flash_writer, lower_limit_moves_values_and_evicts_none)
{
    begin(32 * MB, "memory_limit=16m", NULL);
    flash_rig_put(&r, 0, 2500, LEN);
    cr_assert(store_set_limit(n.node->store, 6 * MB));
    for (int i = 0; i < 20; i++) {
        (void)store_tick(n.worker->ctx, 100000);
        flash_rig_pass(&r, SEC);
        flash_rig_settle(&r);
    }
    cr_expect_lt(metric(M_CURR_BYTES), 6 * MB);
    cr_expect_eq(flash_rig_count(&r, 0, 2500), 2500);
}

Test(flash_writer, claimed_value_is_not_written_again_and_again)
{
    struct store_hit h;

    begin(40 * MB, NULL, NULL);
    flash_rig_put(&r, 0, 1, 1000000);
    cr_assert(!store_stub_claim(n.worker->ctx, store_hash(flash_rig_key(&r, 0)), &h));
    flash_rig_put(&r, 1, 2500, LEN);
    cr_expect_eq(flash_rig_count(&r, 0, 2501), 2501);
    cr_expect_lt(metric(M_FLASH_BYTES_WRITTEN), 2500 * LEN);
}

static void
values_change(void)
{
    r.before_write = NULL;
    r.holds_writer = true;
    for (uint32_t i = 0; i < 1000; i += 2) {
        flash_rig_delete(&r, i);
    }
    for (uint32_t i = 1; i < 1000; i += 2) {
        if (r.key[i].len > 0) {
            flash_rig_put(&r, i, 1, LEN);
        }
    }
}

Test(flash_writer, value_that_changes_during_its_write_gets_no_stub)
{
    begin(16 * MB, NULL, NULL);
    flash_rig_put(&r, 0, 900, LEN);
    r.before_write = values_change;
    flash_rig_settle(&r);
    cr_expect_gt(metric(M_FLASH_OBJECTS_WRITTEN), 0);
    cr_expect_eq(metric(M_FLASH_OBJECTS), 0);
    cr_expect_eq(flash_rig_count(&r, 0, 900), 450);
}

Test(flash_writer, compressed_value_is_written_plain)
{
    char room[TEXT_VALUE_ROOM];
    struct slice value = text_value(TEXT_JSON, 1, room);

    begin(16 * MB, NULL, NULL);
    drive_node_pack(&n, true);
    flash_rig_move(&r, SLICE("packed"));
    uint64_t place = flash_rig_place(&r, SLICE("packed"));
    cr_assert_neq(place, 0);
    cr_expect_arr_eq(r.bytes + live_map_offset(place) + FLASH_VALUE_HEAD, value.ptr, value.len);
    cr_expect_eq(metric(M_COMPRESSED_ITEMS), 0);
    cr_expect_eq(metric(M_COMPRESSION_SAVED), 0);
}

Test(flash_writer, value_beyond_a_region_is_evicted_from_memory)
{
    begin(16 * MB, "memory_limit=16m", "item_size_max=4m");
    cr_assert_lt(r.layout.region_bytes, FLASH_RIG_VALUE_MAX);
    cr_expect_eq(flash_rig_put(&r, 0, 12, FLASH_RIG_VALUE_MAX), 12);
    cr_expect_eq(metric(M_FLASH_BYTES_WRITTEN), 0);
    cr_expect_eq(flash_rig_count(&r, 11, 1), 1);
}

/* -- regions ----------------------------------------------------------------------------------- */

Test(flash_writer, full_file_evicts_its_oldest_values)
{
    begin(16 * MB, NULL, NULL);
    flash_rig_put(&r, 0, 6000, LEN);
    cr_expect_leq(flash_rig_count(&r, 0, 2000), 20);
    cr_expect_geq(flash_rig_count(&r, 4500, 1500), 1480);
    cr_expect_eq(metric(M_EVICTIONS), 6000 - flash_rig_count(&r, 0, 6000));
    cr_expect_eq(metric(M_FLASH_OBJECTS_EVICTED), metric(M_EVICTIONS));
    cr_expect_eq(metric(M_FLASH_REWRITES), 0);
}

Test(flash_writer, values_that_clients_read_are_rewritten)
{
    begin(16 * MB, NULL, NULL);
    for (uint32_t i = 0; i < 6000; i += 100) {
        flash_rig_put(&r, i, 100, LEN);
        flash_rig_pass(&r, SEC);
        for (uint32_t k = 0; k < 500; k += 10) {
            if (flash_rig_place(&r, flash_rig_key(&r, k)) != 0) {
                client_read(k);
            }
        }
    }
    for (uint32_t k = 0; k < 500; k += 10) {
        cr_expect_eq(flash_rig_count(&r, k, 1), 1, "key %u", k);
    }
    cr_expect_geq(metric(M_FLASH_REWRITES), 50);
    cr_expect_leq(flash_rig_count(&r, 0, 500), 55);
}

Test(flash_writer, rewrites_at_most_double_the_wear)
{
    begin(16 * MB, NULL, NULL);
    for (uint32_t i = 0; i < 6000; i += 100) {
        flash_rig_put(&r, i, 100, LEN);
        flash_rig_pass(&r, SEC);
        for (uint32_t k = 0; k < i; k++) {
            client_read(k);
        }
    }
    cr_expect_gt(metric(M_FLASH_REWRITES), 1000);
    cr_expect_leq(2 * metric(M_FLASH_REWRITES), metric(M_FLASH_OBJECTS_WRITTEN));
}

static bool
keeps_all(void *arg, struct slice key, uint64_t hash, bool is_evicted)
{
    (void)arg, (void)key, (void)hash;
    return !is_evicted;
}

Test(flash_writer, touched_values_outlast_old_copies_that_use_up_the_rewrites)
{
    struct store_txn t;

    begin(16 * MB, NULL, NULL);
    store_set_keeper(n.node->store, keeps_all, NULL);
    flash_rig_put(&r, 0, 1500, LEN);
    cr_assert(flash_rig_place(&r, flash_rig_key(&r, 0)) != 0);
    for (uint32_t i = 1500; i < 6000; i += 50) {
        flash_rig_put(&r, i, 50, LEN);
        for (uint32_t k = 0; k < 500; k += 13) {
            struct slice key = flash_rig_key(&r, k);

            cr_assert_eq(flash_rig_count(&r, k, 1), 1, "key %u after %u writes", k, i);
            store_lock_fields(n.worker->ctx, key, store_hash(key), &t);
            cr_expect(store_set_expiry(&t, store_seconds(n.worker->ctx) + 1000 + i));
            store_bump(&t);
            store_unlock(&t);
        }
    }
    cr_expect_gt(metric(M_FLASH_OBJECTS_EVICTED), 2000);
}

/* Merges records that age no other item, as a resync does. */
static void
bulk_merge(uint32_t count)
{
    static const char value[LEN];
    char key[32];

    for (uint32_t i = 0; i < count; i++) {
        struct store_record record = {
            .key = slice_of(key, (size_t)snprintf(key, sizeof key, "bulk:%u", i)),
            .value = slice_of(value, LEN),
            .version = store_version_at(n.node->store, n.now),
            .is_bulk = true,
        };

        flash_rig_pass(&r, 100);
        if (store_room(n.node->store, LEN) == STORE_ROOM_NONE) {
            atomic_store(&n.node->flash->demand, LEN);
            flash_rig_settle(&r);
        }
        (void)store_merge(n.worker->ctx, &record);
    }
}

Test(flash_writer, new_values_outlast_a_resync_that_fills_the_file)
{
    begin(16 * MB, NULL, NULL);
    flash_rig_put(&r, 0, 50, LEN);
    for (uint32_t k = 0; k < 50; k++) {
        flash_rig_move(&r, flash_rig_key(&r, k));
    }
    bulk_merge(6000);
    cr_expect_gt(metric(M_FLASH_OBJECTS_EVICTED), 2000);
    cr_expect_eq(flash_rig_count(&r, 0, 50), 50);

    /* Writes of clients end the window. */
    flash_rig_put(&r, 50, 4000, LEN);
    cr_expect_eq(flash_rig_count(&r, 0, 50), 0);
}

/* Deletes four of five values once they are on flash.  Returns how many are left. */
static uint32_t
churn(uint32_t first, uint32_t count)
{
    for (uint32_t i = first; i < first + count; i += 50) {
        flash_rig_put(&r, i, 50, LEN + i % 7);
        for (uint32_t k = first; k < i; k++) {
            if (k % 5 != 0 && r.key[k].len > 0 && flash_rig_place(&r, flash_rig_key(&r, k)) != 0) {
                flash_rig_delete(&r, k);
            }
        }
    }
    uint32_t left = 0;
    for (uint32_t k = first; k < first + count; k++) {
        left += r.key[k].len > 0;
    }
    return left;
}

Test(flash_writer, compaction_keeps_the_values_among_deleted_ones)
{
    static const char *const option[] = { NULL, "evict=no" };

    for (size_t i = 0; i < 2; i++) {
        if (i > 0) {
            end();
        }
        begin(16 * MB, option[i], NULL);
        uint32_t left = churn(0, 3500);
        cr_expect_eq(flash_rig_count(&r, 0, 3500), left);
        cr_expect_gt(metric(M_FLASH_REWRITES), 0);
        cr_expect_eq(metric(M_FLASH_REGION_EVICTIONS), 0);
    }
}

/* Its values are less than half of such a region, although nothing in it is dead. */
Test(flash_writer, region_of_long_keys_is_not_compacted_without_end)
{
    begin(16 * MB, "memory_limit=24m", NULL);
    r.key_len = 200;
    flash_rig_put(&r, 0, 80000, 200);
    cr_expect_gt(metric(M_FLASH_REGION_EVICTIONS), 0);
    cr_expect_eq(metric(M_FLASH_REWRITES), 0);
}

/* Nothing in it is dead, and its values are a fortieth of it. */
Test(flash_writer, region_of_tiny_blocks_is_not_compacted_without_end)
{
    uint32_t count = 0;

    begin(16 * MB, NULL, NULL);
    for (; metric(M_FLASH_REGIONS_FREE) > 1; count++) {
        flash_rig_put(&r, count, 1, 200);
        flash_rig_move(&r, flash_rig_key(&r, count));
    }
    flash_rig_settle(&r);
    cr_expect_eq(metric(M_FLASH_REGIONS_FREE), 2);
    cr_expect_lt(metric(M_FLASH_REWRITES), count / 2);
}

/* Otherwise each value that outlives its block would keep two pages for ever. */
Test(flash_writer, compaction_joins_the_few_survivors_of_many_blocks)
{
    uint32_t count = 0;

    begin(16 * MB, NULL, NULL);
    for (; metric(M_FLASH_REGIONS_FREE) > 1; count++) {
        flash_rig_put(&r, count, 1, count % 2 ? 50000 : 200 + count);
        flash_rig_move(&r, flash_rig_key(&r, count));
        if (count % 2) {
            flash_rig_delete(&r, count);
        }
    }
    int64_t before = metric(M_FLASH_BYTES_WRITTEN);
    flash_rig_settle(&r);
    cr_assert_geq(metric(M_FLASH_REWRITES), 25);
    cr_expect_lt(metric(M_FLASH_BYTES_WRITTEN) - before, metric(M_FLASH_REWRITES) * 3000);
    cr_expect_eq(flash_rig_count(&r, 0, count), (count + 1) / 2);
}

Test(flash_writer, regions_of_flushed_or_expired_values_become_free)
{
    for (uint32_t ttl = 0; ttl <= 10; ttl += 10) {
        if (ttl > 0) {
            end();
        }
        begin(16 * MB, NULL, NULL);
        r.ttl = ttl;
        flash_rig_put(&r, 0, 2000, LEN);
        if (ttl == 0) {
            store_flush(n.worker->ctx, 0);
        }
        flash_rig_pass(&r, 11 * SEC);
        r.ttl = 0;
        flash_rig_put(&r, 2000, 2000, LEN);
        cr_expect_eq(flash_rig_count(&r, 0, 2000), 0);
        cr_expect_eq(flash_rig_count(&r, 2000, 2000), 2000);
        cr_expect_eq(metric(M_EVICTIONS), 0);
    }
}

Test(flash_writer, stubs_of_a_damaged_directory_are_found_by_a_scan)
{
    begin(16 * MB, NULL, NULL);
    flash_rig_put(&r, 0, 1500, LEN);
    uint64_t first = *live_map_sequence(r.map, 0);
    r.bytes[FLASH_BLOCK_HEAD] ^= 1;
    flash_rig_put(&r, 1500, 3000, LEN);
    cr_expect_neq(*live_map_sequence(r.map, 0), first, "the region was freed");
    cr_expect_eq(flash_rig_count(&r, 0, 4500), 4500 - metric(M_EVICTIONS));
    cr_expect_eq(metric(M_FLASH_BAD_CHECKSUMS), 0, "no stub has outlived its value");
}

Test(flash_writer, full_file_without_evictions_refuses_new_values)
{
    begin(16 * MB, "evict=no", NULL);
    uint32_t stored = flash_rig_put(&r, 0, 4000, LEN);
    cr_expect(stored > 2400 && stored < 3000, "%u", stored);
    cr_expect_eq(flash_rig_count(&r, 0, 4000), stored);
    cr_expect(!atomic_load(&n.node->flash->makes_room), "writers do not wait");
    for (uint32_t i = 0; i < 1500; i++) {
        flash_rig_delete(&r, i);
    }
    flash_rig_pass(&r, SEC);
    flash_rig_settle(&r);
    cr_expect_eq(flash_rig_put(&r, 4000, 1000, LEN), 1000);
}

/* -- flash_write_rate -------------------------------------------------------------------------- */

Test(flash_writer, write_rate_bounds_the_bytes_and_prefers_read_values)
{
    uint32_t read = 0;

    begin(64 * MB, "flash_write_rate=200k", NULL);
    for (uint32_t i = 0; i < 6000; i += 100) {
        flash_rig_put(&r, i, 100, LEN);
        flash_rig_pass(&r, SEC);
        client_read(i);
    }
    int64_t allowed = (200 << 10) * ((n.now - DRIVE_START) / SEC + 10);
    cr_expect_leq(metric(M_FLASH_BYTES_WRITTEN), allowed + MB / 2);
    cr_expect_geq(metric(M_FLASH_BYTES_WRITTEN), allowed / 2);
    for (uint32_t i = 0; i < 6000; i += 100) {
        read += flash_rig_count(&r, i, 1);
    }
    cr_expect_geq(read, 57);
    cr_expect_lt(flash_rig_count(&r, 0, 6000), 3000);
}

Test(flash_writer, write_rate_evicts_nothing_if_evictions_are_off)
{
    uint32_t stored = 0;

    begin(16 * MB, "flash_write_rate=200k", "evict=no");
    for (uint32_t i = 0; i < 2000; i += 100) {
        stored += flash_rig_put(&r, i, 100, LEN);
        flash_rig_pass(&r, SEC);
    }
    cr_expect_eq(flash_rig_count(&r, 0, 2000), stored);
    cr_expect_gt(metric(M_FLASH_OBJECTS), 300);
}

/* -- a bad device ------------------------------------------------------------------------------ */

Test(flash_writer, failed_write_loses_nothing_and_is_retried_after_a_second)
{
    uint64_t woken;

    begin(16 * MB, NULL, NULL);
    flash_rig_put(&r, 0, 900, LEN);
    r.write_error = EIO;
    cr_expect_eq(flash_writer_step(r.writer, &woken), SEC);
    flash_rig_pass(&r, SEC - 1);
    flash_rig_settle(&r);
    cr_expect_eq(metric(M_FLASH_WRITE_ERRORS), 1);
    cr_expect_eq(flash_rig_count(&r, 0, 900), 900);
    cr_expect(!atomic_load(&n.node->flash->makes_room), "writers do not wait");

    for (int i = 0; i < 100; i++) { /* longer than the regions would last */
        flash_rig_pass(&r, SEC);
        flash_rig_settle(&r);
    }
    cr_expect_eq(metric(M_FLASH_WRITE_ERRORS), 101);
    cr_expect_eq(state(), FLASH_FAILING);
    r.write_error = 0;
    flash_rig_pass(&r, SEC);
    flash_rig_settle(&r);
    flash_rig_put(&r, 900, 1000, LEN);
    cr_expect_eq(flash_rig_count(&r, 0, 1900), 1900);
    flash_rig_pass(&r, FLASH_TROUBLE_LASTS);
    cr_expect_eq(state(), FLASH_OK);
}

Test(flash_writer, values_on_flash_stay_while_writes_fail)
{
    begin(16 * MB, NULL, NULL);
    flash_rig_put(&r, 0, 2000, LEN);
    int64_t on_flash = metric(M_FLASH_OBJECTS);
    r.write_error = ENOSPC;
    for (uint32_t i = 2000; i < 4000; i += 100) {
        cr_assert_eq(flash_rig_put(&r, i, 100, LEN), 100);
        flash_rig_pass(&r, SEC);
    }
    cr_expect_eq(flash_rig_count(&r, 3500, 500), 500, "memory serves");
    cr_expect_geq(flash_rig_count(&r, 0, 2000), on_flash * 9 / 10);
}

Test(flash_writer, regions_become_free_while_reads_fail)
{
    begin(16 * MB, NULL, NULL);
    r.read_error = EIO;
    flash_rig_put(&r, 0, 5000, LEN);
    cr_expect_eq(state(), FLASH_FAILING);
    r.read_error = 0;
    cr_expect_geq(flash_rig_count(&r, 3500, 1500), 1480);
    cr_expect_eq(flash_rig_count(&r, 0, 5000), 5000 - metric(M_EVICTIONS));
}

Test(flash_writer, failed_rewrite_leaves_no_stub_behind)
{
    begin(16 * MB, NULL, NULL);
    r.holds_writer = true;
    for (uint32_t i = 0; metric(M_FLASH_REGIONS_FREE) > 1; i++) {
        flash_rig_put(&r, i, 1, 100000);
        flash_rig_move(&r, flash_rig_key(&r, i));
        if (i % 4 != 0) {
            flash_rig_delete(&r, i);
        }
    }
    r.holds_writer = false;
    r.write_error = EIO;
    flash_rig_settle(&r);
    cr_expect_eq(metric(M_FLASH_REWRITES_LOST), 1);
    r.write_error = 0;
    flash_rig_pass(&r, SEC);
    flash_rig_settle(&r);
    cr_expect_geq(metric(M_FLASH_REGIONS_FREE), 2);
    cr_expect_eq(metric(M_EVICTIONS), 1);
    cr_expect_eq(flash_rig_count(&r, 0, 200), metric(M_FLASH_OBJECTS));
}

Test(flash_writer, slow_device_is_reported_once_writers_have_given_up)
{
    begin(40 * MB, NULL, NULL);
    r.write_takes = FLASH_WRITER_WAIT;
    flash_rig_put(&r, 0, 1500, LEN);
    cr_expect_eq(state(), FLASH_OK);
    r.holds_writer = true;
    flash_rig_put(&r, 1500, 300, LEN);
    atomic_store(&n.node->flash->makes_room, false);
    r.holds_writer = false;
    flash_rig_settle(&r);
    cr_expect_eq(state(), FLASH_SLOW);
    cr_expect(atomic_load(&n.node->flash->makes_room), "the reserve is full again");
}
