/*
 * refill_held.h - remembers the claims that a worker's connections hold, to end them at a close.
 *
 * The notes lie in a ring, and those of one connection form a list. New notes overwrite the oldest.
 * A claim without a note ends only with its write or at its deadline.
 *
 * All calls: the worker's thread. Tested in t/unit/node/core/refill_held.c.
 */
#pragma once
#include "base/clock.h"
#include "base/slice.h"
#include "types/cluster.h"

#define REFILL_HELD_BYTES (512U << 10) /* about 7,500 notes with keys of 30 bytes */

struct refill_held;

struct refill_held_claim {
    uint64_t word;   /* as the primary has given it */
    usec_t until;    /* its deadline, by the worker's clock */
    node_id primary; /* 0: this node */
    struct slice key;
};

/* Returns NULL if out of memory. The caller frees the result with free(). */
struct refill_held *refill_held_new(void);
/* Adds a claim to a connection's list. An empty list is 0. The key has at most KEY_MAX bytes. */
void refill_held_add(struct refill_held *h, uint64_t *list, const struct refill_held_claim *claim);
/* Takes the newest claim off the list. Returns false if none is left. The key is valid until the
 * next refill_held_add(). */
bool refill_held_take(const struct refill_held *h, uint64_t *list, struct refill_held_claim *ret);
