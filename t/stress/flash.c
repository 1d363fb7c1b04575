/*
 * flash.c - stresses the flash tier with threads: a reader never gets a wrong or outdated value.
 *
 * Two workers write, delete, read and touch the same keys, which exceed both memory and file.  The
 * flash thread writes and frees regions, and the main thread does the store's background work.
 */
#include "base/rng.h"
#include "effort.h"
#include "node/flash/flash_read.h"
#include "node/flash/flash_writer.h"
#include "node/node_setup.h"
#include "node/session/worker_turn.h"
#include "store/store_admin.h"
#include "store/store_flash.h"

#include <pthread.h>
#include <sched.h>
#include <stdio.h>
#include <stdlib.h>

#define WORKERS   2u
#define KEYS      3000u
#define WORDS_MAX 1500u /* of a value */
#define ENOUGH    50    /* of each event, before the test may end */

static struct settings settings;
static struct node *node;
static char *device;
static pthread_mutex_t device_lock = PTHREAD_MUTEX_INITIALIZER;
static _Atomic uint64_t published[KEYS]; /* version of the latest change */
static _Atomic bool stop;

static void
need(bool ok, const char *what)
{
    if (!ok) {
        fprintf(stderr, "stress/flash: %s\n", what);
        abort();
    }
}

/* -- the flash thread -------------------------------------------------------------------------- */

static int
device_read(void *arg, char *room, size_t bytes, uint64_t offset)
{
    (void)arg;
    pthread_mutex_lock(&device_lock);
    memcpy(room, device + offset, bytes);
    pthread_mutex_unlock(&device_lock);
    return 0;
}

static int
device_write(void *arg, const char *bytes, size_t len, uint64_t offset)
{
    (void)arg;
    pthread_mutex_lock(&device_lock);
    memcpy(device + offset, bytes, len);
    pthread_mutex_unlock(&device_lock);
    return 0;
}

static usec_t
device_now(void *arg)
{
    (void)arg;
    return clock_now();
}

static void *
flash_main(void *arg)
{
    for (uint64_t woken; !stop;) {
        if (flash_writer_step(arg, &woken) > 0) {
            sched_yield();
        }
    }
    return NULL;
}

/* -- workers ----------------------------------------------------------------------------------- */

/* One command.  Each word of a value is its client flags. */
struct step {
    struct flash_read read;
    struct worker *worker;
    struct slice key;
    uint32_t number, flags;
    bool restores;
};

static void
value_check(struct slice value, uint32_t flags)
{
    for (size_t at = 0; at < value.len; at += value.len / 16 * 4) {
        need(memcmp(value.ptr + at, &flags, sizeof flags) == 0, "a wrong value");
    }
}

static void
step_on_read(struct worker *w, struct flash_read *read, enum flash_read_end how, struct slice value)
{
    const struct step *step = (struct step *)read;

    if (how == FLASH_READ_DONE) {
        value_check(value, step->flags);
        (void)(step->restores && flash_read_restore(w, read, value));
    }
}

static void
step_read_flash(struct step *step, const struct store_hit *h)
{
    step->flags = h->client_flags;
    step->read = (struct flash_read){ .hash = store_hash(step->key),
                                      .version = h->version,
                                      .place = h->place,
                                      .len = h->value_len,
                                      .done = step_on_read };
    flash_read_start(step->worker, &step->read);
    struct flash_io *io = flash_read_next(step->worker);
    need(io != NULL, "no read");
    io->error = device_read(NULL, io->room, io->bytes, io->offset);
    flash_read_check(io);
    flash_read_end(step->worker, io);
}

static void
step_get(struct step *step)
{
    uint64_t least = published[step->number];
    uint32_t copy[WORDS_MAX];
    struct store_hit h;
    enum store_found found = store_get(step->worker->ctx, step->key, store_hash(step->key), 0, &h);

    need((found != STORE_HIT && found != STORE_ON_FLASH) || h.version >= least, "an old value");
    if (found == STORE_ON_FLASH) {
        step_read_flash(step, &h);
    } else if (found == STORE_HIT && h.pinned != NULL) {
        store_read_value(node->store, h.pinned, (char *)copy);
        store_unpin(step->worker->ctx, h.pinned);
        value_check(slice_of(copy, h.value_len), h.client_flags);
    } else if (found == STORE_HIT) {
        value_check(h.value, h.client_flags);
    }
}

/* After a claim that finds no stub, the lock must not meet one. */
static void
step_touch(struct step *step)
{
    struct store_ctx *c = step->worker->ctx;
    int64_t missed = metric_get(&step->worker->metrics, M_FLASH_MISSES);
    struct store_hit h;
    struct store_txn t;

    step->restores = true;
    if (store_stub_claim(c, store_hash(step->key), &h)) {
        step_read_flash(step, &h);
        return;
    }
    store_lock(c, step->key, store_hash(step->key), &t);
    (void)(t.old != NULL && store_set_expiry(&t, store_seconds(c) + 1000 + step->flags % 2));
    store_unlock(&t);
    need(metric_get(&step->worker->metrics, M_FLASH_MISSES) == missed, "a claimed value has moved");
}

