/*
 * auth_lookup.h - users whom another program knows: questions on their way there, and what it said.
 *
 * It may take its time, so no worker waits for it: who logs in is put off until there is an answer
 * (login.h).  Answers are remembered for a while, under digests (auth.h): a pool of clients that
 * comes with one password is one question.  Of each network (login_throttle.h) one question waits,
 * so who has many does not hold up the others.  Any thread; one asks.
 */
#pragma once
#include "base/clock.h"
#include "base/slice.h"
#include "crypto/hmac.h"
#include "node/auth/sasl_exchange.h"
#include "types/client_addr.h"
#include <stdbool.h>
#include <stdint.h>

#define AUTH_LOOKUP_TEXT_MAX 512                 /* bytes of a name and a password */
#define AUTH_LOOKUP_KEEP     (60 * USEC_PER_SEC) /* who was right need not be asked about again */
#define AUTH_LOOKUP_KEEP_NO  USEC_PER_SEC        /* who was wrong; long enough for him to hear it */

enum auth_lookup_state { AUTH_LOOKUP_UNKNOWN, AUTH_LOOKUP_YES, AUTH_LOOKUP_NO };

struct auth_lookup_question {
    struct conn_addr from; /* who asked first */
    uint8_t  digest[HMAC_BYTES]; /* of both */
    uint16_t name_len, password_len;
    char     text[AUTH_LOOKUP_TEXT_MAX]; /* the name, then the password */
};

struct auth_lookup;

/* NULL without memory.  Gives. */
struct auth_lookup *auth_lookup_new(void);
/* NULL is fine. */
void auth_lookup_free(struct auth_lookup *i);

enum auth_lookup_state auth_lookup_cached(struct auth_lookup *i, const uint8_t digest[HMAC_BYTES],
                                          usec_t now);
/* Asks, now or when it is said again: look, and ask, when auth_lookup_count() has changed. */
void auth_lookup_ask(struct auth_lookup *i, const struct conn_addr *from,
                     const uint8_t digest[HMAC_BYTES], struct slice name, struct slice password);
/* Returns the queue for SASL mechanisms other than PLAIN.  The next two calls cover it as well. */
struct sasl_exchange_queue *auth_lookup_exchanges(struct auth_lookup *i);
/* How many answers came so far. */
uint64_t auth_lookup_count(const struct auth_lookup *i);

/* True if there are questions since it was last true: wake who asks. */
bool auth_lookup_is_pending(struct auth_lookup *i);
/* The next question, which is then to be answered; false: there is none. */
bool auth_lookup_next(struct auth_lookup *i, struct auth_lookup_question *ret);
void auth_lookup_answer(struct auth_lookup *i, bool yes, usec_t now);
