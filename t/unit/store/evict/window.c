/*
 * window.c - the promise of evict_rank.h: what was just written stays, and for how many seconds.
 */
#include "base/rng.h"
#include "effort.h"
#include "engine_load.h"
#include "store/evict/slab_mover.h"
#include "store/store_replication.h"
#include "store/store_sizing.h"

#include <math.h>

#define LIMIT   (8 << 20)
#define STEPS   64 /* in a turnover */
#define PROMISE 24 /* steps */

static struct engine e;
static struct rng rng;

static void
setup(void)
{
    const struct store_config config = engine_config(LIMIT);

    engine_init(&e, &config);
    rng_init(&rng, 1);
}

static void
teardown(void)
{
    engine_fini(&e);
}

TestSuite(window, .init = setup, .fini = teardown);

/* Returns the seconds since the key's last access, or -1 if it is absent. It is no access. */
static int
idle_of(const char *text)
{
    struct slice key = engine_text(text);
    struct store_hit hit;

    return store_get(e.ctx, key, store_hash(key), STORE_PEEK | STORE_NO_VALUE, &hit) == STORE_HIT
               ? (int)(store_seconds(e.ctx) - hit.accessed)
               : -1;
}

/* The everyday load of a site. */
struct site {
    const char *name;
    uint32_t size_min, size_max;
    bool reads; /* by Zipf, and a miss is stored; otherwise each key is only written */
    int64_t ttl;
};

/* Stores at least so many bytes. Returns how many. */
static int
site_run(const struct site *s, int bytes)
{
    static int next;
    int written = 0;

    while (written < bytes) {
        int n = s->reads ? (int)pow(50000, (double)rng_below(&rng, 1000000) / 1e6) : next++;
        uint32_t size = s->size_min + (uint32_t)n * 7919 % (s->size_max - s->size_min);
        struct load_keys pages = { 'p', size, 0, n % 2 ? s->ttl : 0 };

        written += load_get(&e, pages, n) ? 0 : (int)size;
    }
    return written;
}

/* In each step it stores one item of the kind, and reads it at once. Returns how many are lost. */
static int
probes_lost(const struct site *s, uint32_t size, int reads)
{
    struct load_keys probes = { 'q', size, 0, 0 };
    int lost = 0, owed = 0;

    for (int step = 0; step < (int)effort(2, 4) * STEPS; step++) {
        load_set(&e, probes, step);
        for (int i = 0; i < reads; i++) {
            cr_assert(load_read(&e, probes, step));
        }
        owed += LIMIT / STEPS - (int)size;
        owed -= site_run(s, owed);
        lost += step >= PROMISE - 1 && idle_of(load_key(probes, step - (PROMISE - 1))) < 0;
    }
    cr_assert_gt(engine_metric(&e, M_EVICTIONS), 0);
    return lost;
}

static const struct site sites[] = {
    { "Zipf", 1000, 6000, true, 0 },
    { "Zipf with expiring keys", 1000, 6000, true, 1 },
    { "only writes of small values", 200, 600, false, 0 },
    { "Zipf of large values", 20000, 90000, true, 0 },
};

Test(window, large_unread_items_stay_beside_small_hot_ones)
{
    cr_expect_eq(probes_lost(&sites[0], 40000, 0), 0);
}

Test(window, items_of_any_size_and_any_reads_stay_beside_any_load, LONG_ONLY)
{
    static const uint32_t sizes[] = { 10, 1000, 20000, 100000 };

    for (int row = 0; row < 4 * 4 * 3; row++) {
        const struct site *s = &sites[row % 4];

        teardown();
        setup();
        int lost = probes_lost(s, sizes[row / 4 % 4], row / 16);
        cr_expect_leq(lost, 2, "%s: %d of %u bytes with %d reads", s->name, lost,
                      sizes[row / 4 % 4], row / 16);
    }
}

enum source { FROM_OWN_FILES, FROM_MEMBERS_FILES, FROM_RESYNC };

/* Loads keys that were written 10 microseconds apart, from that time. In a resync, all are marked
 * as new, as by a primary that has just kept them as copies. */
