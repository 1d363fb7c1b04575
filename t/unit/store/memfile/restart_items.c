#define _GNU_SOURCE /* memfd_create() */
#include "base/rng.h"
#include "effort.h"
#include "engine_file.h"
#include "store/store_admin.h"

static const uint32_t sizes[] = { 0, 1, 7, 8, 100, 4095, 4096, 16000, 20000, 65536, VALUE };
#define SIZES (sizeof sizes / sizeof *sizes)

Test(restart_items, items_of_all_sizes_come_back_with_all_their_fields)
{
    struct engine e;
    struct store_config config = file_config(file_new());
    struct store_hit before[SIZES], after;
    char key[KEY_SIZE];

    cr_expect_not(file_open(&e, &config).warm);
    for (unsigned i = 0; i < SIZES; i++) {
        snprintf(key, sizeof key, "size-%u", sizes[i]);
        cr_assert(put_sized(&e, key, sizes[i], i % 3 == 0 ? 0 : 1000 + i, i % 2 ? i : i << 20));
        engine_pass(&e, 1);
        for (int reads = 0; reads < 3; reads++) { /* the second sets the time of access */
            cr_assert(is_whole(&e, key, &before[i]));
        }
    }
    int64_t bytes = engine_metric(&e, M_CURR_BYTES);
    struct store_adopted got = file_reopen(&e, &config, 0);
    cr_expect(got.warm, "%s", got.why.text);
    cr_expect_eq(got.items, SIZES);
    cr_expect_eq(got.lost, 0);
    cr_expect_eq(engine_metric(&e, M_CURR_ITEMS), SIZES);
    cr_expect_eq(engine_metric(&e, M_CURR_BYTES), bytes);
    for (unsigned i = 0; i < SIZES; i++) {
        snprintf(key, sizeof key, "size-%u", sizes[i]);
        cr_assert(is_whole(&e, key, &after), "%s", key);
        cr_expect_eq(after.value_len, sizes[i]);
        cr_expect_eq(after.client_flags, before[i].client_flags);
        cr_expect_eq(after.expires, before[i].expires);
        cr_expect_eq(after.accessed, before[i].accessed);
        cr_expect_eq(after.cas, before[i].cas);
        cr_expect_eq(after.class_id, before[i].class_id);
        cr_expect(after.fetched);
    }
    file_close(&e, true);
}

Test(restart_items, a_cas_of_the_clients_own_and_marks_come_back)
{
    struct engine e;
    struct store_config config = file_config(file_new());
    struct store_hit hit;
    struct store_txn t;

    (void)file_open(&e, &config);
    cr_assert(engine_set(&e, "own", "x"));
    cr_assert(engine_set(&e, "stale", "y"));
    engine_begin(&e, "own", &t);
    cr_assert(store_new_version(&t, 4711));
    store_unlock(&t);
    engine_begin(&e, "stale", &t);
    store_mark(&t, true, true);
    store_unlock(&t);
    cr_assert(file_reopen(&e, &config, 0).warm);
    cr_assert_eq(engine_look(&e, "own", &hit), STORE_HIT);
    cr_expect_eq(hit.cas, 4711);
    cr_assert_eq(engine_look(&e, "stale", &hit), STORE_HIT);
    cr_expect(hit.stale && hit.win_sent);
    file_close(&e, true);
}

/* -- a life of restarts -------------------------------------------------------------------- */

#define KEYS 4000

/* Random writes, deletions and time, so that chunks, pieces and pages are used again and again. */
static void
churn(struct engine *e, struct rng *rng, uint32_t *size, unsigned steps)
{
    char key[KEY_SIZE];

    for (unsigned i = 0; i < steps; i++) {
        unsigned n = (unsigned)rng_below(rng, KEYS);
        snprintf(key, sizeof key, "key-%u", n);
        if (rng_below(rng, 4) == 0) {
            struct store_txn t;
            engine_begin(e, key, &t);
            store_remove(&t);
            store_unlock(&t);
            size[n] = UINT32_MAX;
        } else {
            uint32_t shift = (uint32_t)rng_below(rng, 17);
            uint32_t bytes = (uint32_t)rng_below(rng, UINT64_C(2) << shift);
            size[n] = put_sized(e, key, bytes, 0, 0) != 0 ? bytes : UINT32_MAX;
        }
        if (i % 64 == 0) {
            engine_pass(e, 0.5);
            (void)store_tick(e->ctx, 1000);
        }
    }
}

