/*
 * auth.h - who may use the node: names and passwords, and whether a client knows one of them.
 *
 * A node that has a struct auth lets nobody do anything who has not logged in (login.h).  It holds
 * no password: only digests, under a secret that ends with the process.  A check takes as long
 * whoever asks and however wrong he is.  Any thread.
 */
#pragma once
#include "base/clock.h"
#include "base/err.h"
#include "base/slice.h"
#include "types/client_addr.h"
#include <stdint.h>

#define AUTH_LOGINS_MAX   256
#define AUTH_LINE_MAX     512 /* bytes of "name:password" */
#define AUTH_SECRET_BYTES 32

enum auth_verdict {
    AUTH_OK,
    AUTH_PENDING,      /* nobody knows yet: check again when auth_lookup_count() has changed */
    AUTH_BAD_PASSWORD, /* the name is known, the password is not its own */
    AUTH_UNKNOWN_USER, /* nor is the name, which may be a password in the wrong place */
    AUTH_THROTTLED,    /* refused, after too many failures from that address (login_throttle.h) */
};

struct auth;
struct sasl_exchange_step;
struct auth_lookup; /* node/auth/auth_lookup.h */
struct auth_lookup_question;

/*
 * Lets nobody in yet.  The secret is random.  Takes elsewhere: who knows the users in the place of
 * a file; NULL: nobody.  NULL without memory.  Gives.
 */
struct auth *auth_new(const uint8_t secret[AUTH_SECRET_BYTES], struct auth_lookup **elsewhere);
/* What it took, or NULL. */
struct auth_lookup *auth_get_lookup(const struct auth *a);
/* NULL is fine. */
void auth_free(struct auth *a);

/*
 * Takes the logins of a file in the place of those that were: lines "name:password", the password
 * being all behind the first colon; empty lines are nothing.  Neither part is empty.  On failure
 * the old ones stay, and *d names the line, not what is in it.  *ret_count: how many there are.
 */
MUST_CHECK err_t auth_load(struct auth *a, struct slice text, unsigned *ret_count,
                           struct err_detail *d);
/* The same of a file as memcached's SASL reads it: what is in front of a further colon is one more
 * password, and counts. */
MUST_CHECK err_t auth_load_pwdb(struct auth *a, struct slice text, unsigned *ret_count,
                                struct err_detail *d);

/* Returns the verdict.  An address may try per_minute wrong passwords for each user; 0: any. */
enum auth_verdict auth_check(struct auth *a, const struct conn_addr *from, int64_t per_minute,
                             struct slice name, struct slice password, usec_t now);
/*
 * Answers the question that auth_lookup_next() gave.  A wrong guess counts here, once and whether
 * or not the client still waits for the answer: nobody guesses for nothing by leaving early.
 */
void auth_answer(struct auth *a, const struct auth_lookup_question *q, bool yes, int64_t per_minute,
                 usec_t now);
/*
 * Applies the same limit to the result of a SASL step (sasl_exchange.h), and counts a failure.
 * name is empty until the mechanism knows the user.
 */
void auth_limit_step(struct auth *a, struct sasl_exchange_step *step, struct slice name,
                     int64_t per_minute, usec_t now);
