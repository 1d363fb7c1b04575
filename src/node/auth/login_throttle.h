/*
 * login_throttle.h - rate-limits failed logins, by address or by address and user.
 *
 * The allowance refills evenly, with a burst of one minute's worth. rate_limit.h defines an
 * address. One attacker may own an IPv6 /48, so each /48 is limited to 16 times the rate.
 *
 * Lock-free; any thread. Tested in t/unit/node/auth/auth.c.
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
/* True if both are the same address, or in the same IPv6 /48. */
bool login_throttle_same_network(const struct conn_addr *a, const struct conn_addr *b);

/* Returns false if the attempt must be refused unchecked. per_minute 0: no limit. */
bool login_throttle_allow(const struct login_throttle *g, const struct conn_addr *from,
                          int64_t per_minute, usec_t now);
/* Counts a failed attempt. */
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
