/*
 * engine_compress.h - fills a store that compresses, and runs its background work between writes.
 *
 * The including file must define _GNU_SOURCE first.  Key number n is "user:n".
 */
#pragma once
#include "engine_file.h"
#include "store/compress/compressed_item.h"
#include "text_values.h"

#define PLAIN_ITEMS 52000u /* about so many values fill the smallest memory that compresses */

static inline void
needs_zstd(void)
{
    if (!zstd_block_is_available()) {
        cr_skip_test("built without libzstd");
    }
}

static inline struct store_config
compress_config(void)
{
    struct store_config config = engine_config(STORE_COMPRESSION_LIMIT_MIN);

    config.tuning.compress = true;
    config.assert_intact = true;
    return config;
}

/* Valid until the next call. */
static inline const char *
user_key(uint32_t n)
{
    static char key[32];

    (void)snprintf(key, sizeof key, "user:%u", n);
    return key;
}

static inline void
compress_settle(struct engine *e)
{
    for (bool more = true; more;) {
        more = store_tick(e->ctx, 1000) == 0;
        more = store_compress(e->ctx, 1000) || more;
    }
}

/* Stores the keys from..to-1, at 10,000 a second. */
static inline void
users_put(struct engine *e, enum text_shape shape, uint32_t from, uint32_t to)
{
    char room[TEXT_VALUE_ROOM];

    for (uint32_t n = from; n < to; n++) {
        cr_assert(engine_put(e, user_key(n), text_value(shape, n, room), 0, 0));
        if (n % 100 == 0) {
            engine_pass(e, 0.01);
        }
        if (store_is_asked(e->store)) {
            compress_settle(e);
        }
    }
}

/* Counts the keys from..to-1 that are there, without using them.  A wrong value fails the test. */
static inline uint32_t
users_count(struct engine *e, enum text_shape shape, uint32_t from, uint32_t to)
{
    char room[TEXT_VALUE_ROOM];
    struct store_hit hit;
    uint32_t count = 0, wrong = 0;

    for (uint32_t n = from; n < to; n++) {
        struct slice key = engine_text(user_key(n));

        if (store_get(e->ctx, key, store_hash(key), STORE_PEEK, &hit) == STORE_HIT) {
            count++;
            wrong += !slice_eq(hit.value, text_value(shape, n, room));
        }
    }
    cr_assert_eq(wrong, 0);
    return count;
}

static inline struct item *
item_of_key(struct engine *e, const char *key)
{
    uint64_t hash = store_hash(engine_text(key));

    return store_find_hash(e->store, hashtable_bucket(&e->store->table, hash), hash);
}

static inline bool
is_compressed(struct engine *e, const char *key)
{
    const struct item *it = item_of_key(e, key);

    return it != NULL && (item_meta(it) & ITEM_COMPRESSED);
}

/* Makes a store in which the first few thousand keys are compressed. */
static inline void
compress_init(struct engine *e, const struct store_config *config)
{
    needs_zstd();
    engine_init(e, config);
    users_put(e, TEXT_JSON, 0, PLAIN_ITEMS + 10000);
    cr_assert(is_compressed(e, user_key(0)) && is_compressed(e, user_key(5000)));
}
