/*
 * guesses.h - limits wrong guesses of secrets, by address or by address and user.
 *
 * Each wrong guess is forgotten after a minute's share; who has used up a minute's worth waits.
 * dues.h says what an address is.  Of IPv6 somebody may have a whole network of 48 bits, which is
 * allowed 16 times as much together.  Lock-free; any thread.
 */
#pragma once
#include "node/dues.h"
#include <stdbool.h>

#define GUESSES_REMEMBERED 16384u /* wrong passwords */

/* Zeroed, then guesses_init(). */
struct guesses {
    struct dues      address, network;
    _Atomic uint64_t wrong[GUESSES_REMEMBERED];
};

/* One login attempt.  The digests are keyed, so a client cannot choose collisions. */
struct guess {
    const struct conn_addr *from;
    uint64_t                user;       /* digest of the name */
    uint64_t                password;   /* digest of name and password; 0: not known */
    int64_t                 per_minute; /* 0: no limit */
};

/* The salt is random, see dues.h. */
void guesses_init(struct guesses *g, uint64_t salt);
/* True if both are one address, of IPv6 one network of 48 bits. */
bool guesses_are_shared(const struct conn_addr *a, const struct conn_addr *b);

/* False: too many of the last minute were wrong, do not look at this one.  0 a minute: no limit. */
bool guesses_allow(const struct guesses *g, const struct conn_addr *from, int64_t per_minute,
                   usec_t now);
/* That one was wrong. */
void guesses_add(struct guesses *g, const struct conn_addr *from, int64_t per_minute, usec_t now);

/*
 * The same by address and user, counted apart from the above.  All users of an address together
 * have 16 times the limit.  A repeated wrong password counts once: it gains an attacker nothing,
 * and is what a client with an outdated password sends.
 */
bool guesses_allow_user(const struct guesses *g, const struct guess *guess, usec_t now);
void guesses_add_user(struct guesses *g, const struct guess *guess, usec_t now);
