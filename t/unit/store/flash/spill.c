/*
 * spill.c - tests which values the store offers for the flash file.
 */
#include "engine_flash.h"

#define MB   (1u << 20)
#define LEN  2000u /* bytes */
#define KEYS 3000u /* of those fill three quarters of the memory */

static struct engine_flash f;
static struct engine *const e = &f.e;
static unsigned offers[KEYS], offered, takes;

static void
begin(void)
{
    struct store_config config = engine_config(8 * MB);

    engine_flash_init(&f, &config);
}

static void
end(void)
{
    engine_flash_fini(&f);
}

TestSuite(spill, .init = begin, .fini = end);

static const char *
name_of(unsigned number)
{
    static char name[16];

    snprintf(name, sizeof name, "%06u", number);
    return name;
}

static void
fill(unsigned first, unsigned count, uint32_t len, int64_t exptime)
{
    for (unsigned i = first; i < first + count; i++) {
        cr_assert(engine_flash_put(&f, name_of(i), len, exptime));
        engine_pass(e, 0.001);
    }
}

static bool
take(void *arg, const struct store_record *r)
{
    char name[16] = "";
    unsigned long number = strtoul(memcpy(name, r->key.ptr, r->key.len), NULL, 10);

    (void)arg;
    cr_assert(number < KEYS && (r->pinned != NULL || r->value.ptr != NULL));
    offers[number]++;
    return ++offered != takes;
}

static bool
spill(size_t bytes, bool is_selective)
{
    memset(offers, 0, sizeof offers);
    offered = 0;
    return store_spill(e->ctx, &(struct store_spill){ .bytes = bytes,
                                                      .value_max = 500000,
                                                      .is_selective = is_selective,
                                                      .take = take });
}

static void
read_every_other(void)
{
    struct store_hit h;

    for (unsigned i = 0; i < KEYS; i += 2) {
        cr_assert_eq(engine_look(e, name_of(i), &h), STORE_HIT);
    }
}

Test(spill, room_is_low_and_then_none_before_the_first_eviction)
{
    enum store_room last = STORE_ROOM_AMPLE;
    unsigned count = 0, changes = 0;

    while (engine_metric(e, M_EVICTIONS) == 0) {
        enum store_room room = store_room(e->store, 0);

        cr_assert(room >= last && store_room(e->store, MB) >= room);
        changes += room != last;
        last = room;
        fill(count++, 1, LEN, 0);
    }
    cr_expect_eq(changes, 2);
}

Test(spill, oldest_values_come_first_and_each_once)
{
    unsigned old = 0;

    fill(0, KEYS, LEN, 0);
    cr_assert(spill(200 * LEN, false));
    cr_expect_eq(offered, 200);
    for (unsigned i = 0; i < KEYS; i++) {
        cr_assert_leq(offers[i], 1);
        old += i < KEYS / 3 ? offers[i] : 0;
    }
    cr_expect_geq(old, 180);
    cr_expect_eq(engine_metric(e, M_CURR_ITEMS), KEYS, "an offer changes nothing");
}

Test(spill, unread_values_go_before_read_ones)
{
    unsigned read = 0;

    fill(0, KEYS, LEN, 0);
    read_every_other();
    cr_assert(spill(200 * LEN, false));
    for (unsigned i = 0; i < KEYS; i += 2) {
        read += offers[i];
    }
    cr_expect_eq(read, 0);
}

Test(spill, refusal_ends_the_offers)
{
    fill(0, KEYS, LEN, 0);
    takes = 5;
    cr_expect(spill(MB, false) && offered == 5);
}

Test(spill, value_in_pieces_is_offered_once)
{
    fill(0, 20, 300000, 0);
    cr_assert(spill(MB, false));
    cr_expect_eq(offered, 4);
    for (unsigned i = 0; i < 20; i++) {
        cr_expect_leq(offers[i], 1);
    }
}

Test(spill, small_huge_and_marked_values_stay)
{
    struct store_txn t;

    cr_expect(!spill(MB, false), "the store is empty");
    fill(0, 2000, 127, 0);
    fill(2000, 3, 500001, 0);
    fill(2100, 900, LEN, 0);
    for (unsigned i = 2100; i < KEYS; i++) {
        engine_begin(e, name_of(i), &t);
        store_mark(&t, i % 2 == 0, i % 2 != 0);
        store_unlock(&t);
    }
    cr_expect(!spill(MB, false) && offered == 0);
}

Test(spill, dead_values_are_freed_instead)
{
    fill(0, KEYS, LEN, 10);
    engine_pass(e, 11);
    cr_expect(spill(MB, false) && offered == 0);
    cr_expect(engine_metric(e, M_CURR_ITEMS) < KEYS && engine_metric(e, M_EVICTIONS) == 0);
}

Test(spill, selective_pass_evicts_only_old_unread_values)
{
    fill(0, KEYS, LEN, 0);
    read_every_other();
    for (int i = 0; offered == 0; i++) {
        cr_assert(i < 20 && spill(MB, true));
    }
    cr_expect_gt(engine_metric(e, M_EVICTIONS), KEYS / 8);
    for (unsigned i = 1; i < KEYS / 3; i += 2) {
        cr_assert_eq(offers[i], 0);
    }
    cr_assert(spill(8 * MB, true));
    for (unsigned i = KEYS / 2; i < KEYS; i++) {
        cr_assert_eq(engine_look(e, name_of(i), &(struct store_hit){ 0 }), STORE_HIT, "%u", i);
    }
}

Test(spill, old_small_items_make_way_for_a_few_new_values)
{
    fill(KEYS, 50000, 100, 0);
    fill(0, 300, LEN, 0);
    int64_t evicted = engine_metric(e, M_EVICTIONS);
    cr_expect(spill(MB / 4, false) && offered == 0);
    cr_expect_gt(engine_metric(e, M_EVICTIONS), evicted);
}

Test(spill, values_that_the_log_has_pinned_cost_no_small_items)
{
    static struct store_hit hit[600];
    struct store_spill wanted = { .bytes = MB / 8, .value_max = MB, .take = take };

    fill(0, 1000, 10, 0);
    engine_pass(e, 1000);
    fill(1000, 650, 10000, 0);
    for (unsigned i = 0; i < 600; i++) {
        struct slice key = engine_text(name_of(1000 + i));

        cr_assert_eq(store_get(e->ctx, key, store_hash(key), 0, &hit[i]), STORE_HIT);
    }
    cr_expect(store_spill_is_early(e->ctx), "writers wait for the pins to end");
    cr_expect(store_spill(e->ctx, &wanted));
    cr_expect_eq(engine_metric(e, M_EVICTIONS), 0);
    for (unsigned i = 0; i < 600; i++) {
        store_unpin(e->ctx, hit[i].pinned);
    }
}
