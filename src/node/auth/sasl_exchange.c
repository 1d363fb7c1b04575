#include "node/auth/sasl_exchange.h"

#include <assert.h>
#include <stdlib.h>

#define QUEUED_MAX 4096u /* bounds the memory of closed connections while Cyrus SASL blocks */

struct sasl_exchange {
    struct sasl_exchange     *next;
    bool                      is_waiting; /* the worker's alone */
    struct sasl_exchange_step step;       /* queued while its result is SASL_EXCHANGE_WAITING */
};

struct sasl_exchange *
sasl_exchange_new(const struct conn_addr *from, struct slice mechanism)
{
    struct sasl_exchange *x = calloc(1, sizeof *x);

    assert(mechanism.len <= SASL_EXCHANGE_MECHANISM_MAX);
    if (x) {
        x->step.from = *from;
        x->step.result = SASL_EXCHANGE_MORE;
        memcpy(x->step.mechanism, mechanism.ptr, mechanism.len);
    }
    return x;
}

static void
exchange_free(struct sasl_exchange *x)
{
    if (x) {
        explicit_bzero(x, sizeof *x);
        free(x);
    }
}

static void
queue_add_locked(struct sasl_exchange_queue *q, struct sasl_exchange *x)
{
    x->step.result = SASL_EXCHANGE_WAITING;
    x->next = NULL;
    *(q->first ? &q->last->next : &q->first) = x;
    q->last = x;
    q->count++;
    atomic_store_explicit(&q->is_new, true, memory_order_release);
}

static struct sasl_exchange *
queue_take_locked(struct sasl_exchange_queue *q)
{
    struct sasl_exchange *x = q->first;

    q->first = x->next;
    q->count--;
    return x;
}

void
sasl_exchange_queue_fini(struct sasl_exchange_queue *q)
{
    while (q->first) {
        exchange_free(queue_take_locked(q));
    }
}

enum sasl_exchange_result
sasl_exchange_poll(struct sasl_exchange_queue *q, struct sasl_exchange *x, struct slice response,
                   struct slice *ret_challenge)
{
    enum sasl_exchange_result result;

    assert(response.len <= SASL_EXCHANGE_DATA_MAX);
    spin_lock(&q->lock);
    if (!x->is_waiting && q->count >= QUEUED_MAX) {
        x->step.result = SASL_EXCHANGE_LIMITED;
    } else if (!x->is_waiting) {
        memcpy(x->step.data, response.ptr, response.len);
        x->step.data[response.len] = '\0';
        x->step.len = response.len;
        queue_add_locked(q, x);
    }
    result = x->step.result;
    spin_unlock(&q->lock);
    x->is_waiting = result == SASL_EXCHANGE_WAITING;
    if (result == SASL_EXCHANGE_MORE || result == SASL_EXCHANGE_OK) {
        *ret_challenge = slice_of(x->step.data, x->step.len);
    }
    return result;
}

bool
sasl_exchange_is_waiting(const struct sasl_exchange *x)
{
    return x->is_waiting;
}

/* Leaves the exchange to the SASL thread if that needs it.  Otherwise returns it, to be freed. */
static struct sasl_exchange *
abandon_locked(struct sasl_exchange_queue *q, struct sasl_exchange *x)
{
    x->step.is_abandoned = true;
    if (x->step.result != SASL_EXCHANGE_WAITING && x->step.state) {
        queue_add_locked(q, x);
    }
    return x->step.result == SASL_EXCHANGE_WAITING ? NULL : x;
}

void
sasl_exchange_release(struct sasl_exchange_queue *q, struct sasl_exchange *x)
{
    spin_lock(&q->lock);
    x = abandon_locked(q, x);
    spin_unlock(&q->lock);
    exchange_free(x);
}

bool
sasl_exchange_next(struct sasl_exchange_queue *q, struct sasl_exchange_step *ret)
{
    bool found;

    spin_lock(&q->lock);
    found = q->first != NULL;
    if (found) {
        *ret = q->first->step;
    }
    spin_unlock(&q->lock);
    return found;
}

void
sasl_exchange_answer(struct sasl_exchange_queue *q, const struct sasl_exchange_step *step)
{
    struct sasl_exchange *x;
    bool is_abandoned;

    assert(step->result != SASL_EXCHANGE_WAITING);
    spin_lock(&q->lock);
    x = queue_take_locked(q);
    is_abandoned = x->step.is_abandoned;
    x->step = *step;
    x = is_abandoned ? abandon_locked(q, x) : NULL;
    atomic_fetch_add_explicit(&q->answered, 1, memory_order_release);
    spin_unlock(&q->lock);
    exchange_free(x);
}
