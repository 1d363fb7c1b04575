#include "node/auth/auth_lookup.h"
#include "base/spin.h"
#include "node/auth/login_throttle.h"

#include <assert.h>
#include <stdlib.h>

#define QUESTIONS 32u  /* queue length; further queries retry later */
#define ANSWERS   256u /* cache size; the oldest result is replaced */

struct answer {
    uint8_t digest[HMAC_BYTES];
    bool    yes;
    usec_t  until; /* 0: unused */
};

struct auth_lookup {
    struct spin                 lock; /* protects all but the atomics */
    _Atomic uint64_t            answered;
    _Atomic bool                is_new;
    uint64_t                    asked; /* asked - answered queries are queued */
    struct auth_lookup_question question[QUESTIONS]; /* indexed by sequence number */
    struct answer               answer[ANSWERS];     /* likewise */
    struct sasl_exchange_queue  exchanges;           /* has its own lock */
};

struct auth_lookup *
auth_lookup_new(void)
{
    return calloc(1, sizeof(struct auth_lookup));
}

void
auth_lookup_free(struct auth_lookup *i)
{
    if (i) {
        sasl_exchange_queue_fini(&i->exchanges);
        explicit_bzero(i, sizeof *i);
        free(i);
    }
}

static uint64_t
questions_answered(const struct auth_lookup *i)
{
    return atomic_load_explicit(&i->answered, memory_order_acquire);
}

uint64_t
auth_lookup_count(const struct auth_lookup *i)
{
    return questions_answered(i) +
           atomic_load_explicit(&i->exchanges.answered, memory_order_acquire);
}

struct sasl_exchange_queue *
auth_lookup_exchanges(struct auth_lookup *i)
{
    return &i->exchanges;
}

enum auth_lookup_state
auth_lookup_cached(struct auth_lookup *i, const uint8_t digest[HMAC_BYTES], usec_t now)
{
    enum auth_lookup_state state = AUTH_LOOKUP_UNKNOWN;

    spin_lock(&i->lock);
    for (unsigned n = 0; n < ANSWERS; n++) {
        const struct answer *a = &i->answer[n];

        if (a->until > now && hmac_same(a->digest, digest)) {
            state = a->yes ? AUTH_LOOKUP_YES : AUTH_LOOKUP_NO;
        }
    }
    spin_unlock(&i->lock);
    return state;
}

/* True if there is room and no queued query has the same digest or network. */
static bool
question_fits(const struct auth_lookup *i, const struct conn_addr *from,
              const uint8_t digest[HMAC_BYTES])
{
    uint64_t first = questions_answered(i);

    for (uint64_t n = first; n < i->asked; n++) {
        const struct auth_lookup_question *q = &i->question[n % QUESTIONS];

        if (hmac_same(q->digest, digest) || login_throttle_same_network(&q->from, from)) {
            return false;
        }
    }
    return i->asked - first < QUESTIONS;
}

void
auth_lookup_ask(struct auth_lookup *i, const struct conn_addr *from,
                const uint8_t digest[HMAC_BYTES], struct slice name, struct slice password)
{
    assert(name.len + password.len <= AUTH_LOOKUP_TEXT_MAX);
    spin_lock(&i->lock);
    if (question_fits(i, from, digest)) {
        struct auth_lookup_question *q = &i->question[i->asked++ % QUESTIONS];

        q->from = *from;
        memcpy(q->digest, digest, HMAC_BYTES);
        q->name_len = (uint16_t)name.len;
        q->password_len = (uint16_t)password.len;
        memcpy(q->text, name.ptr, name.len);
        memcpy(q->text + name.len, password.ptr, password.len);
        atomic_store_explicit(&i->is_new, true, memory_order_release);
    }
    spin_unlock(&i->lock);
}

static bool
flag_take(_Atomic bool *flag)
{
    return atomic_load_explicit(flag, memory_order_relaxed) &&
           atomic_exchange_explicit(flag, false, memory_order_acquire);
}

bool
auth_lookup_is_pending(struct auth_lookup *i)
{
    bool has_step = flag_take(&i->exchanges.is_new);

    return flag_take(&i->is_new) || has_step;
}

bool
auth_lookup_next(struct auth_lookup *i, struct auth_lookup_question *ret)
{
    uint64_t next = questions_answered(i);
    bool there;

    spin_lock(&i->lock);
    there = next < i->asked;
    if (there) {
        *ret = i->question[next % QUESTIONS];
    }
    spin_unlock(&i->lock);
    return there;
}

void
auth_lookup_answer(struct auth_lookup *i, bool yes, usec_t now)
{
    uint64_t number = questions_answered(i);
    struct auth_lookup_question *q = &i->question[number % QUESTIONS];
    struct answer *a = &i->answer[number % ANSWERS];

    spin_lock(&i->lock);
    assert(number < i->asked);
    *a = (struct answer){ .yes = yes,
                          .until = now + (yes ? AUTH_LOOKUP_KEEP : AUTH_LOOKUP_KEEP_NO) };
    memcpy(a->digest, q->digest, HMAC_BYTES);
    explicit_bzero(q, sizeof *q);
    atomic_store_explicit(&i->answered, number + 1, memory_order_release);
    spin_unlock(&i->lock);
}