/* What is there must be what was stored last; returns how much is. */
static unsigned
check_all(struct engine *e, const uint32_t *size)
{
    static char have[VALUE];
    char key[KEY_SIZE];
    unsigned found = 0;

    for (unsigned n = 0; n < KEYS; n++) {
        struct store_hit hit;
        snprintf(key, sizeof key, "key-%u", n);
        if (read_key(e, key, have, &hit)) {
            cr_assert_eq(hit.value_len, size[n], "%s", key);
            cr_assert_arr_eq(have, value_of(key, size[n]), size[n], "%s", key);
            found++;
        }
    }
    return found;
}

static void
live(struct store_config config, uint64_t seed)
{
    static uint32_t size[KEYS];
    struct engine e;
    struct rng rng;

    rng_init(&rng, seed);
    memset(size, 0xff, sizeof size);
    (void)file_open(&e, &config);
    for (unsigned life = 0; life < 12; life++) {
        churn(&e, &rng, size, 3000);
        if (life % 3 == 1) { /* pages go back to the system, and are wanted again */
            cr_assert(store_set_limit(e.store, LIMIT / 2));
            churn(&e, &rng, size, 1000);
        }
        unsigned had = check_all(&e, size);
        int64_t items = engine_metric(&e, M_CURR_ITEMS), bytes = engine_metric(&e, M_CURR_BYTES);
        struct store_adopted got = file_reopen(&e, &config, 1);
        cr_assert(got.warm, "%s", got.why.text);
        cr_assert_eq(got.lost, 0);
        cr_assert_eq(check_all(&e, size), had, "life %u", life);
        cr_assert_eq(engine_metric(&e, M_CURR_ITEMS), items);
        cr_assert_eq(engine_metric(&e, M_CURR_BYTES), bytes);
    }
    file_close(&e, false);
}

Test(restart_items, survives_many_restarts_with_evictions_and_page_moves, LONG_ONLY)
{
    live(file_config(file_new()), 1);
}

Test(restart_items, survives_many_restarts_with_memcached_classes, LONG_ONLY)
{
    struct store_config config = file_config(file_new());

    config.page_size = 1 << 20;
    config.factor = 1.25;
    config.chunk_min = 48;
    live(config, 2);
}

/* -- damage -------------------------------------------------------------------------------- */

#define FRONT ((off_t)1 << 20) /* more than what lies before the arena's pages */
#define HELD  3000

/* Far from each other, so that no damage makes one key of another. */
static void
held_key(unsigned n, char *ret)
{
    uint64_t h = store_hash(slice_of((const char *)&n, sizeof n));

    snprintf(ret, KEY_SIZE, "%016llx-%u", (unsigned long long)h, n);
}

static uint32_t
held_size(unsigned n)
{
    return n % 400 == 0 ? 30000 + n : n % 40 == 0 ? 4096 + n : n % 150;
}

/* A file that was left whole, with items of all kinds. */
static struct store_config
held_file(void)
{
    struct store_config config = file_config(file_new());
    struct engine e;
    char key[KEY_SIZE];

    (void)file_open(&e, &config);
    for (unsigned n = 0; n < HELD; n++) {
        held_key(n, key);
        cr_assert(put_sized(&e, key, held_size(n), n % 3 ? 0 : 1000, n % 5 ? 0 : n << 10));
    }
    file_close(&e, true);
    return config;
}

static int
file_copy(int from)
{
    off_t size = lseek(from, 0, SEEK_END);
    int to = file_new();
    void *bytes = mmap(NULL, (size_t)size, PROT_READ, MAP_SHARED, from, 0);

    cr_assert_neq(bytes, MAP_FAILED);
    file_write(to, 0, bytes, (size_t)size);
    munmap(bytes, (size_t)size);
    return to;
}

static void
file_damage(int fd, struct rng *rng, unsigned bytes)
{
    off_t size = lseek(fd, 0, SEEK_END);

    for (unsigned i = 0; i < bytes; i++) {
        off_t at = FRONT + (off_t)rng_below(rng, (uint64_t)(size - FRONT));
        char byte = (char)rng_next(rng);
        file_write(fd, at, &byte, 1);
    }
}

