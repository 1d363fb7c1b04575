/*
 * view_quorum.h - tracks which keys a node may serve at level quorum, from view to view.
 *
 * Keys are grouped by their position on the ring. A group is a partition of the native placement.
 * With ketama it is an equal range of hashes, and a change to any of its keys counts for all.
 */
#pragma once
#include "cluster/view.h"

/* Returns the group of a key. */
unsigned view_quorum_group(const struct view *v, struct slice key, uint64_t hash);
/* True if at most half of the owners of some group serve. A new node takes it for orphaned. */
bool view_quorum_lacks_majority(const struct view *v);

static inline bool
view_quorum_has(const uint64_t bits[VIEW_QUORUM_WORDS], unsigned group)
{
    return (bits[group / 64] >> group % 64 & 1) != 0;
}

static inline bool
view_quorum_has_any(const uint64_t bits[VIEW_QUORUM_WORDS])
{
    uint64_t any = 0;

    for (unsigned i = 0; i < VIEW_QUORUM_WORDS; i++) {
        any |= bits[i];
    }
    return any != 0;
}

/* Updates the groups of v, which were copied from the view before. Returns true if
 * this node owns a group that is no longer orphaned. */
bool view_quorum_follow(struct view *v, const struct view *before);
/* For a node that gets keys without having copied them: orphans those of its new groups in which at
 * most half of the owners serve. An owner that does not serve may have their only records. */
void view_quorum_orphan_gains(struct view *v, const struct view *before);
/* Adds the groups with keys that this node owns either in v, in one of its two rings, or in the
 * current ring of `before`, but not in both views. */
void view_quorum_differ(uint64_t bits[VIEW_QUORUM_WORDS], const struct view *v,
                        const struct view *before);
/* Adds the groups with keys that this node serves, although the current ring names other owners. */
void view_quorum_add_borrowed(uint64_t bits[VIEW_QUORUM_WORDS], const struct view *v);
/* Adds the groups with another primary than in `before`, or with another ring entry of it. */
void view_quorum_add_new_primaries(uint64_t bits[VIEW_QUORUM_WORDS], const struct view *v,
                                   const struct view *before);
/* Removes the groups in which this node owns every key, by one of the two rings. */
void view_quorum_drop_owned(uint64_t bits[VIEW_QUORUM_WORDS], const struct view *v);
/* True if an orphaned group has a dead owner, or with has_disks a stopped one. */
bool view_quorum_awaits(const struct view *v, bool has_disks);
/* False if all serving nodes say that they own no orphaned group. A new node cannot tell. */
bool view_quorum_may_be_refused(const struct view *v);
/* True if a serving node says that it owns an orphaned group. */
bool view_quorum_is_refused(const struct view *v);
/* True if keys above level one may be refused or hidden until this node has compared them. */
bool view_quorum_is_urgent(const struct view *v);
/* True if resync_rate does not apply: clients may be waiting for the keys of this round. */
bool view_quorum_hurries(const struct view *v);
/* Returns the number of orphaned groups, of CLUSTER_PARTITIONS. */
unsigned view_quorum_orphaned_count(const struct view *v);

/*
 * Returns the number of replicas of which a command needs more than half.
 *
 * With a witness, one site has to go on alone, even if it has too few nodes for most of `replicas`.
 * So only the owners in the current ring count. An orphaned group waits for most of the same
 * owners, and a node that has left the ring returns only by copying its keys.
 */
static inline unsigned
view_quorum_replicas(const struct view *v)
{
    unsigned most = v->quorum.owners_max;

    return most != 0 && most < v->replicas ? most : v->replicas;
}
