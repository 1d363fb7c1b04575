/*
 * replica_heat.h - samples the primary's reads, and tells replicas which keys deserve a copy.
 *
 * Only the primary sees reads. It counts a sample of them (key_heat.h): one in 16, and up to all
 * while the store evicts. At a hit of a hot key it sends a hint, and again after 16 s or when an
 * eighth of the memory has been written. The replica counts the hint as a read, or fetches the key
 * (copy_fetch.h). Replicas after the first get only the hottest keys. At all and quorum every key
 * counts as hot.
 *
 * For some hits it also asks whether the next primary has the key. That measures what the death
 * of this node would cost.
 *
 * All calls: the worker's thread. Tested in t/unit/node/replication/copies/replica_heat.c.
 */
#pragma once
#include "node/core/worker.h"
#include "types/command.h"

struct peers;

/* Returns the state for a worker's peers; NULL if out of memory. Free it with free(). */
struct replica_heat *replica_heat_new(void);

/* The slow path of replica_heat_read(). */
void replica_heat_note(struct worker *w, const struct command *c, uint32_t bytes);

/* Call when a command has looked its key up. bytes: the item's size; 0: a miss. Costs one
 * decrement unless the read is sampled. */
static inline void
replica_heat_read(struct worker *w, const struct command *c, uint32_t bytes)
{
    if (__builtin_expect(--w->hint_in == 0, 0)) {
        replica_heat_note(w, c, bytes);
    }
}

/* Adapts the rate of samples and the threshold of hot keys. */
void replica_heat_run(struct peers *p, usec_t now);
