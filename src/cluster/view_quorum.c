#include "cluster/view_quorum.h"

#include <string.h>

#define KETAMA_SHIFT 20 /* from 32 bits to a group */

static unsigned
group_at(const struct view *v, uint32_t position)
{
    return v->placement == RING_NATIVE ? position : position >> KETAMA_SHIFT;
}

unsigned
view_quorum_group(const struct view *v, struct slice key, uint64_t hash)
{
    return group_at(v, ring_position(v->ring, key, hash));
}

/* Sets the groups of the keys that have the owners of the i-th position. With ketama these follow
 * the position before. */
static void
groups_add_of(uint64_t bits[VIEW_QUORUM_WORDS], const struct view *v, const struct ring *ring,
              size_t i)
{
    unsigned last = group_at(v, ring_position_at(ring, i)), first = last;

    if (v->placement != RING_NATIVE) {
        first = group_at(v, ring_position_at(ring, (i > 0 ? i : ring_points(ring)) - 1));
        last += i == 0 ? CLUSTER_PARTITIONS : 0;
    }
    for (unsigned g = first; g <= last; g++) {
        bits[g % CLUSTER_PARTITIONS / 64] |= UINT64_C(1) << g % 64;
    }
}

static void
groups_add(uint64_t bits[VIEW_QUORUM_WORDS], const struct view *v, size_t i)
{
    groups_add_of(bits, v, v->ring, i);
}

/* Groups, by what has happened to their owners between two views. */
struct changes {
    uint64_t any[VIEW_QUORUM_WORDS];
    uint64_t primary[VIEW_QUORUM_WORDS]; /* another one, or none */
    uint64_t moved[VIEW_QUORUM_WORDS];  /* other owners, or one has returned */
    uint64_t failed[VIEW_QUORUM_WORDS]; /* an owner has ceased to serve */
};

/* Returns the first of these owners that serves, or 0. */
static node_id
first_serving(const struct view *v, const uint16_t *owner, unsigned count)
{
    for (unsigned k = 0; k < count; k++) {
        if (v->node[owner[k]].serving) {
            return v->node[owner[k]].info.id;
        }
    }
    return 0;
}

/* Compares the owners at the i-th position of `at`, which is one of the two views. */
static void
changes_add(struct changes *c, const struct view *v, const struct view *before,
            const struct view *at, size_t i)
{
    uint16_t is[CLUSTER_OWNERS_MAX], was[CLUSTER_OWNERS_MAX];
    unsigned count = ring_owners_at(v->ring, ring_position_at(at->ring, i), is);
    unsigned was_count = ring_owners_at(before->ring, ring_position_at(at->ring, i), was);
    bool moved = v->replicas < before->replicas ? count > was_count : count != was_count;
    bool failed = false;

    for (unsigned k = 0; k < count; k++) {
        const struct view_node *n = &v->node[is[k]];

        moved |= k >= was_count || n->info.id != before->node[was[k]].info.id;
        for (unsigned j = 0; j < was_count; j++) {
            const struct view_node *old = &before->node[was[j]];
            /* A node that was paused or cut off may miss an owner's failover and its resync. */
            bool was_away = n->place == RING_UP && n->entry_stamp != old->entry_stamp;

            failed |= old->info.id == n->info.id && old->serving && (!n->serving || was_away);
            moved |= old->info.id == n->info.id && n->serving && (!old->serving || was_away);
        }
    }
    if (moved || failed) {
        node_id primary = first_serving(v, is, count);

        groups_add(c->any, at, i);
        if (primary == 0 || primary != first_serving(before, was, was_count)) {
            groups_add(c->primary, at, i);
        }
    }
    if (moved) {
        groups_add(c->moved, at, i);
    }
    if (failed) {
        groups_add(c->failed, at, i);
    }
}

/* True if the view has the placement and replicas for which the nodes have copied their keys. */
static bool
is_reshaped(const struct view *v, const struct view *before)
{
    return before->is_reshaping && v->ring_id == before->next_ring_id;
}

static void
changes_find(struct changes *c, const struct view *v, const struct view *before)
{
    bool has_other_points = v->ring_id != before->ring_id &&
                            (v->placement != RING_NATIVE || ring_points(v->ring) == 0);

    if (v->placement != before->placement && is_reshaped(v, before)) {
        memset(c, 0xff, sizeof *c); /* any group may have keys of a node that has failed since */
        return;
    }
    if (v->placement != before->placement ||
        (v->replicas != before->replicas && !is_reshaped(v, before))) {
        memset(c->any, 0xff, sizeof c->any);
        memset(c->primary, 0xff, sizeof c->primary);
        memset(c->moved, 0xff, sizeof c->moved);
        return;
    }
    for (size_t i = 0; v->ring_digest != before->ring_digest && i < ring_points(v->ring); i++) {
        changes_add(c, v, before, v, i);
    }
    for (size_t i = 0; has_other_points && i < ring_points(before->ring); i++) {
        changes_add(c, v, before, before, i);
    }
}

