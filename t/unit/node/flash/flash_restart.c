/*
 * flash_restart.c - tests what a node finds on flash after a stop or a kill.
 */
#include "dropping.h"
#include "effort.h"
#include "flash_rig.h"
#include "store/store_flash.h"

#include <criterion/criterion.h>
#include <errno.h>
#include <stdlib.h>

#define MB    (1u << 20)
#define SEC   USEC_PER_SEC
#define LEN   8000u /* bytes */
#define LARGE 1500u /* keys with such values, from 0 on */
#define SMALL 2000u /* keys with values that stay in memory, after those */
#define KEYS  (LARGE + SMALL)
#define RING  SLICE("a ring")

static const char *const options[] = { "memory_limit=8m", NULL };
static const struct slice alone;
static struct drive_node n;
static struct flash_rig r;

static void
begin(void)
{
    flash_rig_init(&r, &n, 32 * MB, options);
    flash_rig_put(&r, LARGE, SMALL, 20);
    flash_rig_put(&r, 0, LARGE, LEN);
}

static void
end(void)
{
    flash_rig_audit(&r);
    flash_rig_fini(&r);
}

TestSuite(flash_restart, .init = begin, .fini = end);

static uint32_t
stubs(void)
{
    return (uint32_t)drive_metric(&n, M_FLASH_OBJECTS);
}

static void
start(struct flash_load load)
{
    cr_assert(flash_rig_start(&r, options, load));
}

static void
kill_and_start(usec_t downtime)
{
    flash_rig_kill(&r);
    n.now += downtime;
    start((struct flash_load){ 0 });
}

static void
stop_and_start(void)
{
    start((struct flash_load){ .saved = flash_rig_stop(&r, 10 * SEC, alone).saved });
}

/* Returns the first key from that number on with its value on flash. */
static uint32_t
stub_from(uint32_t number)
{
    while (flash_rig_place(&r, flash_rig_key(&r, number)) == 0) {
        number++;
    }
    return number;
}

static struct store_hit
fields_of(uint32_t number)
{
    struct slice key = flash_rig_key(&r, number);
    struct store_hit h = { 0 };

    (void)store_get(n.worker->ctx, key, store_hash(key), STORE_PEEK | STORE_NO_VALUE, &h);
    return h;
}

/* -- a kill ------------------------------------------------------------------------------------ */

Test(flash_restart, kill_keeps_what_is_on_flash_and_nothing_outdated)
{
    for (uint32_t round = 0; round < 4; round++) {
        for (uint32_t i = round; i < LARGE; i += 10) {
            flash_rig_delete(&r, i);
            flash_rig_put(&r, i + 5, 1, i % 20 < 10 ? 20 : LEN);
        }
        flash_rig_put(&r, KEYS + 1000 * round, 1000, LEN);
        uint32_t had = stubs();
        cr_assert_gt(had, 500);
        kill_and_start(0);
        cr_expect_eq(flash_rig_count(&r, 0, KEYS + 4000), had);
        cr_expect(r.load.values == had && !r.load.is_damaged);
        flash_rig_audit(&r);
    }
}

Test(flash_restart, stub_keeps_its_version_and_its_time_of_expiry)
{
    r.ttl = 100;
    flash_rig_put(&r, 0, 1, LEN);
    flash_rig_move(&r, flash_rig_key(&r, 0));
    struct store_hit before = fields_of(0);
    int64_t expires = store_epoch(n.node->store) + before.expires;

    kill_and_start(50 * SEC);
    cr_expect_eq(fields_of(0).cas, before.cas);
    cr_expect_eq(store_epoch(n.node->store) + fields_of(0).expires, expires);
    kill_and_start(50 * SEC);
    cr_expect_eq(flash_rig_count(&r, 0, 1), 0);
    flash_rig_settle(&r);
    kill_and_start(-60 * SEC);
    cr_expect_eq(flash_rig_count(&r, 0, 1), 0, "it does not return when the clock is set back");
}

static void
touch(uint32_t number, int64_t ttl)
{
    struct slice key = flash_rig_key(&r, number);
    struct store_txn t;

    store_lock_to_expire(n.worker->ctx, key, store_hash(key), &t);
    cr_assert(store_set_expiry(&t, store_expiry(n.worker->ctx, ttl)));
    store_unlock(&t);
}

Test(flash_restart, stop_keeps_the_touches_of_values_on_flash)
{
    r.ttl = 100;
    flash_rig_put(&r, 0, 2, LEN);
    for (uint32_t i = 0; i < 2; i++) {
        flash_rig_move(&r, flash_rig_key(&r, i));
        touch(i, i == 0 ? 1000 : 50);
    }
    stop_and_start();
    cr_expect_eq(flash_rig_count(&r, 0, 2), 2);
    flash_rig_pass(&r, 70 * SEC);
    cr_expect_eq(flash_rig_count(&r, 1, 1), 0);
    flash_rig_pass(&r, 70 * SEC);
    stop_and_start();
    cr_expect_eq(flash_rig_count(&r, 0, 1), 1, "its own record says that it has expired");
}

