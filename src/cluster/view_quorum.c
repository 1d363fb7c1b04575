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
groups_add(uint64_t bits[VIEW_QUORUM_WORDS], const struct view *v, size_t i)
{
    unsigned last = group_at(v, ring_position_at(v->ring, i)), first = last;

    if (v->placement != RING_NATIVE) {
        first = group_at(v, ring_position_at(v->ring, (i > 0 ? i : ring_points(v->ring)) - 1));
        last += i == 0 ? CLUSTER_PARTITIONS : 0;
    }
    for (unsigned g = first; g <= last; g++) {
        bits[g % CLUSTER_PARTITIONS / 64] |= UINT64_C(1) << g % 64;
    }
}

static bool
owners_are_same(const struct view *a, const struct view *b, uint32_t position)
{
    uint16_t in_a[CLUSTER_OWNERS_MAX], in_b[CLUSTER_OWNERS_MAX];
    unsigned count = ring_owners_at(a->ring, position, in_a);
    bool is_same = count == ring_owners_at(b->ring, position, in_b);

    for (unsigned k = 0; is_same && k < count; k++) {
        const struct view_node *p = &a->node[in_a[k]], *q = &b->node[in_b[k]];

        is_same = p->info.id == q->info.id && p->serving == q->serving;
    }
    return is_same;
}

/* Adds the groups, by the positions of a, that have other owners in b. */
static void
changes_add(uint64_t bits[VIEW_QUORUM_WORDS], const struct view *a, const struct view *b)
{
    for (size_t i = 0; i < ring_points(a->ring); i++) {
        if (!owners_are_same(a, b, ring_position_at(a->ring, i))) {
            groups_add(bits, a, i);
        }
    }
}

static void
agreed_narrow(struct view *v, const struct view *before)
{
    uint64_t changed[VIEW_QUORUM_WORDS] = { 0 };

    if (v->placement != before->placement || v->replicas != before->replicas) {
        memset(changed, 0xff, sizeof changed);
    } else if (v->ring_digest != before->ring_digest) {
        changes_add(changed, v, before);
        changes_add(changed, before, v);
    }
    for (unsigned w = 0; w < VIEW_QUORUM_WORDS; w++) {
        v->quorum.agreed[w] &= ~changed[w];
    }
}

bool
view_quorum_follow(struct view *v, const struct view *before)
{
    uint64_t none[VIEW_QUORUM_WORDS] = { 0 }, few[VIEW_QUORUM_WORDS] = { 0 };
    uint64_t own[VIEW_QUORUM_WORDS] = { 0 }, regained = 0;

    agreed_narrow(v, before);
    if (ring_points(v->ring) == 0 || v->placement != before->placement) {
        memset(v->quorum.orphaned, 0xff, sizeof v->quorum.orphaned);
    }
    for (size_t i = 0; i < ring_points(v->ring); i++) {
        uint16_t owner[CLUSTER_OWNERS_MAX];
        unsigned count = ring_owners_at(v->ring, ring_position_at(v->ring, i), owner), serving = 0;

        for (unsigned k = 0; k < count; k++) {
            serving += v->node[owner[k]].serving;
            if (owner[k] == v->self) {
                groups_add(own, v, i);
            }
        }
        if (2 * serving <= count) {
            groups_add(serving == 0 ? none : few, v, i);
        }
    }
    for (unsigned w = 0; ring_points(v->ring) > 0 && w < VIEW_QUORUM_WORDS; w++) {
        uint64_t was = v->quorum.orphaned[w];

        v->quorum.orphaned[w] = none[w] | (was & few[w]);
        regained |= was & ~v->quorum.orphaned[w] & own[w];
    }
    return regained != 0;
}

bool
view_quorum_awaits(const struct view *v, bool (*may_have_records)(const void *arg, uint16_t index),
                   const void *arg)
{
    for (size_t i = 0; i < ring_points(v->ring); i++) {
        uint32_t position = ring_position_at(v->ring, i);
        uint16_t owner[CLUSTER_OWNERS_MAX];
        unsigned count = view_quorum_has(v->quorum.orphaned, group_at(v, position))
                             ? ring_owners_at(v->ring, position, owner)
                             : 0;

        for (unsigned k = 0; k < count; k++) {
            if (may_have_records(arg, owner[k])) {
                return true;
            }
        }
    }
    return false;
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