static void
keys_recover(struct load_keys k, usec_t time, enum source from)
{
    static const uint8_t standing[] = { STORE_WRITTEN, STORE_MOVED, STORE_KEPT };
    static char data[20000];

    for (int n = 0; n < k.count; n++) {
        struct store_record r = { .key = engine_text(load_key(k, n)),
                                  .value = slice_of(data, k.size),
                                  .version = store_version_at(e.store, time + n * 10),
                                  .frequency = k.letter == 'o' ? 3 : 0,
                                  .standing = standing[from],
                                  .is_bulk = from != FROM_OWN_FILES,
                                  .is_new = from == FROM_RESYNC };

        if (from != FROM_RESYNC) {
            store_resume(e.ctx, r.version);
        }
        cr_assert_eq(store_merge(e.ctx, &r), STORE_MERGED);
    }
}

/* The newest items come first, and the old ones were read often. */
Test(window, new_items_from_before_and_after_a_restart_stay)
{
    static const struct {
        const char *why;
        enum source old, before;
        uint32_t old_size;
        double old_megabytes, stopped_seconds;
    } rows[] = {
        { "a single node", FROM_OWN_FILES, FROM_OWN_FILES, 1000, 6, 10 },
        { "a member", FROM_MEMBERS_FILES, FROM_MEMBERS_FILES, 1000, 6, 10 },
        { "a stop that dwarfs the writes", FROM_OWN_FILES, FROM_OWN_FILES, 1000, 6, 3600 },
        { "a member that has missed the new items", FROM_MEMBERS_FILES, FROM_RESYNC, 1000, 6, 10 },
        { "a member without files", FROM_RESYNC, FROM_RESYNC, 1000, 6, 10 },
        { "short items take no age from a record", FROM_RESYNC, FROM_RESYNC, 40, 3.6, 10 },
    };
    struct load_keys before = load_keys_of('b', 20000, 0.8);
    struct load_keys after = load_keys_of('a', 20000, 2);

    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct load_keys old = load_keys_of('o', rows[i].old_size, rows[i].old_megabytes);

        teardown();
        setup();
        usec_t began = e.now;

        engine_pass(&e, 2 + rows[i].stopped_seconds);
        for (int is_resync = 0; is_resync < 2; is_resync++) {
            if ((rows[i].before == FROM_RESYNC) == is_resync) {
                keys_recover(before, began + old.count * 10, rows[i].before);
            }
            if ((rows[i].old == FROM_RESYNC) == is_resync) {
                keys_recover(old, began, rows[i].old);
            }
            if (!is_resync) {
                store_date_loaded(e.ctx);
            } else if (rows[i].before != FROM_OWN_FILES) {
                store_date_resynced(e.ctx);
            }
        }
        load_set_all(&e, after);
        cr_assert_gt(engine_metric(&e, M_EVICTIONS), 0, "%s", rows[i].why);
        cr_expect_eq(load_all(&e, before, load_read), 100, "%s", rows[i].why);
        cr_expect_eq(load_all(&e, after, load_read), 100, "%s", rows[i].why);
    }
}

/* The thread's stock keeps some chunks of each page, so none of them counts as spare. */
Test(window, empty_pages_of_small_sizes_go_before_new_items)
{
    const struct store_config config = engine_config(2 << 20);
    struct load_keys new = load_keys_of('n', 3000, 0.7);
    struct store_txn t;

    teardown();
    engine_init(&e, &config);
    for (uint32_t size = 8; size < 900; size += 8) {
        struct load_keys gone = { 'g', size, 1, 0 };

        load_set(&e, gone, 0);
        engine_begin(&e, load_key(gone, 0), &t);
        store_remove(&t);
        store_unlock(&t);
    }
    load_set_all(&e, new);
    cr_expect_eq(load_all(&e, new, load_read), 100);
}

