#define _GNU_SOURCE /* memfd_create() */
#include "store/compress/packed_value.h"
#include "compress_now.h"
#include "effort.h"
#include "engine_compress.h"
#include "store/memfile/restart.h"

#define MOST (1000u * 1000u) /* bytes of a value */

static struct store_config config;
static struct engine e;
static char expected[MOST], got[2 * MOST];

static void
begin(void)
{
    needs_zstd();
    config = compress_config();
    config.in_file = true;
    config.file = file_new();
    (void)file_open(&e, &config);
}

static void
end(void)
{
    if (e.store != NULL) {
        cr_expect_eq(atomic_load(&e.store->unfoldings.bytes), 0);
        file_close(&e, false);
        close(config.file);
    }
}

TestSuite(packed_value, .init = begin, .fini = end);

static void
put(uint32_t n, uint32_t len, enum text_shape shape)
{
    cr_assert(engine_put(&e, user_key(n), text_document(shape, n, expected, len), 1000, 70000 + n));
}

static void
put_packed(uint32_t n, uint32_t len)
{
    put(n, len, TEXT_JSON);
    cr_assert(compress_now_key(e.ctx, 0, engine_text(user_key(n))));
}

/* Returns NULL for a miss. */
static struct item *
open_value(uint32_t n)
{
    struct slice key = engine_text(user_key(n));
    struct store_hit hit;

    if (store_get(e.ctx, key, store_hash(key), 0, &hit) != STORE_HIT) {
        return NULL;
    }
    cr_assert(hit.client_flags == 70000 + n && hit.value_len == item_value_len(hit.pinned));
    return hit.pinned;
}

static bool
item_is_document(struct item *it, uint32_t n, uint32_t len)
{
    store_read_value(e.store, it, got);
    return slice_eq(slice_of(got, item_value_len(it)), text_document(TEXT_JSON, n, expected, len));
}

/* A wrong value fails the test. */
static bool
holds(uint32_t n, uint32_t len)
{
    struct item *it = open_value(n);

    if (it != NULL) {
        cr_assert(item_is_document(it, n, len), "key %u", n);
        store_unpin(e.ctx, it);
    }
    return it != NULL;
}

/* Writes so many times the memory, while the background work keeps up.  Returns the keys. */
static uint32_t
fill(uint32_t len, enum text_shape shape, unsigned times)
{
    uint32_t count = (uint32_t)(config.memory_limit * times / len);

    for (uint32_t n = 0; n < count; n++) {
        put(n, len, shape);
        if (store_is_asked(e.store) || n % 100 == 0) {
            engine_pass(&e, 0.01);
            compress_settle(&e);
        }
    }
    return count;
}

/* -- reading ----------------------------------------------------------------------------------- */

Test(packed_value, values_around_the_ends_of_blocks_read_the_same)
{
    const uint32_t lens[] = {
        ITEM_BIG, 9000, PACKED_BLOCK, PACKED_BLOCK + 1, 2 * PACKED_BLOCK, 2 * PACKED_BLOCK + 1, MOST
    };

    for (uint32_t n = 0; n < sizeof lens / sizeof lens[0]; n++) {
        put_packed(n, lens[n]);
        cr_expect(holds(n, lens[n]));
    }
    cr_expect_lt(engine_metric(&e, M_CURR_BYTES), 1400000 / 5);
    cr_expect_gt(engine_metric(&e, M_COMPRESSION_SAVED), 1400000 * 4 / 5);
}

Test(packed_value, get_takes_a_window_that_a_second_cursor_can_rewind)
{
    struct iovec iov[8];
    struct value_cursor v;

    put_packed(0, MOST);
    struct item *it = open_value(0);
    cr_expect_eq(atomic_load(&e.store->unfoldings.bytes), 0);
    value_cursor_init(&v, e.store, it);
    value_cursor_skip(&v, e.store, 5 * PACKED_BLOCK + 7);
    cr_assert_eq(value_cursor_iov(&v, e.store, iov, 8), 2);
    cr_expect(iov[0].iov_len == PACKED_BLOCK - 7 && iov[1].iov_len == PACKED_BLOCK);
    cr_expect_arr_eq(iov[0].iov_base, expected + 5 * PACKED_BLOCK + 7, iov[0].iov_len);
    cr_expect_arr_eq(iov[1].iov_base, expected + 6 * PACKED_BLOCK, iov[1].iov_len);
    cr_expect(item_is_document(it, 0, MOST));
    cr_expect_eq(atomic_load(&e.store->unfoldings.bytes), 2 * PACKED_BLOCK);
    struct item *other = store_share(e.ctx, it);
    store_unpin(e.ctx, it);
    cr_expect(other != it && item_is_document(other, 0, MOST), "a second reader has its own");
    store_unpin(e.ctx, other);
}

