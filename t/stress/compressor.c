/*
 * compressor.c - stresses compression with threads: a reader never gets a wrong or outdated value.
 *
 * A writer replaces, touches and removes a few keys, and adds others that keep the memory full.
 * The main thread does the background work, with two helpers.  It also compresses and expands those
 * few keys at once, and gives them a new dictionary again and again.
 */
#include "base/clock.h"
#include "compress_now.h"
#include "effort.h"

#include <pthread.h>
#include <stdlib.h>

#define READERS 2u
#define THREADS (READERS + 2)
#define HELPERS 2u
#define WATCHED 64u  /* keys */
#define LARGE_KEYS 16u
#define LARGE_MAX 200000u /* bytes */
#define ENOUGH  200 /* of each event, before the test may end */

static struct store *store;
static struct metrics rows[THREADS + HELPERS];
static _Atomic uint32_t published[WATCHED]; /* number of the latest value */
static _Atomic bool stop;

static _Noreturn void
die(const char *what, uint32_t key)
{
    fprintf(stderr, "stress/compressor: %s: key %u\n", what, key);
    abort();
}

static struct slice
key_of(uint32_t n, char room[32])
{
    return slice_of(room, (size_t)snprintf(room, 32, "key:%u", n));
}

/* A few of the watched keys have large values. */
static struct slice
value_for(uint32_t number, bool is_large)
{
    static _Thread_local char room[LARGE_MAX];

    return is_large ? text_document(TEXT_JSON, number, room, LARGE_MAX >> number / 64 % 6)
                    : text_value(TEXT_JSON, number, room);
}

static bool
value_is_right(uint32_t number, struct slice value, struct item *pinned)
{
    static _Thread_local char room[LARGE_MAX];

    if (pinned != NULL) {
        store_read_value(store, pinned, room);
        value = slice_of(room, item_value_len(pinned));
    }
    return slice_eq(value, value_for(number, pinned != NULL));
}

/* The client flags say which value it must be. */
static void
key_put(struct store_ctx *c, uint32_t key, uint32_t number)
{
    char name[32];
    struct slice value = value_for(number, key < LARGE_KEYS && number % 64 < 8);
    struct store_spec spec = { .key = key_of(key, name),
                               .value_len = (uint32_t)value.len,
                               .client_flags = number };
    struct item *it = store_alloc(c, &spec);
    struct store_txn t;

    if (it == NULL) {
        return;
    }
    item_write(c, it, 0, value.ptr, value.len);
    store_lock_fields(c, spec.key, store_hash(spec.key), &t);
    if (store_publish(&t, &it) != 0 && key < WATCHED) {
        published[key] = number;
    }
    store_unlock(&t);
}

static void
key_change(struct store_ctx *c, uint32_t key, uint32_t how)
{
    char name[32];
    struct slice k = key_of(key, name);
    struct store_txn t;

    store_lock(c, k, store_hash(k), &t);
    if (t.old != NULL && how % 4 == 0) {
        store_remove(&t);
    } else if (t.old != NULL) {
        (void)store_set_expiry(&t, store_seconds(c) + 1000 + how % 2);
        (void)store_new_version(&t, how % 3);
    }
    store_unlock(&t);
}

static void *
writer(void *arg)
{
    struct store_ctx *c = store_ctx_new(store, arg);

    for (uint32_t n = WATCHED; !stop; n++) {
        store_turn(c, clock_now());
        key_put(c, n, n);
        if (n % 4 == 0) {
            key_put(c, (uint32_t)rng_below(&c->rng, WATCHED), n);
            key_change(c, (uint32_t)rng_below(&c->rng, WATCHED), n / 4);
        }
    }
    store_ctx_free(c);
    return NULL;
}

static void
record_check(void *arg, const struct store_record *r)
{
    (void)arg;
    if (!value_is_right(r->client_flags, r->value, r->pinned)) {
        die("wrong value in a scan", r->client_flags);
    }
}

static void *
reader(void *arg)
{
    struct store_ctx *c = store_ctx_new(store, arg);
    char name[32];
    uint64_t cursor = 0;

    for (uint32_t n = 0; !stop; n++) {
        uint32_t key = n % WATCHED, least = published[key];
        struct slice k = key_of(key, name);
        struct store_hit hit;

        if (store_get(c, k, store_hash(k), 0, &hit) == STORE_HIT) {
            if (hit.client_flags < least ||
                !value_is_right(hit.client_flags, hit.value, hit.pinned)) {
                die("wrong or outdated value", key);
            }
            if (hit.pinned != NULL) {
                store_unpin(c, hit.pinned);
            }
        }
        if (key == 0) {
            store_turn(c, clock_now());
            cursor = store_scan(c, &cursor, 1, record_check, NULL) ? 0 : cursor;
        }
    }
    store_ctx_free(c);
    return NULL;
}

