/*
 * stampedes.h - counts the stores of keys that many clients have missed and then computed at once.
 *
 * A sampled miss makes the node watch its key.  Later samples estimate the key's misses, and its
 * stores are counted exactly.  A store is redundant if it closely follows the one that created the
 * key, and an earlier miss accounts for it.  So writes without reads count nothing, nor do reads
 * without writes.  The time from the first miss to the creation is taken for that of the
 * computation. The counts go to prefix_traffic.h, and so do the waits of node/core/refill.h.
 *
 * The workers share the table without a lock.  A race can only make a count inexact.
 *
 * All calls: the worker's thread.  Tested in t/cluster/stampede_finding.py.
 */
#pragma once
#include "node/core/node.h"
#include "node/core/worker.h"

#define STAMPEDES_SLOTS 4096u

/* Starts zeroed.  A key's hash selects its slot. */
struct stampedes {
    _Atomic uint16_t tag[STAMPEDES_SLOTS]; /* apart from the rest, because each store reads one */
    struct stampedes_key {
        _Atomic usec_t watched, created; /* times of the first sample, and of the last creation */
        _Atomic usec_t missed;           /* of the first miss since that creation; 0: none */
        _Atomic usec_t missed_last;
        _Atomic usec_t took;       /* from the first miss to that creation */
        _Atomic int32_t misses;    /* estimated ones that no store has answered yet */
        _Atomic uint16_t rewrites; /* stores since the creation */
        _Atomic int16_t chances;   /* samples of other keys that do not get the slot */
    } key[STAMPEDES_SLOTS];
};

static inline uint16_t
stampedes_tag(uint64_t hash)
{
    return (uint16_t)(hash >> 16);
}

/* Counts a sampled miss, which stands for `weight` misses. */
void stampedes_count_miss(struct worker *w, uint64_t hash, uint32_t weight);
/* Counts a read that has waited for its missing key. */
void stampedes_count_wait(struct worker *w, struct slice key, bool is_saved);
/* The slow path of stampedes_count_store(). */
void stampedes_note_store(struct worker *w, const struct command *c, bool was_present);

/* Counts a set or an add, even if it fails. */
static inline void
stampedes_count_store(struct worker *w, const struct command *c, bool was_present)
{
    uint16_t tag = atomic_load_explicit(&w->node->stampedes->tag[c->hash % STAMPEDES_SLOTS],
                                        memory_order_relaxed);

    if (__builtin_expect(tag == stampedes_tag(c->hash), 0)) {
        stampedes_note_store(w, c, was_present);
    }
}
