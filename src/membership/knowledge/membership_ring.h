/*
 * membership_ring.h - holds the ring in use, where it comes from, and the latest view of it.
 *
 * The ring is either agreed by the voters, or a draft of such a ring (membership_votes.h), or made
 * of facts (membership_facts.h). Those parts decide, and membership_entries.h acts on a change.
 */
#pragma once
#include "membership/shared/membership_outbox.h"

/* added to a ring entry's stamp when the majority replaces the entry */
#define MEMBERSHIP_VERDICT_STEP 64

/* c->ops, c->digest and c->view belong to this part too. */
struct membership_ring {
    usec_t changed_at;
    struct vote_ring agreed;   /* the voters' ring that the entries come from */
    uint64_t draft;            /* how often they have been changed without the voters */
    uint64_t drafts_ended;     /* how often the voters' ring has replaced a draft */
    bool uses_facts;           /* the entries are gossiped one by one instead */
    struct vote_ring replaced; /* the latest agreed ring that facts have replaced */
    uint64_t view_digest;      /* of the entries that c->view was built from */
    uint64_t applied_digest;   /* the same of the view that all threads have applied */
};

typedef bool membership_node_fn(const struct membership *c, const struct view_node *n);

/* Changes one entry if op is later. Returns false if it is not. */
bool membership_ring_merge(struct membership *c, const struct ring_entry *op);
/* Takes ownership of the entries, and returns the former ones. The caller frees those. */
struct ring_entries *membership_ring_replace(struct membership *c, struct ring_entries *next);
/* Notes that an entry has changed, and asks for a view. */
void membership_ring_on_change(struct membership *c, usec_t now);
/* The next entries are those of the voters' latest ring, or a draft with that number. */
void membership_ring_use_votes(struct membership *c, uint64_t draft);
/* Begins or ceases to use facts. Afterwards any agreed ring counts as new. */
void membership_ring_use_facts(struct membership *c, bool on);
/* Notes a ring that facts have replaced on some node. */
void membership_ring_note_replaced(struct membership *c, const struct vote_ring *r);
/* Replaces c->view, and takes ownership of v. is_built: from the entries in use; else a copy. */
void membership_ring_set_view(struct membership *c, struct view *v, bool is_built);
/* Call after each report of the workers. */
void membership_ring_on_progress(struct membership *c);
/* Returns a digest of the agreed ring and the draft in use; 0 if there is no agreed ring. */
uint64_t membership_ring_origin_digest(const struct membership *c);
/* Returns the replication factor. */
unsigned membership_replicas(const struct membership *c);
/* True if the level quorum is in use, and some keys may lack a quorum that re-replication would
 * restore. without_self: once this node has stopped. */
bool membership_ring_lacks_quorum(const struct membership *c, bool without_self);
/* True if the node is in the ring, and has not been replaced. */
bool membership_ring_has_place(const struct membership *c, const struct view_node *n);
/* True if for some keys `serves` holds for no owner, and `has`, unless it is NULL, for one. */
bool membership_ring_strands(const struct membership *c, membership_node_fn *has,
                             membership_node_fn *serves);
/* True if a failover of the dead nodes would leave some keys without an owner that serves. */
bool membership_ring_leaves_orphans(const struct membership *c);

/* Returns a node's ring entry, or NULL if it is not in the ring. */
static inline const struct ring_entry *
membership_entry(const struct membership *c, node_id id)
{
    const struct ring_entry *op = ring_entries_find(c->ops, id);

    return op && op->kind == RING_ENTRY_MEMBER ? op : NULL;
}

static inline const struct ring_entry *
membership_self_entry(const struct membership *c)
{
    return membership_entry(c, c->self.id);
}

/* True if this node follows an agreed ring. */
static inline bool
membership_is_voted(const struct membership *c)
{
    return !c->ring->uses_facts && consensus_status(c->consensus)->ring.generation != 0;
}

/* True if only a minority claims that the node does not serve. */
static inline bool
membership_entry_is_disputed(const struct ring_entry *op)
{
    return op && op->kind == RING_ENTRY_MEMBER &&
           (op->state == RING_SYNCING_DISPUTED || op->state == RING_REPLACED_DISPUTED);
}

static inline bool
membership_entry_is_joining(const struct ring_entry *op)
{
    return op && op->kind == RING_ENTRY_MEMBER && op->state == RING_JOINING;
}

/* True if the entry made its node the primary of some keys. */
static inline bool
membership_entry_is_held(const struct ring_entry *op)
{
    return (cluster_entry_is_serving(op) || membership_entry_is_disputed(op)) && op->weight > 0;
}
