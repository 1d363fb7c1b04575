/*
 * ring.h - maps keys to their owners by consistent hashing, and holds the ring's entries.
 *
 * struct ring_entries is the set that nodes agree on, with the latest entry of each node. struct
 * ring is an immutable lookup table built from it. Nodes with equal digests give every key the same
 * owners in the same order, on every kind of machine.
 *
 * Placements:
 * - native: 4,096 partitions (the hash's top 12 bits), weighted rendezvous hashing capped at 1.10
 *   times the fair share; owners are in distinct zones where possible
 * - ketama-weighted, ketama-oat: see ketama.h; ties are broken by (host, port)
 */
#pragma once
#include "base/err.h"
#include "base/slice.h"
#include "types/cluster.h"

/* -- the set ----------------------------------------------------------------------------------- */

#define RING_OPS_MAX   (CLUSTER_MEMBERS_MAX + 1) /* entries: one for each node, and the placement */
#define RING_STAMP_MAX (INT64_MAX / 2) /* leaves room to raise any accepted stamp */

struct ring_entries;
struct ring_entries *ring_entries_new(void);
void ring_entries_free(struct ring_entries *o);
/* Adds an owner, which calls ring_entries_free() in the same thread. Returns o; NULL is allowed. */
struct ring_entries *ring_entries_hold(struct ring_entries *o);
void ring_entries_clear(struct ring_entries *o);
/*
 * Merges an entry, ignoring the fields that its kind does not use. Returns true if the set changed.
 * Returns false if the entry is not newer or is invalid, the set is full, or memory runs out. The
 * next push/pull delivers a lost entry again.
 *
 * A full set evicts its oldest REMOVED entry, so that node churn cannot fill it. It rejects an even
 * older REMOVED entry.
 */
bool ring_entries_merge(struct ring_entries *o, const struct ring_entry *op);
/* Returns a copy with the changes merged; NULL is allowed for none. Returns NULL if out of memory.
 * The caller frees the result with ring_entries_free(). */
struct ring_entries *ring_entries_copy(const struct ring_entries *o,
                                       const struct ring_changes *changes);
uint32_t ring_entries_count(const struct ring_entries *o);
/* The same for equal sets, whatever order they were merged in; 0 for the empty one. */
uint64_t ring_entries_digest(const struct ring_entries *o);
/* Returns the i-th entry by node id, the placement first; i < count. Valid until the next merge. */
const struct ring_entry *ring_entries_at(const struct ring_entries *o, size_t i);
/* Moves *at to the next entry, from NULL to the first. Returns false after the last. The entries
 * must not change meanwhile. */
bool ring_entries_next(const struct ring_entries *o, const struct ring_entry **at);
/* Returns a node's entry (0: the placement), or NULL. Valid until the next merge. */
const struct ring_entry *ring_entries_find(const struct ring_entries *o, node_id node);

/* What the placement entry says beside the current placement and replicas. */
struct ring_terms {
    enum ring_placement next_placement; /* to which keys are to move */
    unsigned            next_replicas;
    uint32_t            rules; /* cluster_config_rules_digest(); 0: of an older release */
    bool                is_suspended; /* no keys move for now */
};

/* The terms are in the entry's proposer, which all releases keep and relay. NULL is allowed. */
struct ring_terms ring_entry_terms(const struct ring_entry *placement);
void ring_entry_set_terms(struct ring_entry *placement, struct ring_terms terms);

/* True if the entries have the same content. */
bool ring_entry_is_same(const struct ring_entry *a, const struct ring_entry *b);

/* Adds an entry, unless a later one for its node is there. Returns false if there is no room. */
bool ring_changes_add(struct ring_changes *c, const struct ring_entry *op);
/* Returns the change for a node, or NULL. */
const struct ring_entry *ring_changes_find(const struct ring_changes *c, node_id node);
bool ring_changes_are_same(const struct ring_changes *a, const struct ring_changes *b);

/* -- the table --------------------------------------------------------------------------------- */

#define RING_NO_NODE         0xffffu
#define RING_PARTITION_SHIFT 52  /* native: hash >> this is the partition */
#define RING_CAP_PERCENT     110 /* native: cap on a node's partitions, of its fair share */

struct ring_node {
    node_id     id;
    const char *host;   /* borrowed for ring_new() */
    uint16_t    port;   /* of clients */
    uint16_t    weight; /* 0: owns nothing */
    const char *zone;   /* borrowed; "" is a zone like any other */
    uint16_t    index;  /* returned by lookups; unique */
};

/* Immutable; any thread may look up. */
struct ring;
/* nodes may be in any order; count may be 0. Returns NULL if out of memory. Free with
 * ring_free(). */
struct ring *ring_new(enum ring_placement placement, unsigned replicas,
                      const struct ring_node *nodes, size_t count);
/* Adds a reference, which ring_free() drops. Both must be called by the same thread. */
struct ring *ring_hold(struct ring *r);
void ring_free(struct ring *r);

enum ring_placement ring_placement(const struct ring *r);
/* The first owner's index, or RING_NO_NODE.  hash: XXH3 of the key. */
uint16_t ring_owner(const struct ring *r, struct slice key, uint64_t hash);
/* Writes the owners in order. Returns their number: replicas, or less if there are fewer nodes. */
unsigned ring_owners(const struct ring *r, struct slice key, uint64_t hash,
                     uint16_t ret[CLUSTER_OWNERS_MAX]);
/*
 * The position of a key on the ring: its partition, or its hash by ketama.  It depends on the
 * placement alone, and keys of one position have the same owners.
 */
uint32_t ring_position(const struct ring *r, struct slice key, uint64_t hash);
/* As ring_owners(), for the keys of a position. */
unsigned ring_owners_at(const struct ring *r, uint32_t position, uint16_t ret[CLUSTER_OWNERS_MAX]);
/*
 * Returns the i-th position, i < ring_points(). Each key has the owners of one of these positions.
 * For several rings of one placement, the union of their positions covers every combination.
 */
uint32_t ring_position_at(const struct ring *r, size_t i);
/* Share of the hash space that a node is the first owner of, 0..1. */
double ring_share(const struct ring *r, uint16_t index);
/* Returns the number of ketama points, CLUSTER_PARTITIONS if native, or 0 for an empty ring. */
size_t ring_points(const struct ring *r);
