/*
 * alloc_slow.c - where the memory for a write comes from.
 */
#include "base/rng.h"
#include "effort.h"
#include "engine_load.h"
#include "store/store_admin.h"
#include "store/store_replication.h"

static void
start(struct engine *e, size_t mib, bool classic)
{
    struct store_config config = engine_config(mib << 20);

    if (classic) {
        config.page_size = 1 << 20;
        config.factor = 1.25;
        config.chunk_min = 48;
    }
    config.tuning.crawler = false; /* writers must not depend on it */
    engine_init(e, &config);
}

static void
delete_key(struct engine *e, struct load_keys k, int n)
{
    struct store_txn t;

    engine_begin(e, load_key(k, n), &t);
    store_remove(&t);
    store_unlock(&t);
}

/* Every page keeps some live items, except after the flush. */
Test(alloc_slow, dead_items_of_any_size_make_room_before_a_live_one_goes, LONG_ONLY)
{
    enum { EXPIRED, DELETED, FLUSHED, WAYS };
    static const uint32_t sizes[] = { 500, 4000, 60000 };

    for (int row = 0; row < WAYS * 3 * 2; row++) {
        int way = row % WAYS;
        struct load_keys old = load_keys_of('o', 500, 6);
        struct engine e;

        start(&e, 8, row >= WAYS * 3);
        for (int n = 0; n < old.count; n++) {
            old.ttl = way == EXPIRED && n % 10 != 0 ? 2 : 1000;
            load_set(&e, old, n);
        }
        for (int n = 0; n < old.count && way == DELETED; n++) {
            if (n % 10 != 0) {
                delete_key(&e, old, n);
            }
        }
        if (way == FLUSHED) {
            store_flush(e.ctx, 0);
        }
        engine_pass(&e, 2);
        load_set_all(&e, load_keys_of('n', sizes[row / WAYS % 3], 5.5));
        cr_expect_eq(engine_metric(&e, M_EVICTIONS), 0, "row %d", row);
        cr_expect_eq(engine_metric(&e, M_RECLAIMED) > 0, way != DELETED, "row %d", row);
        engine_fini(&e);
    }
}

/* A thread keeps the first chunks that it frees; here one of every page. */
Test(alloc_slow, spare_chunks_of_an_idle_thread_do_not_hold_pages_back)
{
    struct load_keys old = load_keys_of('o', 500, 6);
    struct engine e;

    start(&e, 8, true);
    load_set_all(&e, old);
    for (int n = 0; n < old.count; n++) {
        delete_key(&e, old, n * 1747 % old.count);
    }
    struct store_ctx *idle = e.ctx;
    e.ctx = store_ctx_new(e.store, e.row);
    load_set_all(&e, load_keys_of('n', 4000, 6));
    cr_expect_eq(engine_metric(&e, M_EVICTIONS), 0);
    store_ctx_free(idle);
    engine_fini(&e);
}

/* Returns the hits in per cent of three random reads a key. */
static double
use(struct engine *e, struct load_keys k)
{
    struct rng rng;
    int hits = 0;

    rng_init(&rng, 1);
    for (int n = 0; n < 3 * k.count; n++) {
        hits += load_get(e, k, (int)rng_below(&rng, (uint64_t)k.count));
    }
    return 100.0 * hits / (3 * k.count);
}

/* Old items that were read compete for a while, so it is not the same. */
Test(alloc_slow, after_a_change_of_sizes_the_hit_ratio_is_near_that_of_a_new_cache, LONG_ONLY)
{
    static const struct {
        uint32_t before, after;
        bool classic;
    } rows[] = { { 600, 4000, false }, { 4000, 600, false }, { 600, 50000, false },
                 { 600, 4000, true } };

    for (unsigned i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        double hits[2];

        for (int used = 0; used < 2; used++) {
            struct engine e;

            start(&e, 12, rows[i].classic);
            if (used) {
                (void)use(&e, load_keys_of('o', rows[i].before, 14));
            }
            hits[used] = use(&e, load_keys_of('n', rows[i].after, 8));
            engine_fini(&e);
        }
        cr_expect_geq(hits[1], hits[0] - 5, "row %u: %.1f, new %.1f", i, hits[1], hits[0]);
    }
}

/* A first page is granted beyond the limit, but not again after the class has lost it. */
Test(alloc_slow, classic_classes_that_take_turns_stay_within_the_limit, LONG_ONLY)
{
    struct store_stats st;
    struct engine e;

    start(&e, 4, true);
    for (int turn = 0; turn < 8; turn++) {
        load_set_all(&e, load_keys_of((char)('a' + turn), turn % 2 ? 20000 : 60000, 12));
    }
    store_get_stats(e.store, &st);
    cr_expect_leq(st.pages_bytes, 5 << 20);
    engine_fini(&e);
}

static void
mark_seen(void *arg, const struct store_record *r)
{
    char digits[8] = "";

    memcpy(digits, r->key.ptr + 1, 7);
    ((bool *)arg)[atoi(digits)] = true;
}

/* The table of the large cache is larger than the new limit.  A dump is under way. */
Test(alloc_slow, a_lowered_limit_holds_as_many_items_as_a_new_cache, LONG_ONLY)
{
    enum { COUNT = 200000 };
    const struct load_keys keys = { .letter = 'k', .size = 60, .count = COUNT };
    static bool seen[COUNT];
    int64_t held[2];

    for (int lowered = 0; lowered < 2; lowered++) {
        struct engine e;
        uint64_t cursor = 0;
        int missed = 0;

        memset(seen, 0, sizeof seen);
        start(&e, lowered ? 32 : 2, false);
        load_set_all(&e, keys);
        cr_assert_not(store_scan(e.ctx, &cursor, 2000, mark_seen, seen));
        cr_assert(store_set_limit(e.store, 2 << 20));
        for (int second = 0; second < 3; second++) {
            engine_pass(&e, 1);
            engine_settle(&e);
        }
        while (!store_scan(e.ctx, &cursor, 100, mark_seen, seen)) {
        }
        for (int n = 0; n < COUNT; n++) {
            missed += load_read(&e, keys, n) && !seen[n];
        }
        cr_expect_eq(missed, 0, "the scan missed %d items", missed);
        load_set_all(&e, load_keys_of('n', 60, 2));
        engine_settle(&e);
        cr_expect_leq(engine_used(&e), (2 << 20) * 21 / 20);
        held[lowered] = engine_metric(&e, M_CURR_ITEMS);
        engine_fini(&e);
    }
    cr_expect_geq(held[1], held[0] * 95 / 100, "%lld, new %lld", (long long)held[1],
                  (long long)held[0]);
}

/* Scripts watch "reclaimed" and the numbers of "stats items", also of a large class. */
Test(alloc_slow, a_write_over_a_dead_item_counts_as_reclaimed)
{
    struct load_keys keys = load_keys_of('k', 500, 6);
    struct store_class_stats k;
    struct store_hit hit;
    struct engine e;

    start(&e, 8, false);
    load_set_all(&e, keys);
    store_flush(e.ctx, 0);
    load_set(&e, keys, 7);
    cr_assert_eq(engine_look(&e, load_key(keys, 7), &hit), STORE_HIT);
    store_get_class_stats(e.store, hit.class_id, &k);
    cr_expect_eq(k.reclaimed, 1);
    cr_expect_eq(engine_metric(&e, M_RECLAIMED), 1);
    cr_expect_eq((int64_t)k.items, keys.count);
    cr_expect_eq((int64_t)k.bytes, engine_metric(&e, M_CURR_BYTES));
    engine_fini(&e);
}
