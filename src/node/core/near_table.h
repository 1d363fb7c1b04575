/*
 * near_table.h - tells the workers of a gateway which keys are being written or fetched.
 *
 * Keys share stripes by their hash. A collision costs a read from the primary, and nothing else.
 *
 * A ticket names a period in which no write of the stripe was under way. A read takes one before it
 * is sent, and its reply may be used only while near_table_ticket() returns the same. So no reply
 * can hide a write, whichever thread or link has carried the two.
 *
 * A claim (claim.h) says that a read of the stripe is on its way. It ends with the reply or at its
 * deadline.
 *
 * Any thread; no lock. Tested in t/unit/node/forward/near_read.c and t/stress/near_table.c.
 */
#pragma once
#include "node/core/claim.h"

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

/* Returns the place of the stripe's claim. */
claim_cell *near_table_cell(struct near_table *t, unsigned stripe);
/* These two end a claim, and return true if it was awaited. A bar lasts until its deadline. */
bool near_table_release(struct near_table *t, unsigned stripe);
bool near_table_bar(struct near_table *t, unsigned stripe, usec_t deadline);

/* Notes that a client of this gateway has taken a lock, no later than that time. */
void near_table_note_lock(struct near_table *t, usec_t at);
/* Returns the latest such time, or 0. */
usec_t near_table_locked_at(const struct near_table *t);

/* Counts a read from a copy. Returns about their number since the stripe's last release, up to
 * NEAR_TABLE_HITS_MAX. */
unsigned near_table_count_hit(struct near_table *t, unsigned stripe);
