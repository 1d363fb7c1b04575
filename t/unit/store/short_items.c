/*
 * short_items.c - items whose key starts in the header (ITEM_SHORT) behave like all others.
 */
#define _GNU_SOURCE /* memfd_create() */
#include "engine_file.h"
#include "store/store_impl.h"

#define KEY "a key of 20 bytes..."

static struct store_hit
hit_of(struct engine *e, const char *key)
{
    struct store_hit hit;

    cr_assert(is_whole(e, key, &hit), "%s", key);
    return hit;
}

static const char *
key_of(uint32_t key_len, uint32_t size)
{
    static char key[KEY_SIZE];

    memset(key, '0' + (int)size, key_len);
    key[key_len] = '\0';
    return key;
}

Test(short_items, all_lengths_around_the_limits_come_back_also_after_a_restart)
{
    struct store_config config = file_config(file_new());
    unsigned shorts = 0;
    struct engine e;

    (void)file_open(&e, &config);
    for (uint32_t key_len = 1; key_len < KEY_SIZE; key_len++) {
        for (uint32_t size = 0; size < 70; size++) {
            cr_assert(put_sized(&e, key_of(key_len, size), size, 0, 0));
        }
    }
    for (int round = 0; round < 2; round++) {
        for (uint32_t key_len = 1; key_len < KEY_SIZE; key_len++) {
            for (uint32_t size = 0; size < 70; size++) {
                struct store_hit hit = hit_of(&e, key_of(key_len, size));

                cr_assert(hit.value_len == size && hit.fetched == round && hit.expires == 0 &&
                          hit.client_flags == 0 && hit.cas == hit.version && !hit.key_binary);
                shorts += hit.size == SHORT_HEADER + key_len + size;
            }
        }
        cr_assert_eq(file_reopen(&e, &config, 1).lost, 0);
    }
    cr_expect_gt(shorts, 1000);
    file_close(&e, false);
}

Test(short_items, marks_expiry_and_cas_keep_value_and_last_access)
{
    const struct store_config config = engine_config(LIMIT);
    struct store_txn t;
    struct engine e;

    engine_init(&e, &config);
    for (int how = 0; how < 3; how++) {
        uint64_t version = put_sized(&e, KEY, 32, 0, 0);

        engine_pass(&e, 3);
        cr_assert_eq(hit_of(&e, KEY).size, 64);
        engine_pass(&e, 5);
        engine_begin(&e, KEY, &t);
        store_mark(&t, true, true);
        cr_assert(how == 0 || (how == 1 ? store_set_expiry(&t, 999) : store_new_version(&t, 4711)));
        store_unlock(&t);
        struct store_hit hit = hit_of(&e, KEY);
        cr_expect(hit.stale && hit.win_sent && hit.fetched && hit.value_len == 32);
        cr_expect_eq(hit.accessed, store_seconds(e.ctx) - 8, "the first get does not count");
        cr_expect_eq(hit.expires, how == 1 ? 999 : 0);
        cr_expect_eq(hit.cas, how == 2 ? 4711 : version);
    }
    engine_fini(&e);
}

/* memcached takes 120 bytes of its limit for each. */
Test(short_items, keys_of_20_and_values_of_32_bytes_take_less_than_75)
{
    const struct store_config config = engine_config(16 << 20);
    char key[KEY_SIZE];
    struct engine e;

    engine_init(&e, &config);
    for (unsigned n = 0; n < 300000; n++) {
        (void)snprintf(key, sizeof key, "key:%016u", n);
        if (put_sized(&e, key, 32, 0, 0) == 0) {
            cr_assert_fail("%s", key);
        }
    }
    cr_expect_gt(engine_metric(&e, M_EVICTIONS), 0);
    cr_expect_lt(engine_used(&e), (size_t)engine_metric(&e, M_CURR_ITEMS) * 75);
    engine_fini(&e);
}
