/*
 * rate_limit.h - what an address has had of something that each gets an even amount of by time.
 *
 * What it takes becomes a debt in time, which passes by itself.  The table has a fixed size and
 * nothing in it is given up for something new, so nobody gets rid of his debt by making more of it
 * from elsewhere.  The price: an address has a place in each row, by chance that outsiders cannot
 * help along, and if others are in all of them owes what they do.  1,000 who are in debt do that to
 * one address of 1,100.
 *
 * An address of IPv6 stands for its network of 64 bits, because one machine has all of it.  Unix
 * sockets are one address.  Lock-free; any thread.
 */
#pragma once
#include "base/clock.h"
#include "types/client_addr.h"
#include <stdatomic.h>
#include <stdint.h>

#define RATE_LIMIT_ROWS  2u
#define RATE_LIMIT_SLOTS 32768u /* in a row */

/* Zeroed but for salt: nobody owes anything. */
struct rate_limit {
    uint64_t        salt; /* random: decides who shares a place */
    _Atomic int64_t clear[RATE_LIMIT_ROWS][RATE_LIMIT_SLOTS]; /* usec_t: when all is paid */
};

/* How long it takes until the address owes nothing.  Each account of an address counts apart. */
usec_t rate_limit_wait(const struct rate_limit *d, const struct conn_addr *from, uint64_t account,
                       usec_t now);
void rate_limit_charge(struct rate_limit *d, const struct conn_addr *from, uint64_t account,
                       usec_t cost, usec_t now);
