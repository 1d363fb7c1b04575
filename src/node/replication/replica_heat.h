/*
 * replica_heat.h - what is read often here is told to the other nodes that hold it.
 *
 * Of those that hold a key only one executes its reads.  To the others all keys are equally cold:
 * short of memory they would evict what is asked for most, and miss it when it is their turn to
 * act.  So about one of 16 hits is noted for each of them, and once a second they are sent the
 * hashes, by which they count an access.  Nothing depends on a hint: what does not fit is dropped.
 *
 * All calls: the worker's thread.
 */
#pragma once
#include "node/core/worker.h"
#include "types/command.h"

struct peers;

#define REPLICA_HEAT_BYTES 16384u /* a second to each node, from all workers together */

/* Notes a hit for the others: see replica_heat_hit(). */
void replica_heat_note(struct worker *w, const struct command *c);

/* A get found its key.  All but a few pay a decrement; where there is nobody to be told, all. */
static inline void
replica_heat_hit(struct worker *w, const struct command *c)
{
    if (__builtin_expect(--w->hint_in == 0, 0)) {
        replica_heat_note(w, c);
    }
}

/* Sends what was noted, if that was not done for a second. */
void replica_heat_flush(struct peers *p, usec_t now);
