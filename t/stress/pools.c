/*
 * pools.c - changes the prefixes of pools while threads write and evict.
 *
 * The counts must equal those of a recount at rest, and the reserved pool must lose nothing.
 */
#include "base/rng.h"
#include "effort.h"
#include "settings/pools_file.h"
#include "store/evict/pool_count.h"

#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>

#define WRITERS 3u
#define IDS     3u
#define KEPT    15000u /* keys, which take half of the memory */

static struct store *store;
static struct metrics rows[WRITERS + 1];
static _Atomic bool stop;
static _Atomic uint64_t writes;

static void
need(bool is_true, const char *what)
{
    if (!is_true) {
        fprintf(stderr, "stress/pools: %s\n", what);
        abort();
    }
}

static void
key_set(struct store_ctx *c, char letter, uint64_t number, uint32_t len)
{
    char key[24];
    int key_len = snprintf(key, sizeof key, "%c%u", letter, (unsigned)number);
    const struct store_spec spec = { .key = slice_of(key, (size_t)key_len), .value_len = len };
    struct item *it = store_alloc(c, &spec);
    struct store_txn t;

    need(it != NULL, "a set has failed");
    store_lock(c, spec.key, store_hash(spec.key), &t);
    (void)store_publish(&t, &it);
    store_unlock(&t);
}

static void *
writer_run(void *row)
{
    static const uint32_t sizes[] = { 20, 250, 250, 250, 900, 9000 };
    struct store_ctx *c = store_ctx_new(store, row);
    struct rng rng;

    rng_init(&rng, atomic_fetch_add(&writes, 1));
    while (!atomic_load(&stop)) {
        key_set(c, "ab"[rng_below(&rng, 2)], rng_below(&rng, 10000), sizes[rng_below(&rng, 6)]);
        atomic_fetch_add_explicit(&writes, 1, memory_order_relaxed);
    }
    store_ctx_free(c);
    return NULL;
}

static void
table_set(struct store_ctx *c, const struct pools *table)
{
    store_set_pools(store, table);
    while (store_pool_stats(store, POOLS_DEFAULT).is_estimate) {
        (void)store_tick(c, 100);
    }
}

static void
round_run(struct store_ctx *c, struct pools *const table[2])
{
    struct store_pool_stats was[IDS];
    pthread_t thread[WRITERS];

    atomic_store(&stop, false);
    for (unsigned i = 0; i < WRITERS; i++) {
        need(pthread_create(&thread[i], NULL, writer_run, &rows[i]) == 0, "no thread");
    }
    for (uint64_t until = atomic_load(&writes) + 10000; atomic_load(&writes) < until;) {
        store_set_pools(store, table[1]);
        table_set(c, table[0]);
    }
    atomic_store(&stop, true);
    for (unsigned i = 0; i < WRITERS; i++) {
        pthread_join(thread[i], NULL);
    }
    for (unsigned id = 0; id < IDS; id++) {
        was[id] = store_pool_stats(store, id);
    }
    need(was[pools_id_of(table[0], SLICE("s"))].items == KEPT, "a reserved item is lost");
    store_set_pools(store, NULL);
    store_set_pools(store, table[0]);
    (void)pool_count_step(store, UINT32_MAX); /* a tick could evict */
    for (unsigned id = 0; id < IDS; id++) {
        struct store_pool_stats is = store_pool_stats(store, id);

        need(is.items == was[id].items && is.memory_bytes == was[id].memory_bytes, "wrong counts");
    }
}

int
main(void)
{
    const struct store_config config = { .memory_limit = 8 << 20,
                                         .item_size_max = 1 << 20,
                                         .evict = true,
                                         .tuning = { .moves = true },
                                         .start = INT64_C(1750000000) * USEC_PER_SEC };
    struct pools_file file = { .text = SLICE("s prefix=s reserve=55%\nx prefix=a max=10%\n") };
    struct pools *table[2] = { pools_file_parse(&file) };

    file.text = SLICE("s prefix=s reserve=55%\nx prefix=b1 prefix=a2\n");
    file.previous = table[0];
    table[1] = pools_file_parse(&file);
    store = store_new(&config, NULL);
    struct store_ctx *c = store_ctx_new(store, &rows[WRITERS]);

    table_set(c, table[0]);
    for (unsigned i = 0; i < KEPT; i++) {
        key_set(c, 's', i, 250);
    }
    for (unsigned round = 0; round < effort(5, 60); round++) {
        round_run(c, table);
    }
    store_ctx_free(c);
    store_free(store);
    pools_free(table[0]);
    pools_free(table[1]);
    return 0;
}