/* Groups, by their owners in the current ring. */
struct owners {
    uint64_t none[VIEW_QUORUM_WORDS]; /* none of them serves */
    uint64_t few[VIEW_QUORUM_WORDS];  /* some serve, but at most half */
    uint64_t own[VIEW_QUORUM_WORDS];  /* this node is one */
};

static void
owners_find(struct owners *o, const struct view *v)
{
    for (size_t i = 0; i < ring_points(v->ring); i++) {
        uint16_t owner[CLUSTER_OWNERS_MAX];
        unsigned count = ring_owners_at(v->ring, ring_position_at(v->ring, i), owner), serving = 0;
        unsigned empty = 0; /* they count only if no other owner may bring later writes */
        bool is_awaited = false;

        for (unsigned k = 0; k < count; k++) {
            const struct view_node *n = &v->node[owner[k]];

            serving += n->serving;
            empty += n->serving && (n->info.ring_ops & CLUSTER_EMPTY) != 0;
            is_awaited |= !n->serving && n->place != RING_REPLACED;
            if (owner[k] == v->self) {
                groups_add(o->own, v, i);
            }
        }
        if (2 * (serving - (is_awaited ? empty : 0)) <= count) {
            groups_add(serving == 0 ? o->none : o->few, v, i);
        }
    }
}

bool
view_quorum_lacks_majority(const struct view *v)
{
    struct owners owners = { .none = { 0 } };

    owners_find(&owners, v);
    return view_quorum_has_any(owners.none) || view_quorum_has_any(owners.few);
}

bool
view_quorum_follow(struct view *v, const struct view *before)
{
    struct changes changes = { .any = { 0 } };
    struct owners owners = { .none = { 0 } };
    uint64_t regained = 0;

    changes_find(&changes, v, before);
    for (unsigned w = 0; w < VIEW_QUORUM_WORDS; w++) {
        v->quorum.agreed[w] &= ~(v->quorum.follows ? changes.primary[w] : changes.any[w]);
        v->quorum.moved[w] |= changes.moved[w];
    }
    if (ring_points(v->ring) == 0 ||
        (v->placement != before->placement && !is_reshaped(v, before))) {
        memset(v->quorum.orphaned, 0xff, sizeof v->quorum.orphaned);
    }
    owners_find(&owners, v);
    v->quorum.owns_orphans = false;
    for (unsigned w = 0; ring_points(v->ring) > 0 && w < VIEW_QUORUM_WORDS; w++) {
        uint64_t was = v->quorum.orphaned[w];

        v->quorum.orphaned[w] =
            owners.none[w] | ((was | (v->quorum.moved[w] & changes.failed[w])) & owners.few[w]);
        v->quorum.is_waiting |= (changes.any[w] & owners.own[w]) != 0;
        v->quorum.owns_orphans |= (v->quorum.orphaned[w] & owners.own[w]) != 0;
        regained |= was & ~v->quorum.orphaned[w] & owners.own[w];
    }
    return regained != 0;
}

void
view_quorum_orphan_gains(struct view *v, const struct view *before)
{
    uint64_t gained[VIEW_QUORUM_WORDS] = { 0 };
    struct owners owners = { .none = { 0 } };

    view_quorum_differ(gained, v, before);
    owners_find(&owners, v);
    for (unsigned w = 0; w < VIEW_QUORUM_WORDS; w++) {
        v->quorum.orphaned[w] |= gained[w] & owners.own[w] & owners.few[w];
        v->quorum.owns_orphans |= (v->quorum.orphaned[w] & owners.own[w]) != 0;
    }
}

static bool
self_owns(const struct view *v, const struct ring *ring, uint32_t position)
{
    uint16_t owner[CLUSTER_OWNERS_MAX];
    unsigned count = ring_owners_at(ring, position, owner);

    while (count > 0 && owner[count - 1] != v->self) {
        count--;
    }
    return count > 0;
}

void
view_quorum_differ(uint64_t bits[VIEW_QUORUM_WORDS], const struct view *v,
                   const struct view *before)
{
    const struct ring *rings[] = { before->ring, v->ring, view_next_alike(v) };

    if (v->ring_id == before->ring_id && v->next_ring_id == before->ring_id) {
        return;
    }
    if (v->placement != before->placement) {
        memset(bits, 0xff, VIEW_QUORUM_WORDS * sizeof *bits);
        return;
    }
    for (unsigned r = 0; r < sizeof rings / sizeof rings[0]; r++) {
        for (size_t i = 0; i < ring_points(rings[r]); i++) {
            uint32_t at = ring_position_at(rings[r], i);

            if (self_owns(before, before->ring, at) !=
                (self_owns(v, v->ring, at) || self_owns(v, view_next_alike(v), at))) {
                groups_add_of(bits, v, rings[r], i);
            }
        }
        if (v->placement == RING_NATIVE && ring_points(rings[r]) > 0) {
            return; /* the other rings have the same positions */
        }
    }
}

