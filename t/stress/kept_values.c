/*
 * kept_values.c - threads write, read and resize one small ring of kept values.
 *
 * A value follows from its tag, so a reader notices any byte of another one. Writers pause within a
 * value, and the ring passes them.
 */
#include "store/replica/kept_values.h"
#include "base/clock.h"
#include "base/rng.h"
#include "effort.h"
#include "store/store.h"
#include "store/store_admin.h"

#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>

#define THREADS 4
#define KEYS    24
#define LEN_MAX 60000u
#define LIMIT   (2u << 20)

static struct store *store;
static struct metrics rows[THREADS + 1];
static _Atomic bool stop;
static _Atomic uint64_t hits, wrong;

static uint32_t
value_make(uint64_t tag, char *out)
{
    uint32_t len = 256 + (uint32_t)(tag % (LEN_MAX - 256));

    memset(out, (int)(tag >> 56), len);
    memcpy(out + len - sizeof tag, &tag, sizeof tag);
    return len;
}

static void
arrive(struct store_ctx *c, struct rng *rng, uint64_t hash, char *room)
{
    uint64_t both[2] = { hash, rng_below(rng, 2) };
    struct kept_value v = { .hash = hash, .tag = store_hash(slice_of(both, sizeof both)) };

    v.len = value_make(v.tag, room);
    for (bool more = kept_values_offer(c, &v); more;) {
        size_t n = 1 + rng_below(rng, v.len - v.written);

        more = kept_values_write(c, &v, slice_of(room + v.written, n));
        if (rng_below(rng, 256) == 0) {
            sched_yield();
        }
    }
}

static void *
worker_main(void *arg)
{
    struct store_ctx *c = store_ctx_new(store, arg);
    char got[LEN_MAX], expected[LEN_MAX];
    struct rng rng;

    rng_init(&rng, (uint64_t)((struct metrics *)arg - rows));
    while (!atomic_load(&stop)) {
        uint64_t hash = 1 + rng_below(&rng, KEYS);
        struct kept_value v;

        if (rng_below(&rng, 4) == 0 || !kept_values_find(c, hash, &v)) {
            arrive(c, &rng, hash, got);
        } else if (v.len > LEN_MAX) {
            atomic_fetch_add(&wrong, 1);
        } else if (kept_values_read(c, &v, got)) {
            bool is_right =
                v.len == value_make(v.tag, expected) && memcmp(got, expected, v.len) == 0;

            atomic_fetch_add_explicit(is_right ? &hits : &wrong, 1, memory_order_relaxed);
        }
    }
    store_ctx_free(c);
    return NULL;
}

int
main(void)
{
    struct store_config config = {
        .memory_limit = LIMIT, .item_size_max = 1 << 20, .evict = true, .start = clock_wall()
    };
    struct err_detail d;
    pthread_t threads[THREADS];

    store = store_new(&config, &d);
    struct store_ctx *c = store ? store_ctx_new(store, &rows[THREADS]) : NULL;
    for (unsigned i = 0; i < THREADS; i++) {
        if (!c || pthread_create(&threads[i], NULL, worker_main, &rows[i]) != 0) {
            abort();
        }
    }
    for (unsigned round = 0; round < effort(25, 100); round++) {
        uint64_t before = atomic_load(&hits);

        while (atomic_load(&hits) < before + 1000 && atomic_load(&wrong) == 0) {
            sched_yield();
        }
        (void)store_set_limit(store, LIMIT >> round % 2);
        kept_values_tick(c);
    }
    atomic_store(&stop, true);
    for (unsigned i = 0; i < THREADS; i++) {
        pthread_join(threads[i], NULL);
    }
    store_ctx_free(c);
    store_free(store);
    printf("kept_values: %llu copies were right, %llu wrong\n", (unsigned long long)hits,
           (unsigned long long)wrong);
    return wrong != 0;
}
