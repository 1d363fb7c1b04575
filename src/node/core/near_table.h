/*
 * near_table.h - tells the workers of a gateway which keys are being written or fetched.
 *
 * Keys share stripes by their hash. A collision costs a read from the primary, and nothing else.
 *
 * A ticket names a period in which no write of the stripe was under way. A read takes one before it
 * is sent, and its reply may be used only while near_table_ticket() returns the same. So no reply
 * can hide a write, whichever thread or link has carried the two.
 *
 * A claim says that a read of the stripe is on its way. It ends with the reply or at its deadline.
 * No answer depends on claims: they only save requests.
 *
 * Any thread; no lock. Tested in t/unit/node/forward/near_read.c and t/stress/near_table.c.
 */
#pragma once
#include "base/clock.h"
#include <stdbool.h>
#include <stdint.h>

#define NEAR_TABLE_ALL      65536u /* in place of a stripe, for a write: all keys */
#define NEAR_TABLE_HITS_MAX 64u

struct near_table;

/* Returns NULL if out of memory. The caller frees the result with free(). */
struct near_table *near_table_new(void);

static inline unsigned
near_table_stripe(uint64_t hash)
{
    return (unsigned)(hash >> 16) % NEAR_TABLE_ALL;
}

/* Returns 0 while a write is under way. */
uint64_t near_table_ticket(const struct near_table *t, unsigned stripe);
/* Each beginning needs exactly one end. */
void near_table_begin_write(struct near_table *t, unsigned stripe);
void near_table_end_write(struct near_table *t, unsigned stripe);
/* Both at once. */
void near_table_invalidate(struct near_table *t, unsigned stripe);

enum near_claim_state { NEAR_CLAIM_NONE, NEAR_CLAIM_OPEN, NEAR_CLAIM_BARRED };

/* Returns the stripe's claim as it is now. It is 0, or above 1. */
uint64_t near_table_claim(const struct near_table *t, unsigned stripe);
usec_t near_table_deadline(uint64_t claim);
enum near_claim_state near_table_state(uint64_t claim, usec_t now);
/* Makes a claim. Returns false if the present one is no longer `seen`. */
bool near_table_take(struct near_table *t, unsigned stripe, uint64_t seen, usec_t deadline);
/* These two end a claim, and return the set of workers to wake. A bar lasts until its deadline. */
uint64_t near_table_release(struct near_table *t, unsigned stripe);
uint64_t near_table_bar(struct near_table *t, unsigned stripe, usec_t deadline);

/* Has the worker woken when that open claim ends. Returns false if it has ended already. */
bool near_table_await(struct near_table *t, uint64_t claim, unsigned worker);
/* True if the awaited claim has not been released. */
bool near_table_is_awaited(const struct near_table *t, uint64_t claim);
/* Call when none of the worker's clients waits any more. */
void near_table_leave(struct near_table *t, unsigned worker);

/* Counts a read from a copy. Returns about their number since the stripe's last release, up to
 * NEAR_TABLE_HITS_MAX. */
unsigned near_table_count_hit(struct near_table *t, unsigned stripe);
