/*
 * miss_causes.h - estimates why reads miss, for "stats prefixes".
 *
 * The store names the cause for a sample of the misses.  Where it may have forgotten the cause,
 * the miss counts as old.  A sample of the keys is never forgotten, and the old misses of a prefix
 * are split like those of its sampled keys.
 *
 * All calls: the worker's thread.  Tested in t/scenarios/miss_causes.py.
 */
#pragma once
#include "node/core/worker.h"
#include "store/store_explain.h"

/* The slow paths of miss_causes_count(). */
void miss_causes_sample_key(struct worker *w, const struct command *c);
void miss_causes_sample(struct worker *w, const struct command *c);

/* Counts a read that has just missed in this node's store. */
static inline void
miss_causes_count(struct worker *w, const struct command *c)
{
    if (store_explain_samples(c->hash)) {
        miss_causes_sample_key(w, c);
    }
    if (sampler_is_due(&w->samplers.misses)) {
        miss_causes_sample(w, c);
    }
}

/* True if the node has recently begun with items from files or other nodes.  It then cannot tell a
 * key that was never stored from one that went before. */
bool miss_causes_lack_history(const struct worker *w);
/* Moves the old misses in the figures of a prefix to their likely causes. */
void miss_causes_resolve(double *own, bool lacks_history);
