/*
 * rate_limit.h - limits how much each client address may use per unit of time.
 *
 * GCRA in a fixed-size count-min sketch. Entries are never evicted, so an attacker cannot reset its
 * limit by using more addresses. A salted hash picks one slot per row. An address that collides in
 * all rows shares the debt of others: 1 address in 1,100 while 1,000 are in debt.
 *
 * An IPv6 address stands for its /64, which one machine may own. All Unix sockets are one address.
 * Lock-free; any thread. Tested in t/unit/node/auth/auth.c and t/unit/node/session/udp_session.c.
 */
#pragma once
#include "base/clock.h"
#include "types/client_addr.h"
#include <stdatomic.h>
#include <stdint.h>

#define RATE_LIMIT_ROWS  2u
#define RATE_LIMIT_SLOTS 32768u /* in a row */

/* Starts zeroed, except for salt. */
struct rate_limit {
    uint64_t        salt; /* random, so that collisions are unpredictable */
    _Atomic int64_t clear[RATE_LIMIT_ROWS][RATE_LIMIT_SLOTS]; /* usec_t: when the debt ends */
};

/* Returns the time until the address has no debt. Each account of an address counts separately. */
usec_t rate_limit_wait(const struct rate_limit *d, const struct conn_addr *from, uint64_t account,
                       usec_t now);
void rate_limit_charge(struct rate_limit *d, const struct conn_addr *from, uint64_t account,
                       usec_t cost, usec_t now);
/* Forgets all debts. */
void rate_limit_clear(struct rate_limit *d);
