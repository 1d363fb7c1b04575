/*
 * Stresses the log buffers, also under ThreadSanitizer: threads change the same few keys while one
 * thread drains the buffers. Checks what recovery relies on. Entries are complete, and the last of
 * each key matches the store. No entry is more than one pass later than the one that replaced it.
 * Each thread compresses items in the second half of its changes.
 */
#include "base/rng.h"
#include "compress_now.h"
#include "effort.h"
#include "node/wal/wal_buffer.h"
#include "proto/block.h"

#include <assert.h>
#include <pthread.h>
#include <sched.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define THREADS 3u
#define CHANGES effort(10000, 40000) /* of each */
#define KEYS    16u
#define LONG    9000u  /* bytes: a value that is pinned */
#define SPANS   32
#define START   (INT64_C(1750000000) * USEC_PER_SEC)

static struct store      *store;
static struct wal_buffer *wal;
static struct metrics     rows[THREADS + 1];
static _Atomic unsigned left = THREADS;
static unsigned dictionary; /* 0 without libzstd */

/* Newest version of each key: in this pass over the buffers, the one before, and all earlier
 * ones. */
static uint64_t newest[3][KEYS];

static struct store_ctx *
ctx_new(unsigned row)
{
    struct store_ctx *c = store_ctx_new(store, &rows[row]);

    assert(c != NULL);
    store_turn(c, START);
    return c;
}

static struct slice
key_of(unsigned i, char room[8])
{
    return slice_of(room, (size_t)snprintf(room, 8, "key%u", i));
}

/* Sets the key to a value that is all of one byte, gives it a new version, or deletes it. */
static void
change(struct store_ctx *c, unsigned queue, struct rng *r, bool compresses)
{
    char room[8], bytes[LONG];
    struct slice key = key_of((unsigned)rng_below(r, KEYS), room);
    uint32_t len = rng_below(r, 8) == 0 ? LONG : (uint32_t)rng_below(r, 300);
    struct store_spec spec = { .key = key, .value_len = len };
    struct item *item = NULL;
    struct store_record record;
    struct store_txn t;

    if (compresses) {
        (void)compress_now_key(c, dictionary, key);
    }
    if (rng_below(r, 3) != 0) {
        memset(bytes, 'a' + (int)rng_below(r, 26), len);
        item = store_alloc(c, &spec);
        assert(item != NULL);
        item_write(c, item, 0, bytes, len);
    }
    store_lock(c, key, store_hash(key), &t);
    if (item != NULL) {
        uint64_t version = store_publish(&t, &item);
        assert(version != 0);
    } else if (t.old == NULL || rng_below(r, 2) == 0 || !store_new_version(&t, 0)) {
        store_remove(&t);
    }
    bool changed = store_txn_record(&t, &record);
    assert(changed);
    wal_buffer_put(wal, queue, c, &record);
    store_unlock(&t);
    if (record.pinned != NULL) {
        store_unpin(c, record.pinned);
    }
}

static void *
changer_main(void *arg)
{
    unsigned queue = (unsigned)((struct metrics *)arg - rows);
    struct store_ctx *c = ctx_new(queue);
    struct rng r;

    rng_init(&r, queue + 1);
    for (unsigned i = 0, count = CHANGES; i < count; i++) {
        while (!wal_buffer_has_room(wal, queue)) {
            sched_yield();
        }
        change(c, queue, &r, i >= count / 2);
    }
    store_ctx_free(c);
    atomic_fetch_sub(&left, 1);
    return NULL;
}

static void
record_check(const struct record *r)
{
    char room[8];
    unsigned key = 0;

    while (key < KEYS && !slice_eq(r->key, key_of(key, room))) {
        key++;
    }
    assert(key < KEYS);
    for (size_t i = 1; i < r->value.len; i++) {
        assert(r->value.ptr[i] == r->value.ptr[0]);
    }
    assert(r->version > newest[2][key]);
    newest[0][key] = r->version > newest[0][key] ? r->version : newest[0][key];
}

/* Consumes part of a log buffer. Returns the position after it. */
static uint64_t
lane_take(struct store_ctx *c, unsigned queue, uint64_t at)
{
    static char payload[16 << 20];
    struct iovec iov[SPANS];
    size_t bytes, n = 0;
    int spans = wal_buffer_read(wal, queue, at, 1 << 20, iov, SPANS, &at, &bytes);

    assert(bytes <= sizeof payload);
    for (int i = 0; i < spans; i++) {
        memcpy(payload + n, iov[i].iov_base, iov[i].iov_len);
        n += iov[i].iov_len;
    }
    assert(n == bytes);
    for (struct slice rest = slice_of(payload, n); rest.len > 0;) {
        struct entry e;
        enum block_result ok = entry_read(&rest, &e);

        assert(ok == BLOCK_OK && !e.is_note);
        record_check(&e.record);
    }
    wal_buffer_release(wal, queue, at, c);
    wal_buffer_synced(wal, queue, at);
    return at;
}

/* True if there was nothing any more. */
static bool
pass(struct store_ctx *c, uint64_t at[THREADS])
{
    bool last = atomic_load(&left) == 0, all = true;

    for (unsigned k = 0; k < KEYS; k++) {
        newest[2][k] = newest[1][k];
        newest[1][k] = newest[0][k];
    }
    for (unsigned i = 0; i < THREADS; i++) {
        uint64_t end = wal_buffer_position(wal, i);

        while (at[i] < end) {
            at[i] = lane_take(c, i, at[i]);
        }
        all = all && at[i] == wal_buffer_position(wal, i);
    }
    return last && all;
}

int
main(void)
{
    const struct store_config config = { .memory_limit = 64 << 20, .item_size_max = 1 << 20,
                                         .assert_intact = true, .start = START };
    struct err_detail d = { "" };
    pthread_t thread[THREADS];
    uint64_t at[THREADS] = { 0 }, passes = 0;
    struct store_ctx *c;

    store = store_new(&config, &d);
    assert(store != NULL);
    wal = wal_buffer_new(&(struct wal_buffer_config){ .store = store, .queues = THREADS });
    assert(wal != NULL);
    c = ctx_new(THREADS);
    dictionary = compress_now_dictionary(c, 0);
    for (unsigned i = 0; i < THREADS; i++) {
        int rc = pthread_create(&thread[i], NULL, changer_main, &rows[i]);
        assert(rc == 0);
    }
    while (!pass(c, at)) {
        passes++;
    }
    for (unsigned i = 0; i < THREADS; i++) {
        pthread_join(thread[i], NULL);
    }
    for (unsigned k = 0; k < KEYS; k++) {
        char room[8];
        struct slice key = key_of(k, room);
        struct store_hit hit;
        enum store_found found = store_get(c, key, store_hash(key), STORE_NO_VALUE, &hit);

        assert(found != STORE_HIT || hit.version == newest[0][k]);
    }
    assert(rows[0].value[M_DECOMPRESSIONS] > 0 || !zstd_block_is_available());
    assert(wal_buffer_take_missed(wal) == 0);
    printf("%u changes in %llu passes\n", THREADS * CHANGES, (unsigned long long)passes);
    wal_buffer_free(wal, c);
    store_ctx_free(c);
    store_free(store);
    return 0;
}
