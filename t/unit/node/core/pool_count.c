/*
 * pool_count.c - tests that the counts of pools are exact, also while the table changes.
 */
#define _GNU_SOURCE
#include "compress_now.h"
#include "engine_file.h"
#include "engine_pools.h"

#define POOLS "a prefix=a\nb prefix=b\n"

static struct engine e;
static struct rng rng;

static void
setup(void)
{
    struct store_config config = engine_config(LIMIT);

    config.tombstone_life = 5;
    engine_init(&e, &config);
    rng_init(&rng, 1);
}

static void
teardown(void)
{
    engine_pools_fini(&e);
}

TestSuite(pool_count, .init = setup, .fini = teardown);

/* Counts by the pages, where the store counts by its hash table. */
static void
page_count(uint32_t page, struct store_pool_stats *sum)
{
    struct slab *s = &e.store->slab;
    char *start = slab_page_start(s, page);
    const struct slab_class *k = &s->classes[slab_class_of(s, start)];

    for (size_t i = 0; s->pages[page].state != PAGE_SPARE && i < k->per_page; i++) {
        struct item *chunk = (struct item *)(void *)(start + i * k->chunk);
        bool is_piece = item_kind(chunk) == ITEM_PIECE;
        struct item *it = is_piece ? slab_item(s, item_load_word(chunk, 16)) : chunk;
        uint32_t meta = item_meta(it);

        if (item_kind(it) == ITEM_LINKED && !meta_is_deletion(meta)) {
            struct slice key = slice_of((char *)it + meta_key_at(meta), meta_key_len(meta));
            struct store_pool_stats *own = &sum[pools_id_of(engine_table(), key)];

            own->memory_bytes += k->chunk;
            own->items += !is_piece && !(meta & ITEM_TOMBSTONE);
        }
    }
}

static void
counts_check(void)
{
    struct store_pool_stats sum[POOLS_IDS] = { { 0 } };

    for (uint32_t page = e.store->slab.first; page < slab_page_end(&e.store->slab); page++) {
        page_count(page, sum);
    }
    for (unsigned id = 0; id < engine_table()->id_count; id++) {
        struct store_pool_stats got = store_pool_stats(e.store, id);

        cr_assert_not(got.is_estimate);
        cr_assert_eq(got.items, sum[id].items, "pool %u", id);
        cr_assert_eq(got.memory_bytes, sum[id].memory_bytes, "pool %u", id);
    }
}

static void
changes_make(int count, uint32_t size_max)
{
    for (int i = 0; i < count; i++) {
        struct load_keys k = { .letter = (char)('a' + rng_below(&rng, 3)),
                               .size = (uint32_t)rng_below(&rng, size_max) >> rng_below(&rng, 10),
                               .ttl = i % 5 == 0 };
        int n = (int)rng_below(&rng, size_max > 1000 ? 2000 : 40000);
        struct slice key = engine_text(load_key(k, n));
        static const char zeros[VALUE];
        struct store_txn t;

        if (i % 8 == 0) {
            engine_begin(&e, key.ptr, &t);
            store_remove(&t);
            store_unlock(&t);
        } else if (i % 8 == 1) {
            (void)store_mark_unverified(e.ctx, key, store_hash(key), UINT64_MAX);
        } else {
            (void)engine_put(&e, key.ptr, slice_of(zeros, k.size), k.ttl, 0);
        }
    }
}

Test(pool_count, counts_are_exact_through_eviction_compression_expiry_and_flush)
{
    unsigned dictionary = compress_now_dictionary(e.ctx, 1);

    engine_pools(&e, POOLS);
    for (int round = 0; round < 4; round++) {
        changes_make(3000, 50000);
        counts_check();
        compress_now_all(e.ctx, dictionary);
        engine_pass(&e, 2);
        engine_settle(&e);
        counts_check();
    }
    cr_expect_neq(engine_pool(&e, "a").evictions, 0);
    cr_expect_eq(engine_pool(&e, "a").evictions + engine_pool(&e, "b").evictions +
                     engine_pool(&e, "c").evictions,
                 (uint64_t)engine_metric(&e, M_EVICTIONS));
    store_flush(e.ctx, 0);
    engine_pass(&e, 2);
    engine_settle(&e);
    cr_expect_eq(engine_pool(&e, "a").memory_bytes, 0);
}

Test(pool_count, recount_beside_writes_is_exact_while_the_hash_table_grows)
{
    static const char *const tables[] = { POOLS, "a prefix=a001 prefix=c\n", "c prefix=b0\n" };

    changes_make(50000, 100);
    for (int round = 0; round < 6; round++) {
        engine_pools(&e, tables[round % 3]);
        cr_assert(engine_pool(&e, "a").is_estimate);
        changes_make(100, 100);
        while (round % 2 == 1 && engine_pool(&e, "a").is_estimate) {
            (void)store_tick(e.ctx, 40);
            changes_make(40, 100);
        }
        if (round % 2 == 1) {
            counts_check();
        }
    }
}

Test(pool_count, recount_is_exact_if_the_hash_table_shrinks)
{
    store_expect(e.ctx, 80000);
    changes_make(12000, 100);
    engine_pools(&e, POOLS);
    (void)store_tick(e.ctx, 8);
    hashtable_shrink_begin(&e.store->table, HASHTABLE_START);
    (void)hashtable_shrink(&e.store->table, 100000);
    cr_assert(engine_pool(&e, "a").is_estimate);
    engine_settle(&e);
    counts_check();
}

Test(pool_count, evictions_stay_with_the_name_until_a_reset)
{
    engine_pools(&e, POOLS);
    changes_make(3000, 50000);
    uint64_t evictions = engine_pool(&e, "a").evictions;

    cr_assert_neq(engine_pool(&e, "b").evictions, 0);
    engine_pools(&e, "a prefix=a\n");
    engine_pools(&e, "a prefix=a\nother prefix=b\n");
    cr_expect_eq(engine_pool(&e, "a").evictions, evictions);
    cr_expect_eq(engine_pool(&e, "b").evictions, 0);
    store_reset_stats(e.store);
    cr_expect_eq(engine_pool(&e, "a").evictions, 0);
}

Test(pool_count, items_of_a_memory_file_are_counted)
{
    struct store_config config = file_config(file_new());
    struct store_adopted got;

    engine_fini(&e);
    (void)file_open(&e, &config);
    changes_make(3000, 50000);
    store_ctx_free(e.ctx);
    cr_assert_eq(store_save(e.store, NULL), ERR_OK);
    store_free(e.store);
    e.store = store_new(&config, NULL);
    engine_pools(&e, POOLS);
    cr_assert_eq(store_restart(e.store, (uint64_t)lseek(config.file, 0, SEEK_END),
                               (struct store_loader){ .metrics = e.row }, &got, NULL),
                 ERR_OK);
    e.ctx = store_ctx_new(e.store, e.row);
    cr_expect_neq(engine_pool(&e, "a").items, 0);
    counts_check();
}
