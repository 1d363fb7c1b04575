/*
 * stub.c - tests that stubs keep their item's fields, and that the live map follows them exactly.
 */
#include "effort.h"
#include "engine_flash.h"

#define LEN 5000u /* bytes */

static struct engine_flash f;
static struct engine *const e = &f.e;
static struct slice key;
static uint64_t hash;
static char value[LEN];

static void
begin(void)
{
    struct store_config config = engine_config(4 << 20);

    config.tombstone_life = 60;
    engine_flash_init(&f, &config);
    key = SLICE("key");
    hash = store_hash(key);
    memset(value, 'k', sizeof value);
}

static void
end(void)
{
    engine_flash_fini(&f);
}

TestSuite(stub, .init = begin, .fini = end);

static void
record_keep(void *arg, const struct store_record *r)
{
    *(struct store_record *)arg = *r;
}

/* Returns the key's record without its value; version 0: there is none. */
static struct store_record
record_of(struct slice k)
{
    struct store_record r = { 0 };

    store_show(e->ctx, store_hash(k), STORE_ANY | STORE_LEFTOVERS | STORE_NO_VALUES, record_keep,
               &r);
    r.key = k;
    return r;
}

static struct store_record
move(struct slice k)
{
    struct store_record r = record_of(k);

    r.place = engine_flash_place(&f);
    cr_assert(store_stub_link(e->ctx, &r, false));
    return r;
}

static struct store_record
put_on_flash(int64_t exptime)
{
    engine_pass(e, 0.01);
    cr_assert(engine_flash_put(&f, "key", LEN, exptime));
    return move(key);
}

static enum store_found
found(void)
{
    struct store_hit h;
    enum store_found ret = engine_look(e, "key", &h);

    if (ret == STORE_HIT && h.pinned != NULL) {
        store_unpin(e->ctx, h.pinned);
    }
    return ret;
}

static void
expect_same(const struct store_record *a, const struct store_record *b)
{
    cr_expect(a->version == b->version && a->cas == b->cas && a->touches == b->touches);
    cr_expect(a->expires == b->expires && a->client_flags == b->client_flags);
    cr_expect(a->key_binary == b->key_binary && a->value.len == b->value.len);
}

/* -- moves ------------------------------------------------------------------------------------- */

Test(stub, every_field_survives_the_way_there_and_back)
{
    char name[KEY_MAX];

    memset(name, 'n', sizeof name);
    for (unsigned i = 0; i < 128; i++) {
        struct store_record r = { .key = slice_of(name, i & 1 ? KEY_MAX : 5),
                                  .value = slice_of(value, i & 2 ? LEN : 128),
                                  .client_flags = i & 4 ? UINT32_MAX : 0,
                                  .expires = i & 8 ? 1000 : 0,
                                  .touches = i & 16 ? UINT16_MAX : 0,
                                  .cas = i & 32 ? UINT64_MAX : 0,
                                  .key_binary = (i & 64) != 0,
                                  .version = store_version_at(e->store, e->now) + i };

        cr_assert_eq(store_merge(e->ctx, &r), STORE_MERGED);
        uint64_t place = move(r.key).place;
        struct store_record stub = record_of(r.key);
        expect_same(&r, &stub);
        cr_expect(stub.place == place && live_map_has(f.map, place));

        cr_assert(store_stub_restore(e->ctx, store_hash(r.key), r.version, r.value, NULL));
        struct store_record back = record_of(r.key);
        expect_same(&r, &back);
        cr_expect(back.place == 0 && engine_flash_stubs(&f) == 0);
    }
}

Test(stub, length_of_any_value_fits)
{
    static const uint32_t len[] = { 1, 12, 4095, 4096, 4097, 1 << 20, (1 << 30) - 1 };
    struct store_hit h;

    for (size_t i = 0; i < sizeof len / sizeof *len; i++) {
        struct store_record r = {
            .key = key, .value.len = len[i], .version = 1, .place = engine_flash_place(&f)
        };

        cr_assert(store_stub_load(e->ctx, &r, false));
        cr_expect(!store_stub_load(e->ctx, &r, false), "the key exists");
        cr_assert_eq(engine_look(e, "key", &h), STORE_ON_FLASH);
        cr_expect(h.value_len == len[i] && h.place == r.place);
        cr_expect_eq(store_region_use(e->store, 3).bytes, len[i]);
        cr_assert(store_stub_drop(e->ctx, hash, r.place));
    }
}

Test(stub, item_that_has_changed_gets_no_stub)
{
    for (int change = 0; change < 4; change++) {
        struct store_txn t;

        cr_assert(engine_flash_put(&f, "key", LEN, 0));
        struct store_record r = record_of(key);
        engine_begin(e, "key", &t);
        if (change == 0) {
            store_remove(&t);
        } else if (change == 1) {
            cr_assert(store_new_version(&t, 0));
        } else {
            store_mark(&t, change == 2, change == 3);
        }
        store_unlock(&t);
        r.place = engine_flash_place(&f);
        cr_expect(!store_stub_link(e->ctx, &r, false), "change %d", change);
    }
    cr_expect_eq(engine_flash_stubs(&f), 0);
}

