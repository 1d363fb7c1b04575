/*
 * auth.h - authenticates clients by user name and password.
 *
 * A node that has a struct auth accepts logins (login.h). It stores no passwords, only digests
 * keyed with a per-process secret. The time of a check does not depend on its result. Any thread.
 */
#pragma once
#include "base/clock.h"
#include "base/err.h"
#include "base/slice.h"
#include "settings/login_names.h"
#include "types/client_addr.h"
#include <stdint.h>

#define AUTH_SECRET_BYTES 32

enum auth_verdict {
    AUTH_OK,
    AUTH_PENDING,      /* check again when auth_lookup_count() has changed */
    AUTH_BAD_PASSWORD, /* the user exists */
    AUTH_UNKNOWN_USER, /* never log the name: it may be a misplaced password */
    AUTH_THROTTLED,    /* refused, after too many failures from that address (login_throttle.h) */
};

struct auth_loaded {
    unsigned count;   /* passwords that are valid now */
    unsigned removed; /* passwords that are no longer valid, of users that still exist */
};

struct auth;
struct sasl_exchange_step;
struct auth_lookup; /* node/auth/auth_lookup.h */
struct auth_lookup_question;

/* Creates an empty user list. secret must be random. elsewhere: an external user database, or
 * NULL; owned by the result. Returns NULL if out of memory. Free with auth_free(). */
struct auth *auth_new(const uint8_t secret[AUTH_SECRET_BYTES], struct auth_lookup **elsewhere);
/* Returns the external user database, or NULL. */
struct auth_lookup *auth_get_lookup(const struct auth *a);
/* NULL is allowed. */
void auth_free(struct auth *a);

/*
 * Replaces the users with the "name:password" lines of text, on one thread at a time. The
 * password is everything after the first colon. Neither part may be empty. Skips empty lines,
 * and those that start with "#". On failure the old users stay, and *d has the line number but not
 * the content.
 */
MUST_CHECK err_t auth_load(struct auth *a, struct slice text, struct auth_loaded *ret,
                           struct err_detail *d);
/* The same for memcached's SASL password file: the text before each further colon counts as one
 * more password. */
MUST_CHECK err_t auth_load_pwdb(struct auth *a, struct slice text, struct auth_loaded *ret,
                                struct err_detail *d);

/* Returns the verdict.  An address may try per_minute wrong passwords for each user; 0: any. */
enum auth_verdict auth_check(struct auth *a, const struct conn_addr *from, int64_t per_minute,
                             struct slice name, struct slice password, usec_t now);
/* True if the loaded file has this user. */
bool auth_has_user(struct auth *a, struct slice name);
/* True if the file no longer has a user that has logged in. a may be NULL, and name empty. */
bool auth_has_removed(struct auth *a, struct slice name);
/* Returns the name of each of its lines, as an interned list (settings/login_names.h). Returns NULL
 * without a file. NULL is allowed. */
const char *auth_users(const struct auth *a);
/* Answers the query from auth_lookup_next(). Counts a failure once, even if the client has
 * disconnected, so that closing early does not evade the rate limit. */
void auth_answer(struct auth *a, const struct auth_lookup_question *q, bool yes, int64_t per_minute,
                 usec_t now);
/*
 * Applies the same limit to the result of a SASL step (sasl_exchange.h), and counts a failure.
 * name is empty until the mechanism knows the user.
 */
void auth_limit_step(struct auth *a, struct sasl_exchange_step *step, struct slice name,
                     int64_t per_minute, usec_t now);
