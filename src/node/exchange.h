/*
 * exchange.h - passes the steps of SASL exchanges (RFC 4422) between workers and the SASL thread.
 *
 * Mechanisms other than PLAIN need several round trips and state in Cyrus SASL, which may block.
 * A worker queues the client's response and polls for the result; the connection waits meanwhile
 * (login.h).  The SASL thread works on a copy of the step, so the connection may close at any time.
 */
#pragma once
#include "base/slice.h"
#include "base/spin.h"
#include "vocab/client_addr.h"
#include <stdatomic.h>

#define EXCHANGE_MECHANISM_MAX 32u   /* bytes of a mechanism's name */
#define EXCHANGE_DATA_MAX      2048u /* bytes of a challenge or response */

enum exchange_result {
    EXCHANGE_WAITING, /* poll again when exchange_queue.answered has changed */
    EXCHANGE_MORE,    /* the client must answer a challenge */
    EXCHANGE_OK,
    EXCHANGE_FAILED,
    EXCHANGE_LIMITED, /* refused by a limit, whatever the password */
};

struct exchange_step {
    struct conn_addr     from;
    char                 mechanism[EXCHANGE_MECHANISM_MAX + 1];
    bool                 is_abandoned; /* the client is gone: only free state */
    void                *state;        /* the SASL thread's; NULL at the start and the end */
    enum exchange_result result;
    size_t               len;
    char                 data[EXCHANGE_DATA_MAX + 1]; /* the response and a NUL, or the challenge */
};

struct exchange;

/* A zeroed struct is an empty queue. */
struct exchange_queue {
    char             mechanisms[256]; /* separated by blanks; set before the workers start */
    _Atomic uint64_t answered;        /* steps so far */
    _Atomic bool     is_new;          /* set when a step is queued */
    struct spin      lock;            /* of the rest, and of queued exchanges */
    struct exchange *first, *last;
    unsigned         count;
};

/* Frees the queued exchanges, which have all been released. */
void exchange_queue_fini(struct exchange_queue *q);

/* -- the connection's worker ------------------------------------------------------------------- */

/* Returns NULL if out of memory.  The caller frees the result with exchange_release(). */
struct exchange *exchange_new(const struct conn_addr *from, struct slice mechanism);
/*
 * Queues the response; repeat the call until it returns something other than EXCHANGE_WAITING.
 * *ret_challenge is set for EXCHANGE_MORE and valid until the next call.
 */
enum exchange_result exchange_poll(struct exchange_queue *q, struct exchange *x,
                                   struct slice response, struct slice *ret_challenge);
/* True from when a response is queued until exchange_poll() has returned its result. */
bool exchange_is_waiting(const struct exchange *x);
/* Ends the exchange, in any state. */
void exchange_release(struct exchange_queue *q, struct exchange *x);

/* -- the SASL thread --------------------------------------------------------------------------- */

/* Copies the oldest queued step.  Returns false if there is none. */
bool exchange_next(struct exchange_queue *q, struct exchange_step *ret);
/* Hands that step back with its result, state and challenge. */
void exchange_answer(struct exchange_queue *q, const struct exchange_step *step);
