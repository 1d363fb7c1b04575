/*
 * ownership.h - finds the records that have to be compared with their primary's.
 *
 * A record may be outdated, or the only current one, if its key has moved or this node has missed
 * writes.  After such an event (struct view: past) the upkeep thread walks the store once and marks
 * these records as unverified.  It removes none: resync.h confirms or replaces them, and handoff.h
 * hands the rest to their primaries.  Records of keys that this node serves stay as they are.
 */
#pragma once
#include "cluster/view.h"
#include "node/core/worker.h"
#include "node/replication/handoff.h"
#include "types/command.h"

/* Where the upkeep thread is. */
struct ownership_cursor {
    uint64_t held_number; /* of the view it is about; 0: none yet */
    uint64_t cursor;
};

/* Before a command with a key is executed here, its hash filled.  The worker's thread. */
static inline void
ownership_check(struct worker *w, const struct command *c)
{
    if (__builtin_expect(w->unverified, 0)) {
        handoff_revive(w, c->key, c->hash);
    }
}

/*
 * Walks about budget buckets of the store.  Returns true if there is more to do now.  At the end
 * n->swept names the view, and control makes one without a past.  v is the node's newest view.
 * The upkeep thread, with its ctx.
 */
bool ownership_cleanup(struct node *n, const struct view *v, struct store_ctx *ctx,
                       struct ownership_cursor *walk, unsigned budget);
