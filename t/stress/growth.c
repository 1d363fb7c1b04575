/*
 * growth.c - a table that is resized under readers: what is in it is found, at every moment.
 *
 * Nothing is evicted here and nothing expires, so a key that was published and never removed may
 * not be missed, neither by a get nor by a scan, whatever is split meanwhile.  Other keys come and
 * go between them, so that chains get shorter and their buckets are used by other chains.  Every
 * round begins with a new table, of which the size doubles several times.  In every other round a
 * thread shrinks and enlarges it again and again.  In the second half of each round, the writers
 * compress some values.
 */
#include "base/clock.h"
#include "base/rng.h"
#include "compress_now.h"
#include "effort.h"

#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define WRITERS   2u
#define READERS   2u
#define KEYS      60000u /* of each writer, to stay */
#define PASSING   64u    /* keys of each writer that are there for a while */
#define SHRINKS   6u
#define DOUBLINGS 3u
#define REPEATS   32u /* of the number, in a value that compresses */

static struct store *store;
static struct metrics rows[WRITERS + READERS + 1];
static _Atomic uint32_t made[WRITERS]; /* keys of each writer that are there to stay */
static _Atomic bool stop, resizing;
static unsigned dictionary; /* 0 without libzstd */

/* Of the one that is to be found. */
struct want {
    uint32_t writer, number;
    bool stays;
};

static _Noreturn void
die(const char *what, struct want w)
{
    fprintf(stderr, "stress/growth: %s: %s key %u of writer %u\n", what,
            w.stays ? "staying" : "passing", w.number, w.writer);
    exit(1);
}

static struct slice
key_of(struct want w, char *room)
{
    int n = snprintf(room, 64, "%s:%u:%u", w.stays ? "s" : "p", w.writer, w.number);

    return slice_of(room, (size_t)n);
}

/* The value is the key's number, once or many times. */
static struct slice
value_of(struct want w, uint32_t room[REPEATS])
{
    size_t count = w.number % 16 == 0 ? REPEATS : 1;

    for (size_t i = 0; i < count; i++) {
        room[i] = w.number;
    }
    return slice_of((const char *)room, count * sizeof *room);
}

static void
key_add(struct store_ctx *c, struct want w)
{
    char room[64];
    uint32_t numbers[REPEATS];
    struct slice k = key_of(w, room), value = value_of(w, numbers);
    struct store_spec spec = { .key = k, .value_len = (uint32_t)value.len };
    struct item *it = store_alloc(c, &spec);
    struct store_txn t;

    if (it == NULL) {
        die("no memory", w);
    }
    item_write(c, it, 0, value.ptr, value.len);
    store_lock(c, k, store_hash(k), &t);
    if (t.old != NULL) {
        die("there already", w);
    }
    if (store_publish(&t, &it) == 0) {
        die("no room", w);
    }
    store_unlock(&t);
    if (w.number >= KEYS / 2 && value.len > sizeof w.number) {
        (void)compress_now_key(c, dictionary, k);
    }
}

static void
key_remove(struct store_ctx *c, struct want w)
{
    char room[64];
    struct slice k = key_of(w, room);
    struct store_txn t;

    store_lock(c, k, store_hash(k), &t);
    if (t.old == NULL) {
        die("nothing to remove", w);
    }
    store_remove(&t);
    store_unlock(&t);
}

static void *
writer(void *arg)
{
    uint32_t me = (uint32_t)(uintptr_t)arg;
    struct store_ctx *c = store_ctx_new(store, &rows[me]);

    for (uint32_t n = 0; n < KEYS; n++) {
        key_add(c, (struct want){ me, n, true });
        atomic_store_explicit(&made[me], n + 1, memory_order_release);
        key_add(c, (struct want){ me, n, false });
        if (n >= PASSING) {
            key_remove(c, (struct want){ me, n - PASSING, false });
        }
    }
    store_ctx_free(c);
    return NULL;
}

static void *
reader(void *arg)
{
    unsigned me = (unsigned)(uintptr_t)arg;
    struct store_ctx *c = store_ctx_new(store, &rows[me]);
    struct rng r;
    char room[64];
    uint32_t numbers[REPEATS];

    rng_init(&r, me);
    while (!atomic_load_explicit(&stop, memory_order_relaxed)) {
        struct want w = { (uint32_t)rng_below(&r, WRITERS), 0, true };
        uint32_t n = atomic_load_explicit(&made[w.writer], memory_order_acquire);
        struct store_hit hit;

        if (n == 0) {
            continue;
        }
        /* Every other one of the newest. */
        w.number = n - 1 - (uint32_t)rng_below(&r, rng_below(&r, 2) == 0 && n > 100 ? 100 : n);
        struct slice k = key_of(w, room);
        if (store_get(c, k, store_hash(k), 0, &hit) != STORE_HIT) {
            die("missed", w);
        }
        if (!slice_eq(hit.value, value_of(w, numbers))) {
            die("of another", w);
        }
    }
    store_ctx_free(c);
    return NULL;
}

