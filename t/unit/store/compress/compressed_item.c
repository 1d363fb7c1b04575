#define _GNU_SOURCE /* memfd_create() */
#include "effort.h"
#include "engine_compress.h"
#include "store/memfile/restart.h"

#include <signal.h>

#define KEYS (PLAIN_ITEMS + 10000)

static char room[TEXT_VALUE_ROOM];

/* Locks a key whose item is compressed. */
static void
begin_compressed(struct engine *e, uint32_t n, struct store_txn *t)
{
    cr_assert(is_compressed(e, user_key(n)));
    engine_begin(e, user_key(n), t);
}

/* Ends a transaction.  Its record and a later get must both have this value. */
static void
end_with(struct engine *e, struct store_txn *t, struct slice value)
{
    struct store_plain plain;
    struct store_record record;
    struct store_hit hit;

    if (store_txn_record_plain(t, &plain)) {
        cr_expect(slice_eq(slice_of(plain.bytes + plain.key_len, plain.value_len), value));
    }
    cr_assert(store_txn_record(t, &record));
    cr_expect(slice_eq(record.value, value));
    store_unlock(t);
    cr_assert_eq(store_get(e->ctx, t->key, t->hash, 0, &hit), STORE_HIT);
    cr_expect(slice_eq(hit.value, value));
}

Test(compressed_item, transactions_see_the_plain_value)
{
    struct store_config config = compress_config();
    char text[TEXT_VALUE_ROOM + 2];
    struct store_txn t;
    struct engine e;

    compress_init(&e, &config);
    begin_compressed(&e, 1, &t);
    store_fetch(&t);
    cr_expect(slice_eq(t.hit.value, text_value(TEXT_JSON, 1, room)));
    cr_assert(store_copy_value(&t, text));
    cr_expect(slice_eq(slice_of(text, t.hit.value_len), t.hit.value));
    cr_assert(store_new_version(&t, 0));
    end_with(&e, &t, text_value(TEXT_JSON, 1, room));

    begin_compressed(&e, 2, &t);
    cr_assert(store_set_expiry(&t, store_seconds(e.ctx) + 100));
    end_with(&e, &t, text_value(TEXT_JSON, 2, room));

    begin_compressed(&e, 3, &t);
    cr_assert(store_new_version(&t, 77));
    end_with(&e, &t, text_value(TEXT_JSON, 3, room));

    for (uint32_t front = 0; front < 2; front++) {
        struct slice old = text_value(TEXT_JSON, 4 + front, room);
        int n = snprintf(text, sizeof text, "%s%s%s", front ? "+" : "", old.ptr, front ? "" : "+");

        begin_compressed(&e, 4 + front, &t);
        cr_assert(store_concat(&t, front, engine_text("+"), NULL));
        end_with(&e, &t, slice_of(text, (size_t)n));
    }

    begin_compressed(&e, 6, &t);
    memset(text, '7', sizeof text);
    cr_assert(store_rewrite(&t, slice_of(text, t.hit.value_len), 0));
    end_with(&e, &t, slice_of(text, text_value(TEXT_JSON, 6, room).len));
    engine_fini(&e);
}

Test(compressed_item, keeps_version_flags_expiry_and_last_access, LONG_ONLY)
{
    struct store_config config = compress_config();
    struct store_hit before, after;
    struct slice key = engine_text("first");
    struct engine e;

    needs_zstd();
    engine_init(&e, &config);
    cr_assert(engine_put(&e, "first", text_value(TEXT_JSON, 0, room), 600, 0xfedcba98));
    cr_assert_eq(store_get(e.ctx, key, store_hash(key), STORE_PEEK, &before), STORE_HIT);
    users_put(&e, TEXT_JSON, 0, KEYS * 3);
    cr_assert(is_compressed(&e, "first"));
    cr_assert_eq(store_get(e.ctx, key, store_hash(key), STORE_PEEK, &after), STORE_HIT);
    cr_expect(after.version == before.version && after.client_flags == 0xfedcba98 &&
              after.expires == before.expires && after.accessed == before.accessed &&
              after.size == before.size && !after.fetched);
    engine_pass(&e, 600);
    engine_settle(&e);
    cr_expect_null(item_of_key(&e, "first"), "its new page is swept when it expires");
    engine_fini(&e);
}

static void
record_check(void *arg, const struct store_record *r)
{
    char key[32] = "";

    memcpy(key, r->key.ptr, r->key.len);
    *(uint32_t *)arg += slice_eq(r->value, text_value(TEXT_JSON, (uint32_t)atol(key + 5), room));
}

static uint32_t
scan_right_values(struct engine *e)
{
    uint64_t cursor = 0;
    uint32_t right = 0;

    while (!store_scan(e->ctx, &cursor, 100, record_check, &right)) {
    }
    return right;
}

