/*
 * copy_role.h - decides what a key's record is to a node: its own, or a copy of some kind.
 *
 * While memory lasts, a replica stores every record. In a full cache it keeps
 *
 *   - at level one, the keys that their primary reports as hot (replica_heat.h),
 *   - at all and quorum, every key for as long as the primary has it (copy_keep.h).
 *
 * Any other copy is spare: it is evicted first, and declined if there is no room. The store does
 * neither while its pool is below its reserve.
 *
 * Invariant: a new record stays new until its primary has had its last change. After a split it may
 * be the only record of a write or touch, and the note of its eviction would remove the primary's
 * older one too. So it does not become spare, and its offer (resync/handoff.h) says that it is new.
 * Neither does a new record from before the split become spare, until this node has compared.
 *
 * Any thread. Tested in t/unit/node/replication/copies/copy_role.c and full_cluster.c.
 */
#pragma once
#include "cluster/view.h"
#include "node/core/node.h"
#include "store/store_replication.h"
#include "types/record.h"

#define COPY_ROLE_FURTHER_HEAT 4.0f /* key_heat_of() of a key with a copy on every replica */

/* True if the node at that index is the key's primary, or is next: when it has resynced, when the
 * ring has changed, or when the owners before it have stopped as announced. */
bool copy_role_leads(const struct view *v, uint16_t index, struct slice key, uint64_t hash);

enum copy_role { COPY_ROLE_NONE, COPY_ROLE_LEADS, COPY_ROLE_COPY, COPY_ROLE_COPY_OF_OLDER };
/* Returns all that the view contributes to copy_role_review(). */
enum copy_role copy_role_of(const struct view *v, struct slice key, uint64_t hash);
/* The same, but assumes that this node stores the key. Never returns NONE. */
enum copy_role copy_role_as_owner(const struct view *v, struct slice key, uint64_t hash);

/* What a primary knows of a replica. */
struct copy_role_replica {
    bool is_full; /* it declines spare copies */
    bool is_next; /* it is the first one that is not given up */
};

/* Adapts a write at level one to the replica at that index. The highest heat then means that the
 * key is hot. A cold key's value is left out if the replica would decline it. */
void copy_role_adapt_write(const struct node *n, const struct view *v, uint16_t index,
                           struct record *r, struct copy_role_replica to);

/* True if one of this node's records deserves a copy in a full cache at level one. */
bool copy_role_is_hot(const struct node *n, const struct store_record *r, uint64_t hash);

/* True until this node has compared its records with their primaries after missed writes. */
static inline bool
copy_role_is_unsettled(const struct view *v)
{
    return v->has_missed || v->lacks;
}

/* True if one of this node's records is new, and its primary may lack its last write or touch. */
bool copy_role_may_be_sole(const struct node *n, const struct view *v,
                           const struct store_record *r);

enum copy_review {
    COPY_REVIEW_KEPT,
    COPY_REVIEW_SPARE,     /* it has become spare */
    COPY_REVIEW_POSTPONED, /* review it again once copy_role_is_unsettled() is false */
};

/* Adapts a stored record to a new ring. */
enum copy_review copy_role_review(const struct node *n, const struct view *v, struct store_ctx *ctx,
                                  const struct store_record *r);
