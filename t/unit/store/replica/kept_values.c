/* Tests which values of other nodes are kept, for how long, and in how much memory. */
#include "store/replica/kept_values.h"
#include "effort.h"
#include "engine.h"
#include <criterion/new/assert.h>

#define LIMIT (16u << 20)
#define RING  (LIMIT / 4) /* with its index, while the store is empty */

static struct engine e;
static char value[LIMIT], got[LIMIT];

static void
begin_with(enum store_kept kept, bool evict)
{
    struct store_config config = engine_config(LIMIT);

    config.kept = kept;
    config.evict = evict;
    engine_init(&e, &config);
    for (size_t i = 0; i < sizeof value; i++) {
        value[i] = (char)(i * 31 + i / 251);
    }
}

static void
begin(void)
{
    begin_with(STORE_KEPT_FREE, true);
}

static void
end(void)
{
    engine_fini(&e);
}

TestSuite(kept_values, .init = begin, .fini = end);

static struct kept_value
describe(uint64_t key, uint64_t version, uint32_t len)
{
    uint64_t both[2] = { key, version };

    return (struct kept_value){ .hash = store_hash(slice_of(&key, sizeof key)),
                                .tag = store_hash(slice_of(both, sizeof both)),
                                .len = len };
}

/* A reply brings the value. Returns true if it is admitted. */
static bool
arrive(uint64_t key, uint64_t version, uint32_t len)
{
    struct kept_value v = describe(key, version, len);

    if (!kept_values_offer(e.ctx, &v)) {
        return false;
    }
    cr_assert(not(kept_values_write(e.ctx, &v, slice_of(value + (key + version) % 999, len))));
    return true;
}

static bool
has(uint64_t key, uint64_t version)
{
    struct kept_value wanted = describe(key, version, 0), v;

    if (!kept_values_find(e.ctx, wanted.hash, &v) || !kept_values_read(e.ctx, &v, got) ||
        v.tag != wanted.tag) {
        return false;
    }
    cr_assert(zero(int, memcmp(got, value + (key + version) % 999, v.len)));
    return true;
}

static void
keep(uint64_t key, uint32_t len)
{
    (void)arrive(key, 1, len);
    (void)arrive(key, 1, len);
}

/* Keeps values of so many bytes, which are never read. */
static void
flood(size_t bytes)
{
    static uint64_t key = 1000000;

    for (size_t i = 0; i < bytes / 10000; i++) {
        keep(key++, 10000);
    }
}

/* Stores items until the first eviction or failure. Returns their number. */
static unsigned
fill(void)
{
    unsigned count = 0;
    char key[16];

    do {
        snprintf(key, sizeof key, "k%u", count++);
    } while (engine_put(&e, key, slice_of(value, 3000), 0, 0) != 0 &&
             engine_metric(&e, M_EVICTIONS) == 0);
    return count;
}

Test(kept_values, value_is_kept_when_it_arrives_twice)
{
    for (uint32_t len = 256; len < 273; len++) {
        cr_expect(not(arrive(len, 1, len)));
        cr_expect(not(has(len, 1)));
        cr_expect(arrive(len, 1, len));
        cr_expect(has(len, 1));
        cr_expect(not(arrive(len, 1, len)), "it is not kept a second time");
    }
}

Test(kept_values, keys_that_are_read_once_or_always_change_take_no_memory)
{
    for (uint64_t i = 0; i < 3000; i++) {
        cr_assert(not(arrive(i + 2, 1, 2000)));
        cr_assert(not(arrive(1, i, 2000)));
    }
    cr_expect(zero(i64, engine_metric(&e, M_KEPT_BYTES)));
}

Test(kept_values, value_that_returns_too_late_to_be_hit_is_not_kept)
{
    for (unsigned round = 0; round < 3; round++) {
        for (uint64_t key = 0; key < 100; key++) {
            cr_assert(not(arrive(key, 1, RING / 30)));
        }
    }
}

Test(kept_values, new_value_is_kept_at_once_only_after_a_copy_that_has_paid)
{
    keep(1, 2000);
    cr_assert(has(1, 1));
    cr_assert(not(has(1, 2)));
    cr_expect(arrive(1, 2, 3000));
    cr_assert(not(has(1, 3)));
    cr_expect(not(arrive(1, 3, 3000)));
    cr_expect(not(has(1, 2)), "the outdated copy is dropped");
}

Test(kept_values, copy_that_is_read_outlasts_those_that_are_not)
{
    keep(1, 100000);
    keep(2, 100000);
    for (unsigned i = 0; i < 40; i++) {
        flood(RING / 10);
        cr_assert(has(1, 1), "%u", i);
    }
    cr_expect(not(has(2, 1)));
    cr_expect(le(i64, engine_metric(&e, M_KEPT_BYTES), RING));
}

