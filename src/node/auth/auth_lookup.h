/*
 * auth_lookup.h - queues password queries to an external user database and caches the results.
 *
 * The database may block, so the login is deferred until the result arrives (login.h). Results are
 * cached by digest (auth.h): a connection pool with one password causes one query. Each network
 * (login_throttle.h) has at most one query queued and cannot starve the others.
 *
 * Any thread; a single thread runs the queries. Tested in t/unit/node/auth/auth.c.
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
#define AUTH_LOOKUP_KEEP     (60 * USEC_PER_SEC) /* cache time of a success */
#define AUTH_LOOKUP_KEEP_NO  USEC_PER_SEC        /* of a failure; long enough to send the reply */

enum auth_lookup_state { AUTH_LOOKUP_UNKNOWN, AUTH_LOOKUP_YES, AUTH_LOOKUP_NO };

struct auth_lookup_question {
    struct conn_addr from; /* the first client that asked */
    uint8_t  digest[HMAC_BYTES]; /* of name and password */
    uint16_t name_len, password_len;
    char     text[AUTH_LOOKUP_TEXT_MAX]; /* the name, then the password */
};

struct auth_lookup;

/* Returns NULL if out of memory. */
struct auth_lookup *auth_lookup_new(void);
/* NULL is allowed. */
void auth_lookup_free(struct auth_lookup *i);

enum auth_lookup_state auth_lookup_cached(struct auth_lookup *i, const uint8_t digest[HMAC_BYTES],
                                          usec_t now);
/* Queues a query if possible. Check the cache and retry when auth_lookup_count() has changed. */
void auth_lookup_ask(struct auth_lookup *i, const struct conn_addr *from,
                     const uint8_t digest[HMAC_BYTES], struct slice name, struct slice password);
/* Returns the queue for SASL mechanisms other than PLAIN.  The next two calls cover it as well. */
struct sasl_exchange_queue *auth_lookup_exchanges(struct auth_lookup *i);
/* Returns the number of results so far. */
uint64_t auth_lookup_count(const struct auth_lookup *i);

/* True if queries were queued since it last returned true: wake the query thread. */
bool auth_lookup_is_pending(struct auth_lookup *i);
/* Copies the next query, which the caller must answer. Returns false if there is none. */
bool auth_lookup_next(struct auth_lookup *i, struct auth_lookup_question *ret);
void auth_lookup_answer(struct auth_lookup *i, bool yes, usec_t now);