/* Whatever is found has its own bytes, but for those that were damaged. */
static void
check_held(struct engine *e, unsigned damaged)
{
    static char have[VALUE_MAX >> 8];
    char key[KEY_SIZE];

    for (unsigned n = 0; n < HELD; n++) {
        struct store_hit hit;
        unsigned differ = 0;
        held_key(n, key);
        if (!read_key(e, key, have, &hit)) {
            continue;
        }
        const char *want = value_of(key, held_size(n));
        for (uint32_t i = 0; i < hit.value_len && i < held_size(n); i++) {
            differ += have[i] != want[i];
        }
        cr_assert_leq(differ, damaged, "%s", key);
    }
}

/* No damage may end the process, then or when the store is used, evicts and moves pages. */
Test(restart_items, a_damaged_file_does_no_harm, LONG_ONLY, .timeout = 300)
{
    static uint32_t size[KEYS];
    const struct store_config whole = held_file();
    uint64_t lost = 0;

    for (uint64_t seed = 0; seed < effort(15, 300); seed++) {
        struct store_config config = whole;
        struct engine e;
        struct rng rng;
        rng_init(&rng, seed);
        unsigned damaged = 1u << rng_below(&rng, 17);
        config.file = file_copy(whole.file);
        file_damage(config.file, &rng, damaged);
        struct store_adopted got = file_open(&e, &config);
        cr_assert(got.warm, "%s", got.why.text);
        cr_assert_leq(got.items, HELD);
        lost += got.lost;
        check_held(&e, damaged);
        churn(&e, &rng, size, 200);
        got = file_reopen(&e, &config, 1);
        cr_assert(got.warm && got.lost == 0, "seed %llu: what was taken in is sound",
                  (unsigned long long)seed);
        file_close(&e, false);
        close(config.file);
    }
    cr_expect_gt(lost, 1000, "the damage was some: %llu", (unsigned long long)lost);
}

/* Where an item's chunk begins in the file, by its key; a chunk of a short value without fields. */
static off_t
file_find(int fd, const char *key, char **map, size_t *ret_size)
{
    *ret_size = (size_t)lseek(fd, 0, SEEK_END);
    *map = mmap(NULL, *ret_size, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
    cr_assert_neq(*map, MAP_FAILED);
    char *at = memmem(*map + FRONT / 4, *ret_size - FRONT / 4, key, strlen(key));
    cr_assert_not_null(at);
    return at - *map - 16;
}

/* The chunk of an old item that damage made look linked: the newer one counts, wherever it lies. */
Test(restart_items, of_two_items_with_one_key_the_newer_stays)
{
    for (int newer_first = 0; newer_first < 2; newer_first++) {
        struct store_config config = file_config(file_new());
        struct engine e;
        struct store_hit hit;
        char *map;
        size_t size;
        (void)file_open(&e, &config);
        cr_assert(engine_set(&e, newer_first ? "key-B" : "key-A", newer_first ? "new" : "old"));
        cr_assert(engine_set(&e, newer_first ? "key-A" : "key-B", newer_first ? "old" : "new"));
        /* The version decides, so the item that must be newer is rewritten in place. */
        struct store_txn t;
        engine_begin(&e, "key-B", &t);
        cr_assert(store_rewrite(&t, SLICE("new"), 0));
        store_unlock(&t);
        file_close(&e, true);
        off_t at = file_find(config.file, "key-A", &map, &size);
        map[at + 16 + 4] = 'B';
        munmap(map, size);
        struct store_adopted got = file_open(&e, &config);
        cr_expect_eq(got.items, 1);
        cr_expect_eq(got.lost, 1);
        cr_expect(engine_holds(&e, "key-B", "new"), "%d", newer_first);
        engine_begin(&e, "key-B", &t);
        store_remove(&t);
        store_unlock(&t);
        cr_expect_eq(engine_look(&e, "key-B", &hit), STORE_MISS, "and there is no other");
        cr_expect_eq(engine_metric(&e, M_CURR_ITEMS), 0);
        file_close(&e, true);
    }
}