Test(flash_restart, kill_does_not_undo_a_touch_that_shortens_a_life)
{
    uint32_t number = stub_from(0);

    touch(number, 50);
    kill_and_start(60 * SEC);
    cr_expect_eq(flash_rig_count(&r, number, 1), 0);
}

Test(flash_restart, versions_go_on_after_the_clock_was_set_back)
{
    uint32_t number = stub_from(0);
    uint64_t before = fields_of(number).version;

    kill_and_start(-3600 * SEC);
    flash_rig_put(&r, KEYS, 1, 20);
    cr_expect_gt(fields_of(KEYS).version, before);
    store_flush(n.worker->ctx, 0);
    cr_expect_eq(flash_rig_count(&r, 0, KEYS), 0);
}

Test(flash_restart, flush_holds_across_kills)
{
    store_flush(n.worker->ctx, 0);
    flash_rig_put(&r, 0, 1, LEN);
    flash_rig_move(&r, flash_rig_key(&r, 0));
    for (int i = 0; i < 2; i++) {
        kill_and_start(-10 * SEC);
        cr_expect_eq(flash_rig_count(&r, 0, 1), 1);
        cr_expect_eq(flash_rig_count(&r, 1, KEYS), 0);
    }
    cr_expect_eq(flash_rig_put(&r, 1, 1, 20) + flash_rig_count(&r, 1, 1), 2, "a new write lives");
}

Test(flash_restart, delayed_flush_comes_in_the_next_run)
{
    uint32_t had = stubs();

    store_flush(n.worker->ctx, store_expiry(n.worker->ctx, 100));
    kill_and_start(30 * SEC);
    kill_and_start(30 * SEC);
    cr_expect_eq(flash_rig_count(&r, 0, KEYS), had);
    flash_rig_put(&r, KEYS, 1, 20);
    flash_rig_pass(&r, 41 * SEC);
    cr_expect_eq(flash_rig_count(&r, 0, KEYS + 1), 0);
}

Test(flash_restart, delayed_flush_comes_while_the_node_is_down)
{
    store_flush(n.worker->ctx, store_expiry(n.worker->ctx, 100));
    flash_rig_put(&r, KEYS, 1000, LEN);
    kill_and_start(101 * SEC);
    cr_expect_eq(r.load.values, 0);
    flash_rig_put(&r, 0, LARGE, LEN);
    uint32_t had = stubs();
    kill_and_start(SEC);
    cr_expect_eq(flash_rig_count(&r, 0, KEYS + 1000), had, "it does not come twice");
}

Test(flash_restart, damaged_directory_costs_the_rest_of_its_region)
{
    uint32_t had = stubs(), in_first = (uint32_t)store_region_use(n.node->store, 0).values;

    r.bytes[FLASH_BLOCK_HEAD + 20] ^= 1;
    kill_and_start(0);
    cr_expect(r.load.is_damaged);
    cr_expect_eq(flash_rig_count(&r, 0, KEYS), had - in_first);

    r.bytes[FLASH_BLOCK_HEAD + 20] ^= 1;
    for (uint32_t i = 0; i < LARGE; i++) {
        flash_rig_delete(&r, i);
    }
    kill_and_start(0);
    cr_expect_eq(r.load.values, 0, "a directory that is readable again revives nothing");
}

Test(flash_restart, unreadable_file_starts_empty)
{
    r.read_error = EIO;
    kill_and_start(0);
    cr_expect(r.load.is_damaged && r.load.values == 0);
    cr_expect_eq(drive_metric(&n, M_FLASH_REGIONS_USED), 0);
}

Test(flash_restart, smaller_memory_keeps_the_newest_values)
{
    flash_rig_put(&r, KEYS, 60000, 200);
    uint32_t had = stubs();

    flash_rig_kill(&r);
    cr_assert(
        flash_rig_start(&r, (const char *const[]){ "memory_limit=2m", "item_size_max=256k", NULL },
                        (struct flash_load){ 0 }));
    cr_expect(r.load.values > 10000 && r.load.values < had, "%u of %u", stubs(), had);
    cr_expect_eq(flash_rig_count(&r, 0, KEYS + 60000), r.load.values);
    cr_expect_lt(flash_rig_count(&r, 0, LARGE), LARGE / 2);
}

static bool
third_look_stops(void *arg)
{
    return ++*(int *)arg >= 3;
}