Test(stub, item_that_was_touched_meanwhile_gets_a_stub_with_its_new_expiry)
{
    struct store_txn t;
    struct store_hit h;

    cr_assert(engine_flash_put(&f, "key", LEN, 50));
    struct store_record r = record_of(key);
    engine_begin(e, "key", &t);
    cr_assert(store_set_expiry(&t, 1000));
    store_unlock(&t);
    r.place = engine_flash_place(&f);
    cr_assert(store_stub_link(e->ctx, &r, false));
    cr_expect(engine_look(e, "key", &h) == STORE_ON_FLASH && h.expires == 1000);
}

/* A snapshot lacks the touch of such a stub, and the file has the earlier expiry time. */
Test(stub, scan_takes_a_stub_that_has_expired_by_a_touch_off_the_live_map)
{
    struct store_record r = put_on_flash(0), seen = { 0 };
    struct store_txn t;
    uint64_t cursor = 0;

    store_flash_logs_touches(store_of(e->ctx));
    store_lock_fields(e->ctx, key, hash, &t);
    cr_assert(store_set_expiry(&t, store_seconds(e->ctx) + 2));
    store_unlock(&t);
    engine_pass(e, 3);
    cr_assert(live_map_has(f.map, r.place));
    while (!store_scan_kinds(e->ctx, &cursor, 100, STORE_ANY, record_keep, &seen)) {
    }
    cr_expect(seen.version == 0 && !live_map_has(f.map, r.place));
}

Test(stub, rewrite_moves_only_a_stub)
{
    struct store_record first = put_on_flash(0), second = first;

    second.place = engine_flash_place(&f);
    cr_expect(!store_stub_link(e->ctx, &second, false));
    cr_assert(store_stub_link(e->ctx, &second, true));
    cr_expect(live_map_has(f.map, second.place) && engine_flash_stubs(&f) == 1);
    cr_expect_eq(store_stub_find(e->ctx, &first), STORE_STUB_GONE);
    cr_expect_eq(store_stub_evict(e->ctx, key, first.place, false), STORE_EVICTION_ABSENT);
    cr_expect(!store_stub_drop(e->ctx, hash, first.place));

    cr_expect(!store_stub_restore(e->ctx, hash, first.version + 1, slice_of(value, LEN), NULL));
    cr_assert(store_stub_restore(e->ctx, hash, first.version, slice_of(value, LEN), NULL));
    cr_expect(!store_stub_link(e->ctx, &first, true));
}

Test(stub, claim_keeps_the_value_in_memory_until_the_next)
{
    struct store_record r = put_on_flash(0);
    struct store_hit h;

    cr_assert(store_stub_claim(e->ctx, hash, &h));
    cr_expect(h.place == r.place && h.version == r.version && h.value_len == LEN);
    cr_assert(store_stub_restore(e->ctx, hash, r.version, slice_of(value, LEN), NULL));
    cr_expect(!store_stub_link(e->ctx, &r, false));
    cr_expect(!store_stub_claim(e->ctx, hash + 1, &h));
    cr_expect(store_stub_link(e->ctx, &r, false));
}

/* -- the live map ------------------------------------------------------------------------------ */

Test(stub, bit_is_clear_before_the_key_is_unlocked)
{
    struct store_txn t;

    uint64_t place = put_on_flash(0).place;
    store_lock_fields(e->ctx, key, hash, &t);
    cr_expect(t.old != NULL && live_map_has(f.map, place));
    store_remove(&t);
    cr_expect(!live_map_has(f.map, place));
    store_unlock(&t);

    place = put_on_flash(0).place;
    store_lock(e->ctx, key, hash, &t);
    cr_expect(t.old == NULL && !live_map_has(f.map, place), "a lock for the value evicts the stub");
    store_unlock(&t);
}

Test(stub, only_a_newer_record_replaces_a_stub)
{
    struct store_record r = put_on_flash(0);

    r.value = slice_of(value, LEN);
    cr_expect(store_merge(e->ctx, &r) == STORE_OLDER && found() == STORE_ON_FLASH);
    r.touches++;
    cr_expect(store_merge(e->ctx, &r) == STORE_MERGED && found() == STORE_HIT);
    cr_expect_eq(engine_flash_stubs(&f), 0);
}

static void
stubs_make(unsigned count, int64_t exptime)
{
    char name[32];

    for (unsigned i = 0; i < count; i++) {
        snprintf(name, sizeof name, "many:%08u", i);
        cr_assert(engine_flash_put(&f, name, 200, exptime));
        (void)move(engine_text(name));
    }
}