Test(window, move_of_a_spare_page_evicts_nothing_if_others_take_the_free_chunks)
{
    struct load_keys keys = { 'k', 2000, 200, 0 };
    struct store_txn t;
    struct move m;

    load_set_all(&e, keys);
    for (int n = 0; n < keys.count; n += 2) {
        engine_begin(&e, load_key(keys, n), &t);
        store_remove(&t);
        store_unlock(&t);
    }
    struct slab_class *k = &e.store->slab.classes[__builtin_ctzll(e.store->slab.with_spare)];

    cr_assert(slab_mover_begin(e.ctx, &m, k, 0, MOVE_SPARE));
    load_set_all(&e, (struct load_keys){ 'n', keys.size, (int)k->free_chunks, 0 });
    (void)slab_mover_walk(e.ctx, &m, UINT32_MAX);
    cr_expect_eq(slab_mover_look(e.ctx, &m, 1), SLAB_MOVER_GAVE_UP);
    cr_expect_eq(engine_metric(&e, M_EVICTIONS), 0);
}

/* Another mover is copying a piece into that chunk, and has yet to write its owner. */
Test(window, move_leaves_a_piece_alone_that_names_an_item_of_another_chain)
{
    struct load_keys keys = { 'k', 2000, 200, 0 };
    struct slab *s = &e.store->slab;
    struct store_txn t;
    struct move m;

    load_set_all(&e, keys);
    for (int n = 0; n < keys.count; n += 2) {
        engine_begin(&e, load_key(keys, n), &t);
        store_remove(&t);
        store_unlock(&t);
    }
    struct slab_class *k = &s->classes[__builtin_ctzll(s->with_spare)];

    engine_set(&e, "other", "value");
    cr_assert(slab_mover_begin(e.ctx, &m, k, 0, MOVE_SPARE));
    struct item *chunk = (void *)slab_page_start(s, m.page);

    while (item_kind(chunk) != ITEM_FREE) {
        chunk = (void *)((char *)chunk + k->chunk);
    }
    engine_begin(&e, "other", &t);
    item_store_word(chunk, 16, slab_handle(s, t.raw));
    store_unlock(&t);
    piece_set_bytes(chunk, 8);
    (void)slab_mover_walk(e.ctx, &m, UINT32_MAX);
    item_store_meta(chunk, 0);
    (void)slab_mover_look(e.ctx, &m, 1);
    cr_expect_eq(engine_metric(&e, M_MOVE_CHUNK_RESCUES), 0);
    cr_expect(engine_holds(&e, "other", "value"));
}

Test(window, limit_on_items_evicts_the_old_ones_of_any_size)
{
    struct load_keys large = { 'l', 5000, 700, 0 };

    store_tune(e.store, &(struct store_tuning){ .moves = true, .items_max = 2000 });
    load_set_all(&e, (struct load_keys){ 's', 100, 3000, 0 });
    load_set_all(&e, large);
    cr_expect_eq(load_all(&e, large, load_read), 100);
    cr_expect_leq(engine_metric(&e, M_CURR_ITEMS), 2000 + 16);
}

/* 10 bytes make a SHORT item, which has another kind of stamp. */
Test(window, first_get_does_not_renew_the_age_and_every_other_access_does)
{
    for (uint32_t size = 10; size <= 100; size += 90) {
        struct load_keys keys = { 'k', size, 3, 0 };
        struct store_txn t;

        load_set_all(&e, keys);
        engine_pass(&e, 5);
        cr_assert(load_read(&e, keys, 0));
        cr_expect_eq(idle_of(load_key(keys, 0)), 5, "first get, %u bytes", size);
        cr_assert(load_read(&e, keys, 0));
        cr_expect_eq(idle_of(load_key(keys, 0)), 0, "second get, %u bytes", size);
        for (int n = 1; n <= 2; n++) {
            engine_begin(&e, load_key(keys, n), &t);
            (n == 1 ? store_bump : store_use)(&t);
            store_unlock(&t);
            cr_expect_eq(idle_of(load_key(keys, n)), 0, "%s", n == 1 ? "touch" : "refused add");
        }
    }
}