Test(flash_restart, load_that_is_stopped_leaves_the_map_to_the_next)
{
    int looks = 0;

    flash_rig_put(&r, KEYS, 1500, LEN);
    uint32_t had = stubs();
    flash_rig_kill(&r);
    cr_assert(!flash_rig_start(
        &r, options, (struct flash_load){ .is_stopping = third_look_stops, .arg = &looks }));
    cr_assert(stubs() > 0 && stubs() < had);
    kill_and_start(0);
    cr_expect_eq(flash_rig_count(&r, 0, KEYS + 1500), had);
}

/* -- a stop ------------------------------------------------------------------------------------ */

Test(flash_restart, stop_keeps_everything)
{
    flash_rig_put(&r, KEYS, 1, 1000000);
    for (int i = 0; i < 12; i++) { /* more often than there are regions */
        stop_and_start();
        cr_assert_eq(r.load.values, KEYS + 1);
        cr_expect(!r.load.is_damaged);
    }
    cr_expect_eq(flash_rig_count(&r, 0, KEYS + 1), KEYS + 1);
}

Test(flash_restart, stop_with_a_full_file_evicts_the_oldest_values)
{
    flash_rig_put(&r, KEYS, 5000, LEN);
    uint32_t small = flash_rig_count(&r, LARGE, SMALL);

    stop_and_start();
    cr_expect_geq(flash_rig_count(&r, KEYS + 3000, 2000), 1990);
    cr_expect_eq(flash_rig_count(&r, LARGE, SMALL), small);
}

Test(flash_restart, stop_with_a_full_file_takes_a_nearly_empty_region_first)
{
    flash_rig_put(&r, KEYS, 2300, LEN);
    flash_rig_settle(&r);
    uint32_t oldest = flash_rig_count(&r, 0, 300);
    for (uint32_t i = KEYS; i < KEYS + 2300; i++) {
        if (i % 20 != 0 && flash_rig_place(&r, flash_rig_key(&r, i)) != 0) {
            flash_rig_delete(&r, i);
        }
    }
    stop_and_start();
    cr_expect(oldest > 0 && flash_rig_count(&r, 0, 300) == oldest);
}

Test(flash_restart, saved_records_are_loaded_only_once)
{
    stop_and_start();
    flash_rig_delete(&r, LARGE);
    kill_and_start(0);
    cr_expect_eq(flash_rig_count(&r, LARGE, SMALL), 0);
    stop_and_start();
    cr_expect_eq(flash_rig_count(&r, 0, KEYS), LARGE);
}

static usec_t deadline;
static unsigned late_writes;

static void
late_write_count(void)
{
    late_writes += n.now > deadline;
}

/* The time may end during a write, or between two parts of the scan. */
Test(flash_restart, stop_ends_in_time_and_counts_what_it_loses, LONG_ONLY)
{
    uint32_t partial = 0;

    for (uint32_t i = 100; i < LARGE; i++) {
        flash_rig_delete(&r, i);
    }
    for (usec_t time = 0; time < 16; time++) {
        flash_rig_put(&r, KEYS, 20000, 20);
        flash_rig_put(&r, 0, 100, 1000);
        uint32_t had = flash_rig_count(&r, 0, KEYS + 20000);

        deadline = n.now + time * SEC;
        late_writes = 0;
        r.before_write = late_write_count;
        r.look_takes = SEC;
        struct flash_save save = flash_rig_stop(&r, time * SEC, alone);
        r.look_takes = 0;
        cr_expect_leq(late_writes, 2, "only the open blocks");
        start((struct flash_load){ .saved = save.saved });
        cr_assert_eq(flash_rig_count(&r, 0, KEYS + 20000), had - save.lost, "%d", (int)time);
        partial += save.lost > 0 && save.written > 0;
    }
    cr_expect_gt(partial, 1);
}

static struct live_map *map_at_kill;
static int writes_left;

/* From the kill on, the map does not change and the device gets only a torn write. */
static void
kill_at_write(void)
{
    if (writes_left-- == 0) {
        map_at_kill = malloc(live_map_bytes(&r.map->shape));
        memcpy(map_at_kill, r.map, live_map_bytes(&r.map->shape));
        r.write_error = EIO;
    }
}

Test(flash_restart, stop_that_is_killed_keeps_what_it_has_written)
{
    uint32_t last = 0;

    for (int writes = 0; last < LARGE; writes += 5) {
        cr_assert_lt(writes, 100);
        end();
        begin();
        writes_left = writes;
        r.before_write = kill_at_write;
        map_at_kill = NULL;
        (void)flash_rig_stop(&r, 10 * SEC, alone);
        if (map_at_kill != NULL) {
            free(r.map);
            r.map = map_at_kill;
        }
        r.write_error = 0;
        start((struct flash_load){ 0 });
        cr_assert(stubs() > last && !r.load.is_damaged, "%d writes", writes);
        last = stubs();
        cr_expect_eq(flash_rig_count(&r, 0, KEYS), last);
    }
}