Test(compressed_item, is_scanned_merged_and_verified_like_a_plain_one)
{
    struct store_config config = compress_config();
    struct engine e;

    config.tombstone_life = 60;
    compress_init(&e, &config);
    cr_expect_eq(scan_right_values(&e), KEYS);

    for (uint32_t n = 1; n <= 20; n++) { /* a tie goes to the greater hash of the plain value */
        struct store_record r = { .key = engine_text(user_key(n)),
                                  .value = text_value(TEXT_JSON, n, room),
                                  .version = item_load_version(item_of_key(&e, user_key(n))) };

        cr_expect_eq(store_merge(e.ctx, &r), STORE_OLDER);
        cr_assert(store_mark_unverified(e.ctx, r.key, store_hash(r.key), UINT64_MAX));
        cr_expect_eq(store_verify(e.ctx, &r), STORE_MERGED);
        cr_expect(is_compressed(&e, user_key(n)));
        bool wins = hash_bytes("rival", 5) > hash_bytes(r.value.ptr, r.value.len);
        r.value = engine_text("rival");
        cr_expect_eq(store_merge(e.ctx, &r), wins ? STORE_MERGED : STORE_OLDER);
    }
    engine_fini(&e);
}

/* -- damage ------------------------------------------------------------------------------------ */

/* Flips one bit of prefix or block. */
static void
item_damage(struct item *it, uint32_t bit)
{
    uint32_t meta = item_meta(it);
    char *value = (char *)it + meta_value_at(meta);

    bit %= 8 * item_size(it, meta);
    value[bit / 8] = (char)(value[bit / 8] ^ 1 << bit % 8);
}

Test(compressed_item, any_flipped_bit_gives_a_miss_or_the_right_value, LONG_ONLY)
{
    struct store_config config = compress_config();
    const uint32_t damaged = 2000;
    struct engine e;

    config.assert_intact = false;
    compress_init(&e, &config);
    for (uint32_t n = 0; n < damaged; n++) {
        cr_assert(is_compressed(&e, user_key(n)));
        item_damage(item_of_key(&e, user_key(n)), n);
    }
    uint32_t scanned = scan_right_values(&e), left = users_count(&e, TEXT_JSON, 0, damaged);
    cr_expect_lt(left, damaged / 20, "a few bits of a block are unused");
    cr_expect_eq(scanned, KEYS - damaged + left);
    cr_expect_eq(engine_metric(&e, M_COMPRESS_CORRUPT), damaged - left);
    compress_settle(&e);
    cr_expect_eq(users_count(&e, TEXT_JSON, damaged, KEYS), KEYS - damaged);
    engine_fini(&e);
}

Test(compressed_item, corruption_is_an_assertion_in_tests, .signal = SIGABRT)
{
    struct store_config config = compress_config();
    struct engine e;

    compress_init(&e, &config);
    item_damage(item_of_key(&e, user_key(1)), 20);
    (void)fclose(stderr);
    (void)users_count(&e, TEXT_JSON, 1, 2);
}

/* -- the memory file --------------------------------------------------------------------------- */

static struct store_config
file_fill(struct engine *e)
{
    struct store_config config = compress_config();

    needs_zstd();
    config.in_file = true;
    config.file = file_new();
    (void)file_open(e, &config);
    users_put(e, TEXT_JSON, 0, KEYS);
    cr_assert_gt(engine_metric(e, M_COMPRESSED_ITEMS), 0);
    return config;
}

static struct restart_header
file_header(int fd)
{
    struct restart_header k;

    cr_assert_eq(pread(fd, &k, sizeof k, 0), (ssize_t)sizeof k);
    return k;
}

Test(compressed_item, survives_restarts, LONG_ONLY)
{
    struct engine e;
    struct store_config config = file_fill(&e);

    cr_expect_eq(file_reopen(&e, &config, 1).items, KEYS);
    users_put(&e, TEXT_JSON, KEYS, 2 * KEYS);
    config.tuning.compress = false;
    cr_expect_eq(file_reopen(&e, &config, 1).lost, 0);
    compress_settle(&e);
    cr_expect_eq(users_count(&e, TEXT_JSON, 0, 2 * KEYS), 2 * KEYS);
    file_close(&e, false);
}

Test(compressed_item, damaged_or_missing_dictionary_costs_only_its_items, LONG_ONLY)
{
    for (int truncated = 0; truncated < 2; truncated++) {
        struct engine e;
        struct store_config config = file_fill(&e);
        uint64_t compressed = (uint64_t)engine_metric(&e, M_COMPRESSED_ITEMS);

        file_close(&e, true);
        off_t at = ((off_t)file_header(config.file).pages << 16) + 5000;
        at += (off_t)sizeof(struct item_age_table);
        if (truncated) {
            cr_assert_eq(ftruncate(config.file, at), 0);
        } else {
            file_write(config.file, at, "\xff\xfe", 2);
        }
        cr_expect_eq(file_open(&e, &config).lost, compressed);
        cr_expect_eq(users_count(&e, TEXT_JSON, 0, KEYS), KEYS - compressed);
        file_close(&e, false);
    }
}
