#define _GNU_SOURCE /* memfd_create() */
#include "effort.h"
#include "engine_compress.h"

Test(compressor, cache_that_is_not_full_pays_nothing)
{
    struct store_config config = compress_config();
    struct engine e;

    engine_init(&e, &config);
    users_put(&e, TEXT_JSON, 0, PLAIN_ITEMS * 2 / 3);
    compress_settle(&e);
    cr_expect_eq(engine_metric(&e, M_DICTIONARY_TRAININGS), 0);
    cr_expect_eq(engine_metric(&e, M_COMPRESSIONS), 0);
    engine_fini(&e);
}

Test(compressor, items_are_compressed_before_any_is_evicted_and_the_oldest_go_first, LONG_ONLY)
{
    struct store_config config = compress_config();
    const uint32_t fit = PLAIN_ITEMS * 5 / 2, all = PLAIN_ITEMS * 5;
    struct engine e;

    compress_init(&e, &config);
    users_put(&e, TEXT_JSON, PLAIN_ITEMS + 10000, fit);
    cr_expect_eq(engine_metric(&e, M_EVICTIONS), 0);
    cr_expect_eq(users_count(&e, TEXT_JSON, 0, fit), fit);
    cr_expect_not(is_compressed(&e, user_key(fit - 1)), "it is new");

    int64_t waits = engine_metric(&e, M_DIRECT_RECLAIMS);
    users_put(&e, TEXT_JSON, fit, all);
    cr_expect_gt(engine_metric(&e, M_CURR_ITEMS), PLAIN_ITEMS * 3);
    cr_expect_gt(users_count(&e, TEXT_JSON, all - fit, all), fit * 99 / 100);
    cr_expect_lt(engine_metric(&e, M_DIRECT_RECLAIMS) - waits, fit / 100, "writers find room");
    cr_expect_leq(engine_used(&e) + (size_t)engine_metric(&e, M_DICTIONARY_BYTES),
                  config.memory_limit + config.memory_limit / TABLE_SHARE);

    store_flush(e.ctx, 0);
    engine_settle(&e);
    cr_expect_eq(engine_metric(&e, M_COMPRESSED_ITEMS), 0);
    cr_expect_eq(engine_metric(&e, M_COMPRESSION_SAVED), 0);
    cr_expect_eq(engine_metric(&e, M_CURR_BYTES), 0);
    engine_fini(&e);
}

/* A resync does not advance the clock of ages. */
Test(compressor, bulk_transfer_into_an_empty_store_is_compressed, LONG_ONLY)
{
    struct store_config config = compress_config();
    char room[TEXT_VALUE_ROOM];
    struct engine e;

    needs_zstd();
    engine_init(&e, &config);
    for (uint32_t n = 0; n < PLAIN_ITEMS * 2; n++) {
        struct store_record r = { .key = engine_text(user_key(n)),
                                  .value = text_value(TEXT_JSON, n, room),
                                  .version = store_last_version(e.ctx) + 1,
                                  .standing = STORE_MOVED, .is_bulk = true };

        cr_assert_eq(store_merge(e.ctx, &r), STORE_MERGED);
        if (store_is_asked(e.store)) {
            compress_settle(&e);
        }
    }
    cr_expect_eq(engine_metric(&e, M_EVICTIONS), 0);
    engine_fini(&e);
}

/* Recovery holds the clock still. Here the pages of all classes have failed to move once. */
Test(compressor, stuck_pages_are_tried_again_while_the_clock_stands, LONG_ONLY)
{
    struct store_config config = compress_config();
    char room[TEXT_VALUE_ROOM];
    struct engine e;

    needs_zstd();
    engine_init(&e, &config);
    for (uint32_t n = 0; n < PLAIN_ITEMS * 5 / 2; n++) {
        cr_assert(engine_put(&e, user_key(n), text_value(TEXT_JSON, n, room), 0, 0));
        for (unsigned id = 1; n == PLAIN_ITEMS * 9 / 10 && id <= e.store->slab.table.count; id++) {
            e.store->slab.classes[id].stuck = store_moment(e.ctx);
        }
        if (n % 200 == 0) {
            store_compress_all(e.ctx);
        }
    }
    cr_expect_gt(engine_metric(&e, M_CURR_ITEMS), PLAIN_ITEMS * 12 / 5);
    engine_fini(&e);
}

static void
key_read(struct engine *e, uint32_t n, unsigned times)
{
    struct store_hit hit;

    for (unsigned i = 0; i < times; i++) {
        cr_assert_eq(engine_look(e, user_key(n), &hit), STORE_HIT);
    }
}