Test(flash_restart, stop_with_a_failing_device_keeps_the_stubs)
{
    uint32_t had = stubs();

    r.write_error = ENOSPC;
    stop_and_start();
    cr_expect_eq(flash_rig_count(&r, 0, KEYS), had);
}

/* -- a cluster's node -------------------------------------------------------------------------- */

static const char *const in_cluster[] = { "memory_limit=8m", "cluster=yes", NULL };

Test(flash_restart, cluster_node_returns_with_its_ring_and_its_removals)
{
    struct store_record r1 = { .key = SLICE("deleted"), .value = SLICE("old") };
    struct store_record r2 = { .key = SLICE("evicted"), .value = SLICE("old") };

    flash_rig_kill(&r);
    cr_assert(flash_rig_start(&r, in_cluster, (struct flash_load){ 0 }));
    r1.version = r2.version = store_version_at(n.node->store, n.now);
    struct store_record deletion = store_tombstone_over(n.worker->ctx, r1.key, r1.version);
    cr_assert_eq(store_merge(n.worker->ctx, &deletion), STORE_MERGED);
    dropping_end(n.worker->ctx, r2.key, r2.version + 256);

    struct flash_save save = flash_rig_stop(&r, 10 * SEC, RING);
    cr_assert(flash_rig_start(&r, in_cluster,
                              (struct flash_load){ .saved = save.saved, .needs_ring = true }));
    cr_expect(slice_eq(slice_of(r.load.ring.ptr, r.load.ring.len), RING));
    cr_expect(r.load.trust == FLASH_TRUST_ALL && !r.load.is_damaged);
    cr_expect_eq(store_merge(n.worker->ctx, &r1), STORE_OLDER);
    cr_expect_eq(store_merge(n.worker->ctx, &r2), STORE_PURGED);
}

Test(flash_restart, cluster_node_without_its_ring_has_only_leftovers)
{
    struct flash_save save = flash_rig_stop(&r, 10 * SEC, RING);

    for (uint32_t i = 0; i < r.layout.regions; i++) {
        r.bytes[i * r.layout.region_bytes] ^= *live_map_sequence(r.map, i) == save.saved.sequence;
    }
    start((struct flash_load){ .saved = save.saved, .needs_ring = true });
    cr_expect(r.load.trust == FLASH_TRUST_CONFIRMED && r.map->has_leftovers);
    cr_expect_eq(stubs(), LARGE);
    cr_expect_eq(flash_rig_count(&r, 0, KEYS), 0);
}

Test(flash_restart, cluster_node_with_a_failed_write_saves_no_ring)
{
    r.write_error = EIO;
    cr_expect_eq(flash_rig_stop(&r, 10 * SEC, RING).saved.sequence, 0);
    start((struct flash_load){ 0 });
}

Test(flash_restart, leftovers_stay_only_if_they_are_confirmed)
{
    uint32_t number = stub_from(0);
    struct store_record current = { .key = flash_rig_key(&r, number),
                                    .value.len = LEN,
                                    .client_flags = number % 2 * number,
                                    .version = fields_of(number).version,
                                    .as_of = UINT64_MAX };

    flash_rig_kill(&r);
    start((struct flash_load){ .trust = FLASH_TRUST_CONFIRMED });
    cr_expect_eq(flash_rig_stop(&r, 10 * SEC, RING).saved.sequence, 0, "a stop confirms nothing");
    cr_expect(r.map->has_leftovers);
    start((struct flash_load){ .trust = FLASH_TRUST_CONFIRMED });
    cr_assert_eq(store_verify(n.worker->ctx, &current), STORE_MERGED);
    flash_rig_settle(&r);
    cr_expect_gt(stubs(), 500, "the resync is not over");

    atomic_store(&n.node->flash->drops_leftovers, true);
    flash_rig_settle(&r);
    cr_expect(stubs() == 1 && !r.map->has_leftovers);
    cr_expect_eq(flash_rig_count(&r, 0, KEYS), 1);
}

Test(flash_restart, leftovers_make_room_for_new_values)
{
    flash_rig_kill(&r);
    start((struct flash_load){ .trust = FLASH_TRUST_CONFIRMED });
    flash_rig_put(&r, KEYS, 6000, LEN);
    cr_expect_eq(store_leftover_version(n.node->store), 0);
    cr_expect_eq(flash_rig_count(&r, 0, KEYS), 0);
}
