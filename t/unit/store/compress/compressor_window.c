/*
 * compressor_window.c - compression is optional work, and evicts no item within the window.
 */
#define _GNU_SOURCE /* memfd_create() */
#include "compress_now.h"
#include "engine_compress.h"

#define SMALL  1500u /* bytes of a value */
#define LARGE  100000u
#define FILLER 3000u

static struct engine e;
static unsigned dictionary;
static uint32_t fillers;
static char room[LARGE];

static void
begin(void)
{
    const struct store_config config = compress_config();

    needs_zstd();
    engine_init(&e, &config);
    dictionary = compress_now_dictionary(e.ctx, 0);
}

static void
end(void)
{
    if (e.store != NULL) {
        engine_fini(&e);
    }
}

TestSuite(compressor_window, .init = begin, .fini = end);

static void
put(const char *key, uint32_t len)
{
    cr_assert(engine_put(&e, key, text_document(TEXT_JSON, 0, room, len), 0, 0));
}

/* The first read does not make an item young. */
static void
read_twice(const char *text)
{
    struct slice key = engine_text(text);
    struct store_hit hit;

    for (int i = 0; i < 2; i++) {
        engine_pass(&e, 0.001);
        (void)store_get(e.ctx, key, store_hash(key), STORE_NO_VALUE, &hit);
    }
}

/* Leaves no free page, and keeps the key "doc" within the window. */
static void
fill(void)
{
    const struct slice value = text_document(TEXT_JSON, 1, room, FILLER);

    for (; engine_metric(&e, M_EVICTIONS) == 0; fillers++) {
        read_twice("doc");
        cr_assert(engine_put(&e, user_key(fillers), value, 0, 0));
    }
}

/* Returns the evictions so far. */
static int64_t
fill_with_young_items(void)
{
    fill();
    for (uint32_t n = 0; n < fillers; n++) {
        read_twice(user_key(n));
    }
    return engine_metric(&e, M_EVICTIONS);
}

static void
expect_no_compression_beside_young_items(uint32_t len)
{
    put("doc", len);
    int64_t evictions = fill_with_young_items();

    cr_expect_not(compress_now_key(e.ctx, dictionary, SLICE("doc")));
    cr_expect_eq(engine_metric(&e, M_EVICTIONS), evictions);
    cr_expect_not_null(item_of_key(&e, "doc"));
}

Test(compressor_window, small_value_stays_plain_if_all_items_are_young)
{
    expect_no_compression_beside_young_items(SMALL);
}

Test(compressor_window, large_value_stays_plain_if_all_items_are_young)
{
    expect_no_compression_beside_young_items(LARGE);
}

Test(compressor_window, large_value_stays_packed_if_all_items_are_young)
{
    put("doc", LARGE);
    cr_assert(compress_now_key(e.ctx, dictionary, SLICE("doc")));
    put("other", LARGE); /* takes the chunks of the plain value */
    read_twice("doc");
    (void)fill_with_young_items();
    read_twice("other");
    int64_t evictions = engine_metric(&e, M_EVICTIONS);

    compressor_expand(e.ctx, store_hash(SLICE("doc")), INT64_MAX);
    cr_expect(is_compressed(&e, "doc"));
    cr_expect_eq(engine_metric(&e, M_EVICTIONS), evictions);
}

Test(compressor_window, large_value_is_packed_at_the_cost_of_old_items)
{
    put("doc", LARGE);
    fill();
    cr_expect(compress_now_key(e.ctx, dictionary, SLICE("doc")));
    for (uint32_t n = fillers * 6 / 10; n < fillers; n++) {
        cr_assert_not_null(item_of_key(&e, user_key(n)), "key %u of %u", n, fillers);
    }
}
