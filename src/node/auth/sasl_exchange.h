/*
 * sasl_exchange.h - passes SASL steps (RFC 4422) between workers and the SASL thread.
 *
 * Mechanisms other than PLAIN need several round trips and state in Cyrus SASL, which may block. A
 * worker queues the client's response and polls for the result; the connection waits meanwhile
 * (login.h). The SASL thread works on a copy of the step, so the connection may close at any time.
 *
 * Tested in t/unit/node/auth/auth.c and t/system/auth.py.
 */
#pragma once
#include "base/slice.h"
#include "base/spin.h"
#include "types/client_addr.h"
#include <stdatomic.h>

#define SASL_EXCHANGE_MECHANISM_MAX 32u   /* bytes of a mechanism's name */
#define SASL_EXCHANGE_DATA_MAX      2048u /* bytes of a challenge or response */

enum sasl_exchange_result {
    SASL_EXCHANGE_WAITING, /* poll again when sasl_exchange_queue.answered has changed */
    SASL_EXCHANGE_MORE,    /* the client must answer a challenge */
    SASL_EXCHANGE_OK,
    SASL_EXCHANGE_FAILED,
    SASL_EXCHANGE_LIMITED, /* refused by a limit, whatever the password */
};

struct sasl_exchange_step {
    struct conn_addr          from;
    char                      mechanism[SASL_EXCHANGE_MECHANISM_MAX + 1];
    bool                      is_abandoned; /* the client has closed: only free state */
    void                     *state;        /* the SASL thread's; NULL at the start and the end */
    enum sasl_exchange_result result;
    size_t                    len;
    /* the response and a NUL, the challenge, or with SASL_EXCHANGE_OK the user's name */
    char                      data[SASL_EXCHANGE_DATA_MAX + 1];
};

struct sasl_exchange;

/* A zeroed struct is an empty queue. */
struct sasl_exchange_queue {
    char                  mechanisms[256]; /* separated by blanks; set before the workers start */
    _Atomic uint64_t      answered;        /* steps so far */
    _Atomic bool          is_new;          /* set when a step is queued */
    struct spin           lock;            /* of the rest, and of queued exchanges */
    struct sasl_exchange *first, *last;
    unsigned              count;
};

/* Frees the queued exchanges, which have all been released. */
void sasl_exchange_queue_fini(struct sasl_exchange_queue *q);

/* -- the connection's worker ------------------------------------------------------------------- */

/* Returns NULL if out of memory.  The caller frees the result with sasl_exchange_release(). */
struct sasl_exchange *sasl_exchange_new(const struct conn_addr *from, struct slice mechanism);
/*
 * Queues the response; repeat the call until it returns something other than SASL_EXCHANGE_WAITING.
 * *ret_challenge is set for SASL_EXCHANGE_MORE and valid until the next call. For
 * SASL_EXCHANGE_OK, it is the name of the user.
 */
enum sasl_exchange_result sasl_exchange_poll(struct sasl_exchange_queue *q, struct sasl_exchange *x,
                                             struct slice response, struct slice *ret_challenge);
/* True from when a response is queued until sasl_exchange_poll() has returned its result. */
bool sasl_exchange_is_waiting(const struct sasl_exchange *x);
/* Ends the exchange, in any state. */
void sasl_exchange_release(struct sasl_exchange_queue *q, struct sasl_exchange *x);

/* -- the SASL thread --------------------------------------------------------------------------- */

/* Copies the oldest queued step.  Returns false if there is none. */
bool sasl_exchange_next(struct sasl_exchange_queue *q, struct sasl_exchange_step *ret);
/* Hands that step back with its result, state and challenge. */
void sasl_exchange_answer(struct sasl_exchange_queue *q, const struct sasl_exchange_step *step);
