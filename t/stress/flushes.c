/*
 * flushes.c - no value outlives a flush, although another thread keeps deriving new ones from it.
 *
 * The writer changes the key in place, as incr does, or replaces it, as append does. It never
 * creates the key.
 */
#include "base/clock.h"
#include "effort.h"
#include "store/store_impl.h"

#include <pthread.h>
#include <stdio.h>

#define KEY SLICE("counter")

static struct store *store;
static struct metrics rows[2];
static _Atomic bool stop;

static void *
writer(void *arg)
{
    struct store_ctx *c = store_ctx_new(store, arg);

    for (unsigned i = 0; !stop; i++) {
        struct store_txn t;

        store_lock(c, KEY, store_hash(KEY), &t);
        bool ok = t.old == NULL || (i % 2 == 0 ? store_rewrite(&t, SLICE("2"), 0)
                                               : store_concat(&t, false, SLICE(""), NULL));

        assert(ok);
        store_unlock(&t);
    }
    store_ctx_free(c);
    return NULL;
}

/* Returns true if the key was still there. */
static bool
key_create(struct store_ctx *c)
{
    struct item *it = store_alloc(c, &(struct store_spec){ .key = KEY, .value_len = 1 });
    struct store_txn t;

    assert(it != NULL);
    item_write(c, it, 0, "1", 1);
    store_lock(c, KEY, store_hash(KEY), &t);
    bool was_there = t.old != NULL;
    uint64_t version = store_publish(&t, &it);

    assert(version != 0);
    store_unlock(&t);
    return was_there;
}

static void
prefix_delete(struct store_ctx *c)
{
    store_flush_begin(store);
    struct removal_note note = store_prefix_note(KEY, store_flush_stamp(c, 0));
    bool is_new = store_delete_prefix(c, &note);

    assert(is_new);
    store_flush_end(store);
}

int
main(void)
{
    struct err_detail d;
    pthread_t thread;
    unsigned rounds = effort(20000, 200000), survivors = 0;

    store = store_new(&(struct store_config){ .memory_limit = 64 << 20,
                                              .item_size_max = 1 << 20,
                                              .start = clock_now() },
                      &d);
    assert(store != NULL);
    struct store_ctx *c = store_ctx_new(store, &rows[0]);
    int error = pthread_create(&thread, NULL, writer, &rows[1]);

    assert(error == 0);
    for (unsigned i = 0; i < rounds; i++) {
        survivors += key_create(c);
        if (i % 2 == 0) {
            store_flush(c, 0);
        } else {
            prefix_delete(c);
        }
    }
    stop = true;
    pthread_join(thread, NULL);
    store_ctx_free(c);
    store_free(store);
    printf("stress/flushes: the key outlived %u of %u flushes\n", survivors, rounds);
    return survivors != 0;
}
