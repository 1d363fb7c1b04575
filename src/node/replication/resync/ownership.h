/*
 * ownership.h - marks records as unverified after a ring change or missed updates.
 *
 * Such a record may be outdated, or the only current one. The maintenance thread walks the store
 * once for each event (struct view: past). resync.h verifies or replaces the records, and handoff.h
 * hands the rest to their primaries. Records of keys that this node serves stay as they are. The
 * walk removes only what this node has copied for a next ring that was given up; a tombstone then
 * stands for a recent value.
 *
 * The same walk ranks the records by their new roles (copy_role.h). It skips the groups of keys in
 * which, by their partitions, no record needs either.
 *
 * When the node begins to serve, this module has the store date its items for eviction.
 *
 * Tested in t/unit/node/forward/forward.c and in the simulator (t/sim).
 */
#pragma once
#include "cluster/view.h"
#include "node/core/worker.h"
#include "node/replication/resync/handoff.h"
#include "types/command.h"

/* Position of the walk. */
struct ownership_cursor {
    uint64_t held_number; /* of the walk's view; 0: none yet */
    uint64_t cursor;
    uint64_t roles_ring;  /* ring_number of the walk that adapts copies to it (copy_role.h) */
    unsigned groups;      /* that the walk has to look at (store_group_of()); 0: none is due */
    unsigned postponed;   /* groups to look at again; see COPY_REVIEW_POSTPONED */
    bool     has_marked;  /* a walk has marked the records of the files */
    bool     has_served;  /* in the last view */
    uint8_t  role[CLUSTER_PARTITIONS]; /* enum copy_role in that ring */
};

/* Call before executing a command with a key; c->hash must be set. The worker's thread. */
static inline void
ownership_check(struct worker *w, const struct command *c)
{
    if (__builtin_expect(w->unverified, 0)) {
        (void)handoff_revive(w, c->key, c->hash, 0);
    }
}

/*
 * Walks about budget buckets of the store. Returns true if there is more to do now. Sets n->swept
 * at the end, upon which membership builds a view without a past. v is the node's newest view. The
 * maintenance thread, with its ctx.
 */
bool ownership_cleanup(struct node *n, const struct view *v, struct store_ctx *ctx,
                       struct ownership_cursor *walk, unsigned budget);