void
view_quorum_add_borrowed(uint64_t bits[VIEW_QUORUM_WORDS], const struct view *v)
{
    for (size_t i = 0; i < ring_points(v->ring); i++) {
        uint32_t at = ring_position_at(v->ring, i);

        if (view_primary_at(v, at) == v->self && !self_owns(v, v->ring, at)) {
            groups_add(bits, v, i);
        }
    }
}

/* Names the primary and its ring entry at a position; 0: there is none. */
static uint64_t
primary_known_as(const struct view *v, uint32_t position)
{
    uint16_t at = view_primary_at(v, position);

    return at != VIEW_NO_NODE ? v->node[at].info.id + (uint64_t)v->node[at].entry_stamp : 0;
}

void
view_quorum_add_new_primaries(uint64_t bits[VIEW_QUORUM_WORDS], const struct view *v,
                              const struct view *before)
{
    if (v->placement != before->placement || ring_points(before->ring) == 0) {
        memset(bits, 0xff, VIEW_QUORUM_WORDS * sizeof *bits);
        return;
    }
    for (int old = 0; old <= (v->placement != RING_NATIVE); old++) {
        const struct ring *ring = old ? before->ring : v->ring;

        for (size_t i = 0; i < ring_points(ring); i++) {
            uint32_t at = ring_position_at(ring, i);

            if (primary_known_as(v, at) != primary_known_as(before, at)) {
                groups_add_of(bits, v, ring, i);
            }
        }
    }
}

void
view_quorum_drop_owned(uint64_t bits[VIEW_QUORUM_WORDS], const struct view *v)
{
    uint64_t foreign[VIEW_QUORUM_WORDS] = { 0 };
    const struct ring *next = view_next_alike(v);

    for (size_t i = 0; i < ring_points(next); i++) {
        uint32_t at = ring_position_at(next, i);

        if (!self_owns(v, next, at) && !self_owns(v, v->ring, at)) {
            groups_add_of(foreign, v, next, i);
        }
    }
    for (unsigned w = 0; w < VIEW_QUORUM_WORDS; w++) {
        bits[w] &= foreign[w];
    }
}

bool
view_quorum_awaits(const struct view *v, bool has_disks)
{
    for (size_t i = 0; i < ring_points(v->ring); i++) {
        uint32_t position = ring_position_at(v->ring, i);
        uint16_t owner[CLUSTER_OWNERS_MAX];
        unsigned count = view_quorum_has(v->quorum.orphaned, group_at(v, position))
                             ? ring_owners_at(v->ring, position, owner)
                             : 0;

        for (unsigned k = 0; k < count; k++) {
            const struct view_node *n = &v->node[owner[k]];

            /* A node that is forgotten or has drained has left too, but has no place. */
            if (n->state == MEMBER_DEAD ||
                (n->state == MEMBER_LEFT && has_disks && n->place != RING_REPLACED)) {
                return true;
            }
        }
    }
    return false;
}

bool
view_quorum_may_be_refused(const struct view *v)
{
    bool may_be = v->orphans;

    for (const struct view_node *n = v->node; n < v->node + v->count; n++) {
        may_be |= n->serving && (n->state >= MEMBER_DEAD || !member_can(&n->info, CAN_HIDE) ||
                                 (n->info.ring_ops & CLUSTER_REFUSES) != 0);
    }
    return may_be;
}

bool
view_quorum_is_refused(const struct view *v)
{
    bool is = false;

    for (const struct view_node *n = v->node; n < v->node + v->count; n++) {
        is |= n->serving && n->state < MEMBER_DEAD && (n->info.ring_ops & CLUSTER_REFUSES) != 0;
    }
    return is;
}

bool
view_quorum_is_urgent(const struct view *v)
{
    const struct view_quorum *q = &v->quorum;

    return v->orphans || v->restored.is_awaited || view_quorum_is_refused(v) ||
           (q->is_used && q->has_leases && !q->is_agreed && view_is_serving(v));
}

bool
view_quorum_hurries(const struct view *v)
{
    /* The voters wait for all nodes that may have records to offer. */
    bool may_offer = v->copies_all || (v->saved != NULL && !v->node[v->self].in_ring);

    return v->part == VIEW_PART_PRIORITY &&
           ((v->quorum.is_used && may_offer) || view_quorum_is_urgent(v));
}

unsigned
view_quorum_orphaned_count(const struct view *v)
{
    unsigned count = 0;

    for (unsigned w = 0; w < VIEW_QUORUM_WORDS; w++) {
        count += (unsigned)__builtin_popcountll(v->quorum.orphaned[w]);
    }
    return count;
}
