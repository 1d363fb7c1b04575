/*
 * gateway_inbox.h - passes the states that a gateway's links receive to its main thread.
 *
 * It holds a few states; a further one replaces the oldest. Any thread. Starts zeroed.
 */
#pragma once
#include "base/clock.h"
#include "base/slice.h"
#include "base/spin.h"
#include "types/reply.h"
#include <stdatomic.h>

#define GATEWAY_INBOX_MAX 8u

struct gateway_inbox_state {
    size_t len;
    char bytes[];
};

struct gateway_inbox {
    struct spin lock;
    _Atomic unsigned count;
    struct gateway_inbox_state *state[GATEWAY_INBOX_MAX]; /* oldest first */
    _Atomic(usec_t) answered_at;                          /* the last pong on any link; 0: none */
    /* Written by the main thread: why the gateway cannot serve. No error code while it can. */
    _Atomic(enum reply_code) problem;
};

static inline bool
gateway_inbox_has_state(const struct gateway_inbox *in)
{
    return atomic_load_explicit(&in->count, memory_order_relaxed) > 0;
}

/* Returns the gateway's problem if it has one, else error, which is about unreachable nodes. */
static inline enum reply_code
gateway_inbox_explain(const struct gateway_inbox *in, enum reply_code error)
{
    enum reply_code problem = atomic_load_explicit(&in->problem, memory_order_relaxed);

    return reply_is_error(problem) ? problem : error;
}

/* Copies the bytes. Does nothing if out of memory: the next ping brings the state again. */
void gateway_inbox_put(struct gateway_inbox *in, struct slice bytes);
/* Returns the oldest state, or NULL. The caller frees it with free(). */
struct gateway_inbox_state *gateway_inbox_take(struct gateway_inbox *in);
void gateway_inbox_fini(struct gateway_inbox *in);