Test(packed_value, reader_keeps_its_value_when_the_key_is_replaced)
{
    put_packed(0, 300000);
    struct item *it = open_value(0);

    for (uint32_t n = 0; n < 20; n++) {
        put(n, 300000, TEXT_RANDOM);
    }
    cr_expect(item_is_document(it, 0, 300000));
    store_unpin(e.ctx, it);
}

Test(packed_value, gets_miss_while_unread_replies_take_too_much_memory)
{
    static struct item *open[1000];
    unsigned count = 0;

    put_packed(0, MOST);
    put_packed(1, 2 * PACKED_BLOCK);
    while (count < 1000 && (open[count] = open_value(0)) != NULL) {
        struct value_cursor v;
        struct iovec iov[2];

        value_cursor_init(&v, e.store, open[count++]);
        (void)value_cursor_iov(&v, e.store, iov, 2);
    }
    cr_expect(holds(1, 2 * PACKED_BLOCK));
    cr_expect_eq(count, (32u << 20) / (2 * PACKED_BLOCK) + 1);
    while (count > 0) {
        store_unpin(e.ctx, open[--count]);
    }
    cr_expect(holds(0, MOST));
}

static void
record_check(void *arg, const struct store_record *r)
{
    struct iovec first;
    struct value_cursor v;

    value_cursor_init(&v, e.store, r->pinned);
    cr_assert_eq(value_cursor_iov(&v, e.store, &first, 1), 1);
    cr_expect(r->value.len == MOST && item_is_document(r->pinned, 0, MOST));
    cr_expect_arr_eq(first.iov_base, expected, first.iov_len, "earlier spans stay valid");
    ++*(int *)arg;
}

Test(packed_value, scans_and_transactions_give_the_whole_value)
{
    struct store_record r;
    struct store_txn t;
    int seen = 0;

    put_packed(0, MOST);
    store_show(e.ctx, store_hash(engine_text(user_key(0))), STORE_ANY, record_check, &seen);
    engine_begin(&e, user_key(0), &t);
    cr_assert(store_set_expiry(&t, store_expiry(e.ctx, 5)) && store_txn_record(&t, &r));
    store_unlock(&t);
    record_check(&seen, &r);
    store_unpin(e.ctx, r.pinned);
    cr_expect(seen == 2 && is_compressed(&e, user_key(0)), "a touch leaves it packed");
    engine_pass(&e, 6);
    cr_expect_not(holds(0, MOST));
}

Test(packed_value, append_makes_it_plain)
{
    struct store_txn t;

    put(0, 300000, TEXT_JSON);
    cr_assert(engine_put(&e, user_key(0), slice_of(expected, 200000), 0, 70000));
    cr_assert(compress_now_key(e.ctx, 0, engine_text(user_key(0))));
    engine_begin(&e, user_key(0), &t);
    cr_assert(store_concat(&t, false, slice_of(expected + 200000, 100000), NULL));
    store_unlock(&t);
    cr_expect(holds(0, 300000) && engine_metric(&e, M_COMPRESSED_ITEMS) == 0);
}

Test(packed_value, equal_record_leaves_it_packed)
{
    put_packed(0, 50000);
    struct store_record r = { .key = engine_text(user_key(0)),
                              .value = slice_of(expected, 50000),
                              .version = item_load_version(item_of_key(&e, user_key(0))) };

    cr_expect_eq(store_merge(e.ctx, &r), STORE_OLDER);
    cr_expect(is_compressed(&e, user_key(0)));
}

Test(packed_value, stamp_of_a_short_item_is_no_mark_of_an_unfolding_one)
{
    struct value_cursor v;
    size_t len;

    cr_assert(engine_set(&e, "short-key", "0123456789a"));
    struct item *it = item_of_key(&e, "short-key");
    cr_assert(item_meta(it) & ITEM_SHORT);
    item_store_meta(it, item_load_meta(it) | SHORT_STAMP_MASK);
    value_cursor_init(&v, e.store, it);
    const char *span = value_cursor_span(&v, e.store, &len);
    cr_expect(slice_is(slice_of(span, len), "0123456789a"));
}

Test(packed_value, changed_byte_is_a_miss_and_removes_the_item)
{
    e.store->config.assert_intact = false;
    for (uint32_t n = 0; n < 3; n++) {
        put_packed(n, 300000);
        struct item *it = item_of_key(&e, user_key(n));
        struct value_cursor v;
        size_t len;

        value_cursor_init(&v, e.store, it);
        value_cursor_skip(&v, e.store, (item_value_len(it) - 1) * n / 2);
        *(char *)value_cursor_span(&v, e.store, &len) ^= 1;
        cr_expect_not(holds(n, 300000));
    }
    cr_expect(engine_metric(&e, M_CURR_ITEMS) == 0 && engine_metric(&e, M_COMPRESS_CORRUPT) == 3);
}

/* -- the compressor ---------------------------------------------------------------------------- */