static void
step_write(struct step *step, bool deletes)
{
    struct store_ctx *c = step->worker->ctx;
    uint32_t value[WORDS_MAX], words = step->flags % 2 ? WORDS_MAX : WORDS_MAX / 3;
    struct store_spec spec = { .key = step->key,
                               .value_len = 4 * words,
                               .client_flags = step->flags };
    struct store_txn t;

    for (int i = 0; i < 100 && store_room(node->store, 0) == STORE_ROOM_NONE; i++) {
        sched_yield();
    }
    struct item *it = deletes ? NULL : store_alloc(c, &spec);
    for (uint32_t i = 0; i < words; i++) {
        value[i] = step->flags;
    }
    if (it != NULL) {
        item_write(c, it, 0, value, spec.value_len);
    }
    store_lock_fields(c, step->key, store_hash(step->key), &t);
    if (t.old != NULL) {
        published[step->number] = t.hit.version + 1;
    }
    if (it == NULL || store_publish(&t, &it) == 0) {
        store_remove(&t);
    }
    store_unlock(&t);
}

static void *
worker_main(void *arg)
{
    struct worker *w = arg;
    struct rng rng;
    char name[16];

    rng_init(&rng, w->index + 1);
    while (!stop) {
        uint64_t what = rng_below(&rng, 16);
        struct step step = { .worker = w,
                             .number = (uint32_t)rng_below(&rng, what % 2 ? KEYS : KEYS / 4),
                             .flags = (uint32_t)rng_next(&rng) };

        step.key = slice_of(name, (size_t)snprintf(name, sizeof name, "key:%u", step.number));
        worker_turn(w, clock_now());
        if (what < 6) {
            step_write(&step, what == 0);
        } else if (what < 8) {
            step_touch(&step);
        } else {
            step_get(&step);
        }
    }
    return NULL;
}

/* -- the main thread --------------------------------------------------------------------------- */

static int64_t
total(enum metric id)
{
    struct metrics_sum sum;

    node_metrics(node, &sum);
    return sum.value[id];
}

static bool
has_seen_enough(void)
{
    return total(M_FLASH_OBJECTS_READ) >= ENOUGH && total(M_FLASH_RECACHED) >= ENOUGH &&
           total(M_FLASH_REWRITES) >= ENOUGH && total(M_FLASH_REGION_RECLAIMS) >= ENOUGH / 5;
}

static struct live_map *
node_make(void)
{
    static const struct process_info facts = { .event_library = "none" };
    const struct live_map_shape shape = { 1 << 20, 6, 1024 };
    struct live_map *map = calloc(1, live_map_bytes(&shape));
    struct err_detail d = { "out of memory" };

    settings_defaults(&settings);
    need(settings_set(&settings, "memory_limit", "4m", &d) == ERR_OK, d.text);
    node = node_new(&settings, &facts, clock_now(), &d);
    device = calloc(shape.regions, shape.region_bytes);
    need(node != NULL && map != NULL && device != NULL, d.text);
    map->shape = shape;
    map->next_sequence = 1;
    need(flash_attach(node, map, 512, FLASH_TRUST_ALL, clock_now()), "no flash tier");
    store_flash_logs_touches(node->store); /* else a touch may take its value off the live map */
    for (unsigned i = 0; i < WORKERS; i++) {
        need(node_add_worker(node) != NULL, "no worker");
    }
    return map;
}

static void
counts_check(struct live_map *map)
{
    int64_t bits = 0, values = 0;

    for (uint32_t i = 0; i < map->shape.regions; i++) {
        values += (int64_t)store_region_use(node->store, i).values;
        for (uint32_t k = 0; k < map->shape.records / 64; k++) {
            bits += __builtin_popcountll(live_map_bits(map, i)[k]);
        }
    }
    need(bits == values && bits == total(M_FLASH_OBJECTS), "the live map differs from the stubs");
    need(total(M_FLASH_BAD_CHECKSUMS) == 0, "a stub has outlived its value");
}

int
main(void)
{
    usec_t deadline = clock_now() + 300 * USEC_PER_SEC;
    struct live_map *map = node_make();
    struct flash_writer *wr =
        flash_writer_new(node, &(struct flash_device){ device_read, device_write, device_now, 0 });
    struct store_ctx *c = store_ctx_new(node->store, &node->maintenance);
    pthread_t thread[WORKERS + 1];

    need(wr != NULL && c != NULL, "out of memory");
    need(pthread_create(&thread[WORKERS], NULL, flash_main, wr) == 0, "no thread");
    for (unsigned i = 0; i < WORKERS; i++) {
        need(pthread_create(&thread[i], NULL, worker_main, node->workers[i]) == 0, "no thread");
    }
    while (total(M_FLASH_OBJECTS_WRITTEN) < effort(15000, 60000) || !has_seen_enough()) {
        need(clock_now() < deadline, "too little has happened");
        store_turn(c, clock_now());
        (void)store_tick(c, 1000);
        sched_yield();
    }
    stop = true;
    for (unsigned i = 0; i <= WORKERS; i++) {
        pthread_join(thread[i], NULL);
    }
    counts_check(map);
    printf("stress/flash: %lld written, %lld read, %lld rewritten, %lld regions freed\n",
           (long long)total(M_FLASH_OBJECTS_WRITTEN), (long long)total(M_FLASH_OBJECTS_READ),
           (long long)total(M_FLASH_REWRITES), (long long)total(M_FLASH_REGION_RECLAIMS));
    store_ctx_free(c);
    flash_writer_free(wr);
    node_free(node);
    free(map);
    free(device);
    return 0;
}
