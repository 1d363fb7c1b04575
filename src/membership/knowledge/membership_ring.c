#include "membership/knowledge/membership_ring.h"
#include "base/hash.h"
#include "cluster/view_quorum.h"
#include "settings/write_level.h"

bool
membership_ring_merge(struct membership *c, const struct ring_entry *op)
{
    if (!ring_entries_merge(c->ops, op)) {
        return false;
    }
    c->digest = ring_entries_digest(c->ops);
    return true;
}

struct ring_entries *
membership_ring_replace(struct membership *c, struct ring_entries *next)
{
    struct ring_entries *before = c->ops;

    c->ops = next;
    c->digest = ring_entries_digest(next);
    return before;
}

void
membership_ring_on_change(struct membership *c, usec_t now)
{
    c->ring->changed_at = now;
    c->out.view_stale = c->out.members_moved = true;
}

void
membership_ring_use_votes(struct membership *c, uint64_t draft)
{
    c->ring->drafts_ended += c->ring->draft != 0 && draft == 0;
    c->ring->agreed = consensus_status(c->consensus)->ring;
    c->ring->draft = draft;
}

void
membership_ring_use_facts(struct membership *c, bool on)
{
    c->ring->uses_facts = on;
    c->ring->draft = 0;
    c->ring->agreed = (struct vote_ring){ .generation = 0 };
    c->out.view_stale = true;
}

void
membership_ring_note_replaced(struct membership *c, const struct vote_ring *r)
{
    if (ring_plan_is_plausible(r, &c->ring->replaced) &&
        ring_plan_order(r, &c->ring->replaced) > 0) {
        c->ring->replaced = *r;
    }
}

void
membership_ring_set_view(struct membership *c, struct view *v, bool is_built)
{
    if (!c->out.view_given) {
        view_free(c->view);
    }
    c->view = v;
    c->out.view_given = false;
    c->ring->view_digest = is_built ? c->digest : c->ring->view_digest;
}

void
membership_ring_on_progress(struct membership *c)
{
    if (c->work.adopted >= c->view->number) {
        c->ring->applied_digest = c->ring->view_digest;
    }
}

const struct view *
membership_view(const struct membership *c)
{
    return c->view;
}

uint64_t
membership_ring_origin_digest(const struct membership *c)
{
    const struct vote_ring *r = &consensus_status(c->consensus)->ring;
    uint64_t part[4] = { r->founded, r->epoch, c->ring->draft, c->digest };

    return membership_is_voted(c) ? hash_bytes(part, sizeof part) | 1 : 0;
}

unsigned
membership_replicas(const struct membership *c)
{
    const struct ring_entry *op = ring_entries_find(c->ops, 0);

    return op ? op->replicas : c->self.asks.of[CLUSTER_SET_REPLICAS];
}

/* -- keys without owners ----------------------------------------------------------------------- */

/* True if some partition of the next ring has lost half of that many replicas. */
static bool
partition_lacks_majority(const struct view *v, unsigned replicas, bool without_self)
{
    for (size_t i = 0; i < ring_points(v->next); i++) {
        uint16_t owner[CLUSTER_OWNERS_MAX];
        unsigned count = ring_owners_at(v->next, ring_position_at(v->next, i), owner), left = 0;

        for (unsigned k = 0; k < count; k++) {
            left += v->node[owner[k]].state < MEMBER_DEAD && (owner[k] != v->self || !without_self);
        }
        if (2 * left <= replicas) {
            return true;
        }
    }
    return false;
}

bool
membership_ring_lacks_quorum(const struct membership *c, bool without_self)
{
    unsigned replicas = membership_replicas(c), serving = 0;
    unsigned gone = without_self && c->self.weight > 0;

    if (!write_level_uses_quorum(c->settings)) {
        return false;
    }
    for (uint16_t i = 0; i < c->view->count; i++) {
        const struct view_node *n = &c->view->node[i];

        if (n->in_next && n->info.weight > 0 && (i != c->view->self || !without_self)) {
            gone += n->state >= MEMBER_DEAD;
            serving += n->state < MEMBER_DEAD && n->serving;
        }
    }
    if (c->view->quorum.owners_max != 0) { /* a smaller ring needs fewer replicas */
        replicas = view_quorum_replicas(c->view);
    } else if (2 * serving <= replicas) {
        return false;
    }
    return 2 * gone >= replicas && serving > 0 &&
           partition_lacks_majority(c->view, replicas, without_self);
}

bool
membership_ring_has_place(const struct membership *c, const struct view_node *n)
{
    (void)c;
    return n->in_ring && n->place != RING_REPLACED;
}

bool
membership_ring_strands(const struct membership *c, membership_node_fn *has,
                        membership_node_fn *serves)
{
    const struct view *v = c->view;
    unsigned in = 0, out = 0;

    for (const struct view_node *n = v->node; n < v->node + v->count; n++) {
        *(serves(c, n) ? &in : &out) += n->in_ring;
    }
    for (size_t i = 0; (out >= v->replicas || in == 0) && i < ring_points(v->ring); i++) {
        uint16_t owner[CLUSTER_OWNERS_MAX];
        unsigned count = ring_owners_at(v->ring, ring_position_at(v->ring, i), owner);
        bool is_had = false;

        for (; count > 0 && !serves(c, &v->node[owner[count - 1]]); count--) {
            is_had |= !has || has(c, &v->node[owner[count - 1]]);
        }
        if (count == 0 && is_had) {
            return true;
        }
    }
    return false;
}

/* True if a node of the view serves, and is not dead by the latest gossip. */
static bool
node_goes_on(const struct membership *c, const struct view_node *n)
{
    struct swim_member m;

    return n->serving && membership_find_live(c, n->info.id, &m);
}

bool
membership_ring_leaves_orphans(const struct membership *c)
{
    return membership_ring_strands(c, NULL, node_goes_on);
}