Test(stub, background_work_clears_the_bits_of_dead_stubs)
{
    stubs_make(1000, 10);
    engine_pass(e, 11);
    engine_settle(e);
    cr_expect_eq(engine_flash_stubs(&f), 0);

    stubs_make(1000, 0);
    store_flush(e->ctx, 0);
    cr_expect_neq(f.map->floor, 0);
    engine_pass(e, 1);
    engine_settle(e);
    cr_expect_eq(engine_flash_stubs(&f), 0);
}

Test(stub, evictions_and_page_moves_keep_the_counts_exact, LONG_ONLY)
{
    stubs_make(150000, 0);
    cr_expect_gt(engine_metric(e, M_EVICTIONS), 0);
    cr_expect_eq(engine_flash_stubs(&f), 150000 - engine_metric(e, M_EVICTIONS));
    cr_assert(store_set_limit(e->store, 2 << 20));
    engine_pass(e, 1);
    engine_settle(e);
    cr_expect_gt(engine_metric(e, M_MOVE_RESCUES), 0);
    cr_expect_eq(engine_flash_stubs(&f), (int64_t)engine_metric(e, M_CURR_ITEMS));
}

Test(stub, stub_outlasts_the_newer_values_in_memory)
{
    char name[32];

    stubs_make(3000, 0);
    for (unsigned i = 0; i < 900; i++) {
        snprintf(name, sizeof name, "new:%u", i);
        cr_assert(engine_flash_put(&f, name, LEN, 0));
        engine_pass(e, 0.01);
    }
    cr_expect_gt(engine_metric(e, M_EVICTIONS), 0);
    cr_expect_eq(engine_flash_stubs(&f), 3000);
}

/* -- marks ------------------------------------------------------------------------------------- */

Test(stub, unverified_item_keeps_its_mark_on_flash_and_back)
{
    struct store_hit h;

    cr_assert(engine_flash_put(&f, "key", LEN, 0));
    cr_assert(store_mark_unverified(e->ctx, key, hash, UINT64_MAX));
    struct store_record r = move(key);
    cr_expect(found() == STORE_MISS && store_unverified(e->store) == 1);
    cr_assert(store_stub_claim(e->ctx, hash, &h));
    cr_assert(store_stub_restore(e->ctx, hash, r.version, slice_of(value, LEN), NULL));
    cr_expect(found() == STORE_MISS && store_unverified(e->store) == 1);
    store_stub_release_claims(e->store);
    r = move(key);
    cr_expect(store_verify(e->ctx, &r) == STORE_MERGED && found() == STORE_ON_FLASH);
    cr_expect(engine_flash_stubs(&f) == 1 && store_unverified(e->store) == 0);
}

Test(stub, leftover_is_absent_until_its_very_version_is_confirmed)
{
    struct store_hit h;

    for (uint64_t newer = 0; newer < 2; newer++) {
        struct store_record r = put_on_flash(0);

        store_leave_over(e->ctx, key);
        cr_expect(found() == STORE_MISS && !store_stub_claim(e->ctx, hash, &h));
        cr_expect(f.map->has_leftovers && store_leftover_version(e->store) == r.version);
        cr_expect(!store_stub_restore(e->ctx, hash, r.version, slice_of(value, LEN), NULL));
        r.version += newer;
        cr_expect_eq(store_verify(e->ctx, &r), newer ? STORE_MISSING : STORE_MERGED);
        cr_expect_eq(found(), newer ? STORE_MISS : STORE_ON_FLASH);
        cr_expect(store_leftover_version(e->store) == 0 && engine_flash_stubs(&f) == !newer);
        store_stub_release_claims(e->store);
    }
}

Test(stub, leftover_is_never_revived_and_outdates_nothing)
{
    struct store_record r = put_on_flash(0);

    store_leave_over(e->ctx, key);
    cr_expect(!store_revive(e->ctx, key, hash, UINT64_MAX) && engine_flash_stubs(&f) == 0);
    r.value = SLICE("older");
    r.version--;
    cr_expect_eq(store_merge(e->ctx, &r), STORE_MERGED);
}

/* -- loose items ------------------------------------------------------------------------------- */

static unsigned releases;

static void
release_count(struct store_loose *loose)
{
    (void)loose;
    releases++;
}

Test(stub, loose_item_is_read_in_place_and_released_by_its_last_pin)
{
    static alignas(8) char room[STORE_LOOSE_HEAD + 3000000];
    struct store_loose owner = { release_count };
    struct item *it = store_loose_item(room + STORE_LOOSE_HEAD, 3000000, &owner);
    struct value_cursor v;
    size_t len;

    cr_expect(store_is_loose(it) && item_value_len(it) == 3000000);
    value_cursor_init(&v, e->store, it);
    cr_expect(value_cursor_span(&v, e->store, &len) == room + STORE_LOOSE_HEAD && len == 3000000);
    store_pin(e->ctx, it);
    store_unpin(e->ctx, it);
    cr_expect_eq(releases, 0);
    store_unpin(e->ctx, it);
    cr_expect_eq(releases, 1);
}
