/*
 * claim_wait.h - lets a reader wait until a claim ends (claim.h), on any worker.
 *
 * The reader shares nothing with the claim's holder, which may close or fail. It looks at its key
 * again afterwards, so a wait may end early without harm.
 *
 * All calls: the worker's thread. Tested in t/unit/node/forward/near_read.c and refill_read.c.
 */
#pragma once
#include "node/core/claim.h"
#include "node/core/deferred.h"

#define CLAIM_WAITS_MAX 4096U /* of one worker */

/* May be the first member of a larger state. */
struct claim_wait {
    struct deferred deferred; /* its target is unused */
    struct claim_wait *next;
    const claim_cell *cell;
    uint64_t claim;
    usec_t until; /* may be lowered with claim_wait_cut() */
    /* Called once when the wait ends, unless its client has closed. */
    void (*on_end)(struct claim_wait *wait);
};

static inline bool
claim_wait_has_room(const struct worker *w)
{
    return w->claims.count < CLAIM_WAITS_MAX;
}

/* Begins a wait, with a state of so many bytes. It ends with the claim, or at the claim's deadline.
 * The caller sets on_end. Returns NULL if there are too many waits, or no memory. */
struct claim_wait *claim_wait_new(struct client *d, claim_cell *cell, uint64_t claim, size_t bytes);
/* Ends the wait by that time. */
void claim_wait_cut(struct claim_wait *wait, usec_t until);
/* An on_end for a client that is blocked. It runs its command again. */
void claim_wait_unblock(struct claim_wait *wait);

/* Call after ending a claim with CLAIM_AWAITED. The driver wakes other workers: worker.wakes. */
void claim_wait_wake(struct worker *w);
/* Returns when claim_wait_poll() has work, or INT64_MAX. A time may be in the past. */
static inline usec_t
claim_wait_due(const struct worker *w)
{
    if (w->claims.first == NULL) {
        return INT64_MAX;
    }
    return atomic_load(&w->claims.is_armed) ? w->claims.due : w->now;
}
/* Ends the waits that are over. No session may be running. */
void claim_wait_poll(struct worker *w);
