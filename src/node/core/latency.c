#include "node/core/latency.h"
#include "node/core/worker.h"

#include <assert.h>
#include <stdlib.h>

const uint8_t latency_kinds[OPS] = {
#define COMMAND(id, word, kind, handler, wire, latency, ...) [OP_##id] = LATENCY_##latency,
#include "types/commands.def"
};

const uint32_t latency_bounds[LATENCY_BOUNDS] = {
    50,    100,   200,   500,    1000,   2000,   5000,
    10000, 20000, 50000, 100000, 200000, 500000, 1000000,
};

const char *
latency_name(enum latency_kind kind)
{
    static const char *const name[LATENCY_KINDS] = {
        [LATENCY_OTHER] = "other", [LATENCY_GET] = "get",     [LATENCY_STORE] = "store",
        [LATENCY_DELETE] = "delete", [LATENCY_ARITH] = "arith", [LATENCY_TOUCH] = "touch",
        [LATENCY_FORWARDED] = "forwarded", [LATENCY_FLASH] = "flash",
    };

    assert((unsigned)kind < LATENCY_KINDS);
    return name[kind];
}

void
latency_add(struct worker *w, enum latency_kind kind, usec_t took, unsigned count)
{
    assert((unsigned)kind < LATENCY_KINDS);
    hist_add(&w->latency->kind[kind], took > 0 ? (uint64_t)took : 0, count);
}

static void
longest_raise(_Atomic uint64_t *longest, uint64_t took)
{
    if (took > atomic_load_explicit(longest, memory_order_relaxed)) {
        atomic_store_explicit(longest, took, memory_order_relaxed);
    }
}

/* Attributes a long loop iteration to its longest timed command, else to its last batch. */
static __attribute__((noinline)) void
latency_attribute(struct worker *w, usec_t took)
{
    unsigned op = OPS;

    for (unsigned kind = 0; kind < LATENCY_TURN_KINDS; kind++) {
        op = w->done[kind] != 0 ? (unsigned)w->batch[0].op : op;
    }
    op = w->time_slice.longest_nsec > 0 ? (unsigned)w->time_slice.longest_op : op;
    assert(op <= OPS);
    longest_raise(&w->latency->longest[op], (uint64_t)took);
}

static __attribute__((noinline)) void
latency_mixed(struct worker *w, usec_t took)
{
    if (took >= (usec_t)HIST_EXACT) {
        latency_attribute(w, took);
    }
    w->time_slice.longest_nsec = 0;
    hist_record(&w->latency->turns, took > 0 ? (uint64_t)took : 0);
#pragma GCC unroll 8
    for (unsigned kind = 0; kind < LATENCY_TURN_KINDS; kind++) {
        if (w->done[kind] != 0) {
            latency_add(w, kind, took, w->done[kind]);
            w->done[kind] = 0;
        }
    }
}

/* Optimized for the common case: a short iteration with only gets. */
void
latency_turn(struct worker *w, usec_t took)
{
    const uint32_t *done = w->done;

    if ((done[LATENCY_STORE] | done[LATENCY_DELETE] | done[LATENCY_ARITH] | done[LATENCY_TOUCH] |
         done[LATENCY_OTHER]) != 0 || (uint64_t)took >= HIST_EXACT) {
        latency_mixed(w, took);
    } else {
        w->time_slice.longest_nsec = 0;
        hist_record(&w->latency->turns, (uint64_t)took);
        hist_add(&w->latency->kind[LATENCY_GET], (uint64_t)took, done[LATENCY_GET]);
        w->done[LATENCY_GET] = 0;
    }
}

/* -- reading ----------------------------------------------------------------------------------- */

/* Sums all workers since the start. */
static struct latency *
latency_collect(const struct node *n)
{
    struct latency *sum = calloc(1, sizeof *sum);

    for (unsigned i = 0; sum && i < n->worker_count; i++) {
        for (unsigned kind = 0; kind < LATENCY_KINDS; kind++) {
            hist_merge(&sum->kind[kind], &n->workers[i]->latency->kind[kind]);
        }
        hist_merge(&sum->turns, &n->workers[i]->latency->turns);
        for (unsigned op = 0; op <= OPS; op++) {
            longest_raise(&sum->longest[op], atomic_load(&n->workers[i]->latency->longest[op]));
        }
    }
    return sum;
}

struct latency *
latency_sum(struct node *n)
{
    struct latency *sum = latency_collect(n);

    spin_lock(&n->latency_lock);
    for (unsigned kind = 0; sum && n->latency_base && kind < LATENCY_KINDS; kind++) {
        hist_subtract(&sum->kind[kind], &n->latency_base->kind[kind]);
    }
    if (sum && n->latency_base) {
        hist_subtract(&sum->turns, &n->latency_base->turns);
    }
    spin_unlock(&n->latency_lock);
    return sum;
}

void
latency_reset(struct node *n)
{
    struct latency *sum = latency_collect(n), *before;

    for (unsigned i = 0; sum && i < n->worker_count; i++) {
        for (unsigned op = 0; op <= OPS; op++) {
            atomic_store(&n->workers[i]->latency->longest[op], 0);
        }
    }
    if (sum) {
        spin_lock(&n->latency_lock);
        before = n->latency_base;
        n->latency_base = sum;
        spin_unlock(&n->latency_lock);
        free(before);
    }
}