/* Moves the watched keys to a dictionary of their own, which then has no other use. */
static void
watched_recompress(struct store_ctx *c, uint32_t round)
{
    unsigned dictionary = compress_now_dictionary(c, round);
    char name[32];

    for (uint32_t key = 0; key < WATCHED; key++) {
        compressor_expand(c, store_hash(key_of(key, name)), LARGE_MAX);
        (void)compress_now_key(c, dictionary, key_of(key, name));
    }
    dictionary_retire(c, dictionary);
}

static int64_t
total(enum metric m)
{
    int64_t n = 0;

    for (unsigned i = 0; i < THREADS + HELPERS; i++) {
        n += atomic_load(&rows[i].value[m]);
    }
    return n;
}

static struct helper {
    struct store_ctx *ctx;
    store_job_fn *job;
    void *arg;
    pthread_t id;
} helpers[HELPERS];

static void *
helper_main(void *arg)
{
    struct helper *h = arg;

    store_turn(h->ctx, clock_now());
    h->job(h->ctx, h->arg);
    return NULL;
}

static void
helpers_run(void *self, unsigned threads, store_job_fn *job, void *arg, usec_t now)
{
    (void)now;
    struct helper *all = self;

    for (unsigned i = 0; i < threads; i++) {
        all[i].job = job;
        all[i].arg = arg;
        if (pthread_create(&all[i].id, NULL, helper_main, &all[i]) != 0) {
            die("no thread", 0);
        }
    }
    for (unsigned i = 0; i < threads; i++) {
        pthread_join(all[i].id, NULL);
    }
}

/* Goes on until everything has happened, however slow the machine is. */
static void
maintain(struct store_ctx *c)
{
    usec_t deadline = clock_now() + 300 * USEC_PER_SEC;

    for (uint32_t round = 0; total(M_COMPRESSIONS) < effort(8000, 32000) ||
                             total(M_COMPRESSED_ITEMS) < WATCHED + ENOUGH ||
                             total(M_COMPRESS_UNDONE) < ENOUGH;
         round++) {
        if (clock_now() > deadline) {
            die("nothing is compressed", 0);
        }
        store_turn(c, clock_now());
        (void)store_tick(c, 500);
        (void)store_compress(c, 500);
        watched_recompress(c, round);
    }
}

/* After a flush, no count and no dictionary may be left. */
static void
check_empty(struct store_ctx *c)
{
    const struct store_tuning off = { .crawler = true };

    store_tune(store, &off);
    store_flush(c, 0);
    while (store_tick(c, 500) < USEC_PER_SEC) {
    }
    (void)store_compress(c, 1);
    if (total(M_COMPRESSED_ITEMS) != 0 || total(M_COMPRESSION_SAVED) != 0 ||
        total(M_CURR_BYTES) != 0 || total(M_DICTIONARIES) != 0) {
        die("left after a flush", 0);
    }
}

int
main(void)
{
    const struct store_config config = { .memory_limit = STORE_COMPRESSION_LIMIT_MIN,
                                         .item_size_max = 1 << 20,
                                         .evict = true,
                                         .assert_intact = true,
                                         .tuning = { .moves = true, .compress = true },
                                         .start = clock_now() };
    pthread_t threads[THREADS];
    struct err_detail d;

    if (!zstd_block_is_available()) {
        return 77; /* skipped */
    }
    store = store_new(&config, &d);
    if (store == NULL) {
        die(d.text, 0);
    }
    for (unsigned i = 1; i < THREADS; i++) {
        if (pthread_create(&threads[i], NULL, i == 1 ? writer : reader, &rows[i]) != 0) {
            die("no thread", 0);
        }
    }
    struct store_ctx *c = store_ctx_new(store, &rows[0]);
    for (unsigned i = 0; i < HELPERS; i++) {
        helpers[i].ctx = store_ctx_new(store, &rows[THREADS + i]);
    }
    store_set_helpers(c, (struct store_helpers){ HELPERS, helpers_run, helpers });
    maintain(c);
    stop = true;
    for (unsigned i = 1; i < THREADS; i++) {
        pthread_join(threads[i], NULL);
    }
    printf("stress/compressor: %lld compressed, %lld read, %lld expanded, %lld evicted\n",
           (long long)total(M_COMPRESSIONS), (long long)total(M_DECOMPRESSIONS),
           (long long)total(M_COMPRESS_UNDONE), (long long)total(M_EVICTIONS));
    check_empty(c);
    for (unsigned i = 0; i < HELPERS; i++) {
        store_ctx_free(helpers[i].ctx);
    }
    store_ctx_free(c);
    store_free(store);
    return 0;
}