Test(kept_values, value_in_pieces_is_visible_after_the_last)
{
    struct kept_value v = describe(1, 1, 100003);
    uint32_t at = 0;

    (void)arrive(1, 1, v.len);
    cr_assert(kept_values_offer(e.ctx, &v));
    for (uint32_t n = 0; n < 300; at += n++) {
        cr_assert(kept_values_write(e.ctx, &v, slice_of(value + 2 + at, n)));
    }
    cr_expect(not(has(1, 1)));
    cr_expect(not(kept_values_write(e.ctx, &v, slice_of(value, v.len - at + 1))), "too long");
    cr_expect(not(has(1, 1)));
    cr_expect(not(kept_values_write(e.ctx, &v, slice_of(value + 2 + at, v.len - at))));
    cr_expect(has(1, 1));
}

Test(kept_values, reader_and_writer_notice_that_the_ring_has_passed_them)
{
    struct kept_value reader, writer = describe(2, 1, 50000);

    keep(1, 50000);
    cr_assert(kept_values_find(e.ctx, describe(1, 1, 0).hash, &reader));
    (void)arrive(2, 1, writer.len);
    cr_assert(kept_values_offer(e.ctx, &writer));
    flood(RING - RING / 16);
    for (uint64_t key = 10; key < 40; key++) {
        keep(key, 10000);
    }
    cr_expect(not(kept_values_read(e.ctx, &reader, got)));
    cr_expect(not(kept_values_write(e.ctx, &writer, slice_of(value, writer.len - 1))));
    for (uint64_t key = 10; key < 40; key++) {
        cr_expect(has(key, 1));
    }
}

Test(kept_values, value_above_half_of_the_ring_is_not_kept)
{
    keep(1, RING / 2);
    keep(2, RING / 2 - RING / 32);
    cr_expect(not(has(1, 1)));
    cr_expect(has(2, 1));
}

Test(kept_values, copies_give_way_before_an_item_is_evicted_or_refused, LONG_ONLY)
{
    for (int evict = 0; evict < 2; evict++) {
        end();
        begin_with(STORE_KEPT_FREE, evict);
        unsigned alone = fill();

        end();
        begin_with(STORE_KEPT_FREE, evict);
        flood(2 * RING);
        cr_expect(ge(i64, engine_metric(&e, M_KEPT_BYTES), RING * 9 / 10));
        cr_expect(ge(uint, fill(), alone - alone / 200));
        engine_settle(&e);
        flood(RING);
        engine_settle(&e);
        cr_expect(eq(int, engine_metric(&e, M_KEPT_BYTES) > 0, evict));
        cr_expect(le(i64, engine_metric(&e, M_KEPT_BYTES), LIMIT / 64));

        struct store_stats s;
        store_get_stats(e.store, &s);
        cr_expect(le(i64, (int64_t)s.pages_bytes + engine_metric(&e, M_KEPT_BYTES), LIMIT));
    }
}

Test(kept_values, free_memory_is_returned_when_no_copy_is_read)
{
    flood(RING / 2);
    keep(1, 2000);
    for (unsigned i = 0; i < 5; i++) {
        engine_pass(&e, 4);
        engine_settle(&e);
        cr_assert(has(1, 1));
    }
    engine_pass(&e, 6);
    engine_settle(&e);
    cr_expect(zero(i64, engine_metric(&e, M_KEPT_BYTES)));
    keep(1, 2000);
    engine_pass(&e, 600);
    engine_settle(&e);
    cr_expect(has(1, 1), "a few copies stay");
}

Test(kept_values, capacity_follows_the_limit)
{
    flood(2 * RING);
    cr_assert(store_set_limit(e.store, LIMIT / 4));
    engine_settle(&e);
    flood(RING);
    cr_expect(le(i64, engine_metric(&e, M_KEPT_BYTES), RING / 4));
    cr_assert(store_set_limit(e.store, 2 * LIMIT));
    engine_settle(&e);
    flood(2 * RING);
    cr_expect(ge(i64, engine_metric(&e, M_KEPT_BYTES), RING * 9 / 10));
}

/* Holds private items of so many bytes in all, as uploads do, and drops them. */
static void
upload(size_t bytes)
{
    struct store_spec spec = { .key = SLICE("upload"), .value_len = 40000 };
    struct item *item[LIMIT / 40000];
    size_t count = bytes / spec.value_len;

    for (size_t i = 0; i < count; i++) {
        item[i] = store_alloc(e.ctx, &spec);
        cr_assert(item[i] != NULL);
    }
    cr_expect(le(i64, engine_metric(&e, M_KEPT_BYTES) + (int64_t)bytes, LIMIT));
    for (size_t i = 0; i < count; i++) {
        store_drop(e.ctx, item[i]);
    }
}

Test(kept_values, gateway_shares_its_limit_between_copies_and_uploads, LONG_ONLY)
{
    end();
    begin_with(STORE_KEPT_ALL, true);
    for (int round = 0; round < 2; round++) {
        keep(1, 100000);
        flood(LIMIT * 3 / 4);
        upload(LIMIT / 16);
        engine_pass(&e, 600);
        engine_settle(&e);
        cr_expect(has(1, 1), "a few uploads and a pause cost no copy");
        upload(LIMIT * 2 / 3);
        engine_settle(&e);
    }
}
