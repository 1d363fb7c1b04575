/*
 * claim.h - says in one word that a key is being fetched, and until when.
 *
 * A table keeps each claim in a cell: near_table.h for the reads that a gateway has sent, and
 * refill_table.h for the values that clients compute. Other readers wait for the cell to change
 * (claim_wait.h). No answer depends on an open claim: it only saves work.
 *
 * Any thread; no lock. Tested in t/unit/node/core/refill_table.c and t/stress/near_table.c.
 */
#pragma once
#include "base/clock.h"
#include <stdatomic.h>
#include <stdint.h>

/* From the low end, a claim has 16 bits that the table may use, these flags, and its deadline. */
#define CLAIM_TAG       UINT64_C(0xffff)
#define CLAIM_AWAITED   (UINT64_C(1) << 16)
#define CLAIM_BARRED    (UINT64_C(1) << 17) /* no reader may wait or claim before the deadline */
#define CLAIM_RENEWABLE (UINT64_C(1) << 18) /* with BARRED: see refill_table.h */
#define CLAIM_VACANT    CLAIM_RENEWABLE     /* without BARRED: likewise */
#define CLAIM_SHIFT     19U
#define CLAIM_TICK      128 /* microseconds */

typedef _Atomic uint64_t claim_cell; /* 0: no claim */

enum claim_state { CLAIM_STATE_NONE, CLAIM_STATE_OPEN, CLAIM_STATE_BARRED };

/* Rounds the deadline up. bits: a tag and flags. */
static inline uint64_t
claim_of(usec_t deadline, uint64_t bits)
{
    return (uint64_t)(deadline / CLAIM_TICK + 1) << CLAIM_SHIFT | bits;
}

static inline usec_t
claim_deadline(uint64_t claim)
{
    return (usec_t)(claim >> CLAIM_SHIFT) * CLAIM_TICK;
}

static inline enum claim_state
claim_state(uint64_t claim, usec_t now)
{
    if (claim_deadline(claim) <= now) {
        return CLAIM_STATE_NONE;
    }
    return claim & CLAIM_BARRED ? CLAIM_STATE_BARRED : CLAIM_STATE_OPEN;
}

/* Returns false if the cell no longer has `seen`. */
static inline bool
claim_replace(claim_cell *cell, uint64_t seen, uint64_t claim)
{
    return atomic_compare_exchange_strong(cell, &seen, claim);
}

/* True if the cell has that claim, with CLAIM_AWAITED. */
static inline bool
claim_is_awaited(const claim_cell *cell, uint64_t claim)
{
    return atomic_load(cell) == (claim | CLAIM_AWAITED);
}

/* Sets CLAIM_AWAITED. Returns false if the claim has ended already. */
static inline bool
claim_await(claim_cell *cell, uint64_t claim)
{
    return claim_replace(cell, claim & ~CLAIM_AWAITED, claim | CLAIM_AWAITED) ||
           claim_is_awaited(cell, claim);
}
