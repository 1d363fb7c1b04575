/*
 * locks.c - prints the per cent of a set's time in a full store that is spent under shared locks.
 *
 * A timer interrupts the only thread, and looks at the locks. The time is that of the store alone,
 * without protocol and kernel, so a server's share is lower. scale.py runs it.
 */
#include "base/clock.h"
#include "store/store_impl.h"

#include <signal.h>
#include <stdio.h>
#include <sys/time.h>

#define LIMIT       (256u << 20)
#define VALUE_BYTES 300u
#define FILL_SETS   (2 * LIMIT / VALUE_BYTES)
#define TURN_SETS   32u
#define SAMPLES     10000u
#define SAMPLE_USEC 211

static struct store *store;
static _Atomic unsigned samples, held_samples;

static void
locks_sample(int number)
{
    const struct store *s = store;
    uint32_t held = s->slab.lock.held | s->table.grow_lock.held | s->table.overflow_lock.held |
                    s->age.lock.held | s->reclaim.lock.held | s->ctx_lock.held | s->flush_lock.held;

    (void)number;
    for (unsigned id = 1; id <= s->slab.table.count; id++) {
        held |= s->slab.classes[id].lock.held;
    }
    held_samples += held != 0;
    samples++;
}

/* Returns false if out of memory. */
static bool
key_set(struct store_ctx *c, unsigned number)
{
    static const char value[VALUE_BYTES];
    char text[32];
    struct slice key = slice_of(text, (size_t)snprintf(text, sizeof text, "key:%09u", number));
    struct item *it = store_alloc(c, &(struct store_spec){ .key = key, .value_len = VALUE_BYTES });
    struct store_txn t;

    if (it == NULL) {
        return false;
    }
    item_write(c, it, 0, value, VALUE_BYTES);
    store_lock(c, key, store_hash(key), &t);
    bool is_stored = store_publish(&t, &it) != 0;
    store_unlock(&t);
    return is_stored;
}

int
main(void)
{
    static struct metrics row;
    const struct itimerval timer = { { 0, SAMPLE_USEC }, { 0, SAMPLE_USEC } };
    const struct store_config config = {
        .memory_limit = LIMIT,
        .item_size_max = 1 << 20,
        .evict = true,
        .start = clock_wall(),
    };
    struct err_detail d;

    store = store_new(&config, &d);
    struct store_ctx *c = store != NULL ? store_ctx_new(store, &row) : NULL;
    bool ok = c != NULL &&
              sigaction(SIGALRM, &(struct sigaction){ .sa_handler = locks_sample }, NULL) == 0;

    for (unsigned n = 0; ok && samples < SAMPLES; n++) {
        if (n % TURN_SETS == 0) {
            store_turn(c, clock_wall());
        }
        ok = key_set(c, n) && (n != FILL_SETS || setitimer(ITIMER_REAL, &timer, NULL) == 0);
    }
    (void)setitimer(ITIMER_REAL, &(struct itimerval){ 0 }, NULL);
    if (!ok) {
        (void)fputs("locks: cannot fill the store\n", stderr);
        return 1;
    }
    printf("%.1f\n", 100.0 * held_samples / samples);
    return 0;
}