Test(compressor, item_that_gets_hot_is_plain_until_it_cools, LONG_ONLY)
{
    struct store_config config = compress_config();
    uint32_t next = PLAIN_ITEMS + 10000;
    struct engine e;

    compress_init(&e, &config);
    key_read(&e, 1, 2);
    key_read(&e, 2, 1000);
    compress_settle(&e);
    cr_expect(is_compressed(&e, user_key(1)));
    cr_expect_not(is_compressed(&e, user_key(2)));
    cr_expect_eq(users_count(&e, TEXT_JSON, 2, 3), 1);

    for (; next < PLAIN_ITEMS * 4; next += 1000) { /* until no other cold item is left */
        key_read(&e, 2, 1);
        users_put(&e, TEXT_JSON, next, next + 1000);
        cr_assert_not(is_compressed(&e, user_key(2)));
    }
    users_put(&e, TEXT_JSON, next, next + PLAIN_ITEMS / 4);
    cr_expect(is_compressed(&e, user_key(2)));
    engine_fini(&e);
}

Test(compressor, reads_that_are_spread_evenly_make_few_items_plain, LONG_ONLY)
{
    struct store_config config = compress_config();
    const uint32_t keys = 5000, rounds = 10;
    struct engine e;

    compress_init(&e, &config);
    for (uint32_t n = 0; n < keys * rounds; n++) {
        key_read(&e, n % keys, 1);
        if (n % 1000 == 0) {
            compress_settle(&e);
        }
    }
    cr_expect_lt(engine_metric(&e, M_COMPRESS_UNDONE), keys * rounds / 200);
    engine_fini(&e);
}

Test(compressor, more_items_in_the_memory_do_not_enlarge_the_simulated_caches, LONG_ONLY)
{
    struct store_config config = compress_config();
    struct engine e;

    compress_init(&e, &config);
    uint64_t rate = e.store->feed_rate;
    users_put(&e, TEXT_JSON, PLAIN_ITEMS + 10000, PLAIN_ITEMS * 2);
    cr_expect_lt(e.store->feed_rate, rate * 3 / 4);
    engine_fini(&e);
}

Test(compressor, reads_alone_evict_nothing, LONG_ONLY)
{
    struct store_config config = compress_config();
    struct engine e;

    compress_init(&e, &config);
    users_put(&e, TEXT_JSON, PLAIN_ITEMS + 10000, PLAIN_ITEMS * 4);
    compress_settle(&e);
    int64_t items = engine_metric(&e, M_CURR_ITEMS);
    for (uint32_t n = PLAIN_ITEMS * 3; n < PLAIN_ITEMS * 3 + 4000; n++) {
        key_read(&e, n, 50);
        compress_settle(&e);
    }
    cr_expect_gt(engine_metric(&e, M_COMPRESS_UNDONE), 100);
    cr_expect_eq(engine_metric(&e, M_CURR_ITEMS), items);
    engine_fini(&e);
}

Test(compressor, random_values_cost_no_training_and_no_attempt, LONG_ONLY)
{
    struct store_config config = compress_config();
    struct engine e;

    engine_init(&e, &config);
    users_put(&e, TEXT_RANDOM, 0, PLAIN_ITEMS * 2);
    cr_expect_gt(engine_metric(&e, M_EVICTIONS), 0);
    cr_expect_eq(engine_metric(&e, M_DICTIONARY_TRAININGS), 0);
    cr_expect_eq(engine_metric(&e, M_COMPRESS_FAILS), 0);
    engine_fini(&e);
}

Test(compressor, dictionary_follows_the_data_and_goes_with_its_last_item, LONG_ONLY)
{
    struct store_config config = compress_config();
    const uint32_t xml = PLAIN_ITEMS + 10000, noise = xml + PLAIN_ITEMS * 3;
    struct engine e;

    compress_init(&e, &config);
    users_put(&e, TEXT_XML, xml, noise);
    cr_expect_geq(engine_metric(&e, M_DICTIONARIES), 2);
    cr_expect_gt(users_count(&e, TEXT_JSON, 0, xml), 0, "the old dictionary still serves");
    cr_expect_gt(users_count(&e, TEXT_XML, xml, noise), PLAIN_ITEMS * 2);

    store_flush(e.ctx, 0);
    users_put(&e, TEXT_RANDOM, noise, noise + PLAIN_ITEMS * 2);
    cr_expect_eq(engine_metric(&e, M_DICTIONARIES), 0);
    cr_expect_eq(engine_metric(&e, M_DICTIONARY_BYTES), 0);
    engine_fini(&e);
}

Test(compressor, items_stay_readable_when_it_is_turned_off)
{
    struct store_config config = compress_config();
    struct engine e;

    compress_init(&e, &config);
    config.tuning.compress = false;
    store_tune(e.store, &config.tuning);
    int64_t before = engine_metric(&e, M_COMPRESSIONS);
    users_put(&e, TEXT_JSON, PLAIN_ITEMS + 10000, PLAIN_ITEMS + 13000);
    cr_expect_eq(engine_metric(&e, M_COMPRESSIONS), before);
    cr_expect_gt(engine_metric(&e, M_COMPRESSED_ITEMS), 1000);
    cr_expect_eq(users_count(&e, TEXT_JSON, 0, PLAIN_ITEMS + 13000),
                 engine_metric(&e, M_CURR_ITEMS));
    cr_expect_eq(engine_metric(&e, M_COMPRESS_CORRUPT), 0);
    engine_fini(&e);
}

