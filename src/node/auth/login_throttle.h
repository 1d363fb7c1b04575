/*
 * login_throttle.h - limits wrong guesses of secrets, by address or by address and user.
 *
 * Each wrong guess is forgotten after a minute's share; who has used up a minute's worth waits.
 * rate_limit.h says what an address is.  Of IPv6 somebody may have a whole network of 48 bits,
 * which is allowed 16 times as much together.  Lock-free; any thread.
 */
#pragma once
#include "node/auth/rate_limit.h"
#include <stdbool.h>

#define LOGIN_THROTTLE_REMEMBERED 16384u /* wrong passwords */

/* Zeroed, then login_throttle_init(). */
struct login_throttle {
    struct rate_limit address, network;
    _Atomic uint64_t  wrong[LOGIN_THROTTLE_REMEMBERED];
};

/* One login attempt.  The digests are keyed, so a client cannot choose collisions. */
struct guess {
    const struct conn_addr *from;
    uint64_t                user;       /* digest of the name */
    uint64_t                password;   /* digest of name and password; 0: not known */
    int64_t                 per_minute; /* 0: no limit */
};

/* The salt is random, see rate_limit.h. */
void login_throttle_init(struct login_throttle *g, uint64_t salt);
/* True if both are one address, of IPv6 one network of 48 bits. */
bool login_throttle_same_network(const struct conn_addr *a, const struct conn_addr *b);

/* False: too many of the last minute were wrong, do not look at this one.  0 a minute: no limit. */
bool login_throttle_allow(const struct login_throttle *g, const struct conn_addr *from,
                          int64_t per_minute, usec_t now);
/* That one was wrong. */
void login_throttle_fail(struct login_throttle *g, const struct conn_addr *from, int64_t per_minute,
                         usec_t now);

/*
 * The same by address and user, counted apart from the above.  All users of an address together
 * have 16 times the limit.  A repeated wrong password counts once: it gains an attacker nothing,
 * and is what a client with an outdated password sends.
 */
bool login_throttle_allow_user(const struct login_throttle *g, const struct guess *guess,
                               usec_t now);
void login_throttle_fail_user(struct login_throttle *g, const struct guess *guess, usec_t now);
