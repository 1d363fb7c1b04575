/*
 * replica_heat.h - tells replicas which keys are read often, so that they do not evict them.
 *
 * Only the primary sees reads, so replicas would evict hot keys and miss them after a failover. The
 * primary samples about one hit in 16 and sends the hashes once a second. Replicas count each as an
 * access. Hints are best effort: those that do not fit are dropped.
 *
 * All calls: the worker's thread.
 */
#pragma once
#include "node/core/worker.h"
#include "types/command.h"

struct peers;

#define REPLICA_HEAT_BYTES 16384u /* a second to each node, from all workers together */

/* The slow path of replica_heat_hit(). */
void replica_heat_note(struct worker *w, const struct command *c);

/* Call on a hit. Costs one decrement unless the hit is sampled. */
static inline void
replica_heat_hit(struct worker *w, const struct command *c)
{
    if (__builtin_expect(--w->hint_in == 0, 0)) {
        replica_heat_note(w, c);
    }
}

/* Sends the samples, at most once a second. */
void replica_heat_flush(struct peers *p, usec_t now);