Test(compressor, says_why_it_is_off)
{
    static const struct {
        size_t limit;
        double factor;
        bool moves, compress;
        enum store_compression state;
    } rows[] = {
        { 16 << 20, 0, true, true, STORE_COMPRESSION_ON },
        { 16 << 20, 0, true, false, STORE_COMPRESSION_OFF },
        { 16 << 20, 0, false, true, STORE_COMPRESSION_NO_MOVES },
        { 16 << 20, 1.25, true, true, STORE_COMPRESSION_CLASSIC },
        { 15 << 20, 0, true, true, STORE_COMPRESSION_TOO_SMALL },
    };

    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct store_config config = engine_config(rows[i].limit);
        struct engine e;

        config.factor = rows[i].factor;
        config.chunk_min = 48;
        config.tuning.moves = rows[i].moves;
        config.tuning.compress = rows[i].compress;
        engine_init(&e, &config);
        cr_expect_eq(store_compression(e.store),
                     zstd_block_is_available() ? rows[i].state : STORE_COMPRESSION_NO_ZSTD,
                     "row %zu", i);
        engine_fini(&e);
    }
}

/* Compressing the oldest items would gain nothing: they are evicted next. */
Test(compressor, most_of_its_work_lasts_if_writes_are_faster, LONG_ONLY)
{
    struct store_config config = compress_config();
    char room[TEXT_VALUE_ROOM];
    struct engine e;

    compress_init(&e, &config);
    for (uint32_t n = PLAIN_ITEMS + 10000; n < PLAIN_ITEMS * 7; n++) {
        cr_assert(engine_put(&e, user_key(n), text_value(TEXT_JSON, n, room), 0, 0));
        if (n % 500 == 0) {
            (void)store_tick(e.ctx, 1000);
            (void)store_compress(e.ctx, 300);
        }
    }
    cr_expect(store_compress_is_behind(e.store));
    cr_expect_gt(engine_metric(&e, M_COMPRESSED_ITEMS), engine_metric(&e, M_CURR_ITEMS) / 2);
    engine_fini(&e);
}

Test(compressor, memory_that_filled_up_without_eviction_is_still_compressed, LONG_ONLY)
{
    struct store_config config = compress_config();
    char room[TEXT_VALUE_ROOM];
    struct engine e;
    uint32_t n = 0;

    needs_zstd();
    config.evict = false;
    engine_init(&e, &config);
    for (int refusals = 0; refusals < 200; refusals++) {
        while (engine_put(&e, user_key(n), text_value(TEXT_JSON, n, room), 0, 0)) {
            n++;
        }
        engine_pass(&e, 1);
        compress_settle(&e);
    }
    cr_expect_gt(n, PLAIN_ITEMS * 3);
    cr_expect_eq(users_count(&e, TEXT_JSON, 0, n), n);
    engine_fini(&e);
}

Test(compressor, evicts_nothing_while_all_items_fit_plainly, LONG_ONLY)
{
    struct store_config config = compress_config();
    const uint32_t text = 4000;
    uint32_t noise = text;
    struct store_txn t;
    struct engine e;

    engine_init(&e, &config);
    users_put(&e, TEXT_JSON, 0, text);
    while (slab_free_bytes(&e.store->slab) > 300000) {
        cr_assert(put_sized(&e, user_key(noise++), 1000, 0, 0));
        compress_settle(&e);
    }
    for (uint32_t i = 0; i < 12 * text; i++) {
        engine_begin(&e, user_key(i % text), &t);
        store_remove(&t);
        store_unlock(&t);
        users_put(&e, TEXT_JSON, i % text, i % text + 1);
    }
    cr_expect(!zstd_block_is_available() || engine_metric(&e, M_COMPRESSIONS) > 0);
    cr_expect_eq(engine_metric(&e, M_EVICTIONS), 0);
    engine_fini(&e);
}

/* As in a recovery from a log. */
Test(compressor, follows_the_data_while_the_clock_stands_still, LONG_ONLY)
{
    struct store_config config = compress_config();
    const uint32_t xml = PLAIN_ITEMS, all = PLAIN_ITEMS * 5 / 2;
    char room[TEXT_VALUE_ROOM];
    struct engine e;

    needs_zstd();
    engine_init(&e, &config);
    for (uint32_t n = 0; n < all; n++) {
        struct slice value = text_value(n < xml ? TEXT_JSON : TEXT_XML, n, room);

        cr_assert(engine_put(&e, user_key(n), value, 0, 0));
        if (n % 200 == 0) {
            store_compress_all(e.ctx);
        }
    }
    cr_expect_eq(engine_metric(&e, M_EVICTIONS), 0);
    engine_fini(&e);
}