Test(window, plain_lru_renews_at_the_first_get)
{
    struct load_keys keys = { 'k', 100, 1, 0 };

    store_tune(e.store, &(struct store_tuning){ .flat = true });
    load_set_all(&e, keys);
    engine_pass(&e, 5);
    cr_assert(load_read(&e, keys, 0));
    cr_expect_eq(idle_of(load_key(keys, 0)), 0);
}

static double
safe_seconds(void)
{
    usec_t time;

    cr_assert(store_safe_time(e.store, e.now, &time));
    return (double)time / USEC_PER_SEC;
}

/* Writes so many MB of new items, at that many a second. */
static void
write_at(char letter, double megabytes, double rate)
{
    struct load_keys keys = load_keys_of(letter, 8000, megabytes);

    for (int n = 0; n < keys.count; n++) {
        load_set(&e, keys, n);
        engine_pass(&e, 0.008 * (1 / rate - 0.1));
    }
}

Test(window, safe_time_follows_the_rate_of_writes_and_the_setting)
{
    const double window = 0.4 * LIMIT / LOAD_MB;

    write_at('a', 12, 0.01);
    cr_expect_float_eq(safe_seconds(), window / 0.01, 20, "%.1f s", safe_seconds());
    write_at('b', 1.2, 1);
    cr_expect_float_eq(safe_seconds(), window, 0.2, "a flood: %.1f s", safe_seconds());
    store_tune(e.store, &(struct store_tuning){ .window_percent = 10 });
    cr_expect_float_eq(safe_seconds(), window / 4, 0.1, "hot_lru_pct: %.1f s", safe_seconds());
    engine_pass(&e, 1000);
    cr_expect_gt(safe_seconds(), 500, "without writes it grows");
    write_at('c', 0.25, 1);
    cr_expect_lt(safe_seconds(), 1.5 * window / 4, "writes begin again: %.1f s", safe_seconds());
}

/* Items in use take four fifths of the memory, so new ones have less than the window. */
Test(window, safe_time_is_true_when_the_window_does_not_fit)
{
    struct load_keys hot = load_keys_of('h', 8000, 6.5), new = load_keys_of('n', 8000, 8);
    int oldest = 0;

    load_set_all(&e, hot);
    for (int n = 0; n < new.count; n++) {
        load_set(&e, new, n);
        for (int i = 0; i < 40; i++) {
            (void)load_get(&e, hot, (n * 40 + i) % hot.count);
        }
    }
    while (idle_of(load_key(new, new.count - 1 - oldest)) >= 0) {
        oldest++;
    }
    double stayed = oldest * 8000 / (10.0 * LOAD_MB);
    cr_expect_lt(stayed, 0.2, "the load does not test it");
    cr_expect_float_eq(safe_seconds(), stayed, stayed / 4, "%.3f s, not %.3f", safe_seconds(),
                       stayed);
}

Test(window, store_that_never_evicts_has_no_safe_time)
{
    struct store_config config = engine_config(LIMIT);

    teardown();
    config.evict = false;
    engine_init(&e, &config);
    cr_expect_not(store_safe_time(e.store, e.now, &(usec_t){ 0 }));
}

/* Only a write may evict such an item, and no further one may come. */
Test(window, pages_of_young_items_are_not_emptied_ahead_of_the_writers)
{
    static char data[5000];
    const struct load_keys small = load_keys_of('s', 300, 9);
    const struct load_keys large = load_keys_of('l', sizeof data, 2);
    int64_t ahead = 0;

    load_set_all(&e, small);
    for (int i = 0; i < 2; i++) {
        engine_pass(&e, 1);
        (void)load_all(&e, small, load_read);
    }
    for (int n = 0; n < large.count; n++) {
        cr_assert(engine_put(&e, load_key(large, n), slice_of(data, large.size), 0, 0));
        int64_t before = engine_metric(&e, M_EVICTIONS);

        (void)store_tick(e.ctx, 1000);
        ahead += engine_metric(&e, M_EVICTIONS) - before;
    }
    cr_expect_eq(ahead, 0, "%lld evictions", (long long)ahead);
}