static bool scanned[WRITERS][KEYS];

static void
scan_note(void *arg, const struct store_record *r)
{
    char text[64];
    unsigned w, n;

    (void)arg;
    memcpy(text, r->key.ptr, r->key.len);
    text[r->key.len] = '\0';
    if (sscanf(text, "s:%u:%u", &w, &n) == 2) {
        scanned[w][n] = true;
    }
}

/* What was there at the beginning of a scan is in it. */
static void
scan(struct store_ctx *c)
{
    uint32_t before[WRITERS];
    uint64_t cursor = 0;

    memset(scanned, 0, sizeof scanned);
    for (uint32_t w = 0; w < WRITERS; w++) {
        before[w] = atomic_load_explicit(&made[w], memory_order_acquire);
    }
    while (!store_scan(c, &cursor, 64, scan_note, NULL)) {
    }
    for (uint32_t w = 0; w < WRITERS; w++) {
        for (uint32_t n = 0; n < before[w]; n++) {
            if (!scanned[w][n]) {
                die("not in a scan", (struct want){ w, n, true });
            }
        }
    }
}

static bool
all_made(void)
{
    for (uint32_t w = 0; w < WRITERS; w++) {
        if (atomic_load_explicit(&made[w], memory_order_acquire) < KEYS) {
            return false;
        }
    }
    return true;
}

static void *
resizer(void *arg)
{
    struct hashtable *t = &store->table;

    (void)arg;
    for (unsigned i = 1; i <= SHRINKS; i++) {
        while (atomic_load(&made[0]) < KEYS * i / (SHRINKS + 1)) {
            sched_yield();
        }
        for (uint64_t n = atomic_load(&t->count) * 2; n > 0; n--) {
            (void)hashtable_split(t, store_hash_of_handle, store);
        }
        hashtable_shrink_begin(t, HASHTABLE_START);
        while (hashtable_shrink(t, 16)) {
        }
    }
    resizing = false;
    return NULL;
}

/* Fills a new store; returns how many scans went through it meanwhile. */
static unsigned
fill(const struct store_config *config, bool shrinks)
{
    struct store_stats before, after;
    pthread_t threads[WRITERS + READERS + 1];
    struct err_detail d;
    unsigned scans = 0;

    memset(made, 0, sizeof made);
    memset(rows, 0, sizeof rows);
    stop = false;
    resizing = shrinks;
    store = store_new(config, &d);
    if (store == NULL) {
        fprintf(stderr, "stress/growth: %s\n", d.text);
        exit(1);
    }
    struct store_ctx *c = store_ctx_new(store, &rows[WRITERS + READERS]);
    dictionary = compress_now_dictionary(c, 0);
    store_get_stats(store, &before);
    for (unsigned i = 0; i < WRITERS + READERS + shrinks; i++) {
        if (pthread_create(&threads[i], NULL,
                           i < WRITERS ? writer : i < WRITERS + READERS ? reader : resizer,
                           (void *)(uintptr_t)i) != 0) {
            fprintf(stderr, "stress/growth: no thread\n");
            exit(1);
        }
    }
    for (bool last = false; !last; scans++) {
        last = all_made() && !resizing;
        scan(c);
    }
    stop = true;
    for (unsigned i = 0; i < WRITERS + READERS + shrinks; i++) {
        pthread_join(threads[i], NULL);
    }
    store_get_stats(store, &after);
    if (after.table_buckets < before.table_buckets << DOUBLINGS) {
        fprintf(stderr, "stress/growth: only %llu buckets\n",
                (unsigned long long)after.table_buckets);
        exit(1);
    }
    assert(rows[0].value[M_COMPRESSED_ITEMS] > 0 || !zstd_block_is_available());
    store_ctx_free(c);
    store_free(store);
    return scans;
}

int
main(void)
{
    const struct store_config config = { .memory_limit = 64 << 20,
                                         .item_size_max = 1 << 20,
                                         .assert_intact = true,
                                         .start = clock_now() };
    unsigned fills = 0, scans = 0;

    do {
        scans += fill(&config, fills % 2 == 0);
        fills++;
    } while (fills < effort(1, 4));
    printf("stress/growth: %u tables, %u scans\n", fills, scans);
    return 0;
}