Test(packed_value, full_store_holds_several_times_its_memory_at_every_size, LONG_ONLY)
{
    const uint32_t lens[] = { ITEM_BIG, 5000, 70000, MOST };

    for (unsigned i = 0; i < sizeof lens / sizeof lens[0]; i++) {
        end();
        begin();
        uint32_t count = fill(lens[i], TEXT_JSON, 3);

        cr_expect_eq(engine_metric(&e, M_CURR_ITEMS), count, "%u bytes: %lld of %u", lens[i],
                     (long long)engine_metric(&e, M_CURR_ITEMS), count);
        cr_expect(holds(0, lens[i]) && holds(count - 1, lens[i]));
        cr_expect(is_compressed(&e, user_key(0)));
    }
}

/* Returns the bytes of an item after the compressor has worked on many of this size. */
static int64_t
bytes_of_one(uint32_t len)
{
    end();
    begin();
    (void)fill(len, TEXT_JSON, 3);
    return (engine_metric(&e, M_CURR_BYTES) -
            (int64_t)len *
                (engine_metric(&e, M_CURR_ITEMS) - engine_metric(&e, M_COMPRESSED_ITEMS))) /
           engine_metric(&e, M_COMPRESSED_ITEMS);
}

Test(packed_value, values_above_the_limit_for_small_ones_shrink_about_as_much, LONG_ONLY)
{
    const uint32_t lens[] = { ITEM_BIG, 7000, 10000 }; /* the last two are stored in pieces */
    double small = (double)bytes_of_one(ITEM_BIG - 1) / (ITEM_BIG - 1);

    for (unsigned i = 0; i < sizeof lens / sizeof lens[0]; i++) {
        double large = (double)bytes_of_one(lens[i]) / lens[i];

        cr_expect_lt(large, small * 1.25, "%u bytes: %.3f against %.3f", lens[i], large, small);
        cr_expect_gt(engine_metric(&e, M_DICTIONARIES), 0, "%u bytes", lens[i]);
    }
}

Test(packed_value, dictionary_lasts_as_long_as_its_items_and_their_readers)
{
    unsigned id = compress_now_dictionary(e.ctx, 0);

    put(0, MOST, TEXT_JSON);
    cr_assert(compress_now_key(e.ctx, id, engine_text(user_key(0))));
    dictionary_retire(e.ctx, id);
    file_close(&e, true);
    (void)file_open(&e, &config);
    struct item *reader = open_value(0);

    put(0, 10, TEXT_JSON);
    dictionary_collect(e.ctx);
    cr_expect(reader != NULL && item_is_document(reader, 0, MOST));
    cr_expect_eq(engine_metric(&e, M_DICTIONARIES), 1);
    store_unpin(e.ctx, reader);
    dictionary_collect(e.ctx);
    cr_expect_eq(engine_metric(&e, M_DICTIONARIES), 0);
}

Test(packed_value, random_values_are_hardly_looked_at, LONG_ONLY)
{
    uint32_t count = fill(5000, TEXT_RANDOM, 3);

    cr_expect_eq(engine_metric(&e, M_COMPRESSIONS), 0);
    cr_expect_lt(engine_metric(&e, M_COMPRESS_FAILS), count / 20);
    cr_expect_not(atomic_load(&e.store->compressor.active));
}

Test(packed_value, value_that_gets_hot_is_plain_again)
{
    put_packed(0, 300000);
    for (int i = 0; i < 1000 && is_compressed(&e, user_key(0)); i++) {
        cr_assert(holds(0, 300000));
        (void)store_compress(e.ctx, 1);
    }
    cr_expect(!is_compressed(&e, user_key(0)) && holds(0, 300000));
    cr_expect(engine_metric(&e, M_COMPRESSION_SAVED) == 0 && !store_has_compressed(e.store));
}

/* -- the memory file --------------------------------------------------------------------------- */

static uint32_t
saved_format(void)
{
    struct restart_header head;

    file_close(&e, true);
    cr_assert_eq(pread(config.file, &head, sizeof head, 0), (ssize_t)sizeof head);
    (void)file_open(&e, &config);
    return head.shape.format;
}

Test(packed_value, memory_file_keeps_them_and_has_the_new_format_only_then)
{
    put(0, 300000, TEXT_JSON);
    cr_expect_eq(saved_format(), RESTART_FORMAT_WHOLE);
    put_packed(1, ITEM_BIG);
    put_packed(2, MOST);
    cr_expect_eq(saved_format(), RESTART_FORMAT);
    cr_expect(holds(0, 300000) && holds(1, ITEM_BIG) && holds(2, MOST));
    cr_expect(engine_metric(&e, M_COMPRESSED_ITEMS) == 2 && store_has_compressed(e.store));
    compress_now_all(e.ctx, 0);
    cr_expect(is_compressed(&e, user_key(0)), "the compressor finds the plain one");
}
