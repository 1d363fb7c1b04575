#include "membership/repair/membership_stand_in.h"
#include "base/hash.h"
#include "membership/knowledge/membership_ring.h"
#include "membership/repair/membership_anti_entropy.h"

/* Returns a name for the ring of the view; never 0. */
static uint32_t
ring_name(const struct view *v)
{
    return (uint32_t)v->ring_digest != 0 ? (uint32_t)v->ring_digest : 1;
}

static bool
node_has_entry(const struct view_node *n)
{
    return n->in_ring || n->in_next;
}

/* An older release reports no removals, so its repairs would go unnoticed. */
static bool
all_serve(const struct view *v)
{
    for (const struct view_node *n = v->node; n < v->node + v->count; n++) {
        if (node_has_entry(n) &&
            (n->place != RING_UP || !n->serving || !member_can(&n->info, CAN_REMOVALS))) {
            return false;
        }
    }
    return view_is_serving(v);
}

static bool
ring_is_complete(const struct membership *c)
{
    const struct view *v = c->view;

    return !v->minority && !v->waits && !v->lacks && membership_anti_entropy_is_verified(c) &&
           c->ring->applied_digest == c->digest && all_serve(v);
}

void
membership_stand_in_restore(struct membership *c, uint32_t name)
{
    c->stand_in->last_ring = name;
}

void
membership_stand_in_step(struct membership *c)
{
    /* A changed ring may start a comparison before it has a view. That does not count. */
    if (c->digest != c->ring->view_digest) {
        return;
    }
    bool was_complete = c->stand_in->is_complete;

    c->stand_in->is_complete = ring_is_complete(c);
    c->out.view_stale |= c->stand_in->is_complete && !was_complete; /* for is_unchanged */
    if (c->stand_in->is_complete) {
        c->stand_in->last_ring = ring_name(c->view);
    }
}

/* Returns a digest of the owners, and of the entries of all nodes but one. */
static uint64_t
others_digest(const struct view *v, node_id absent)
{
    uint64_t sum = v->owners_id + (v->next_ring_id - v->ring_id);

    for (const struct view_node *n = v->node; n < v->node + v->count; n++) {
        uint64_t part[] = { n->info.id, (uint64_t)n->entry_stamp, n->place, n->serving };

        sum += node_has_entry(n) && n->info.id != absent ? hash_bytes(part, sizeof part) : 0;
    }
    return sum;
}

/* Returns the first other node that keeps its place in the ring without serving, or 0. */
static node_id
absent_find(const struct view *v)
{
    for (uint16_t i = 0; i < v->count; i++) {
        if (i != v->self && v->node[i].in_ring && v->node[i].place == RING_SYNCING) {
            return v->node[i].info.id;
        }
    }
    return 0;
}

static uint64_t
node_digest(const struct view *v, const struct view_node *n)
{
    return n->info.nonce + (uint64_t)n->entry_stamp + v->owners_id;
}

static void
unchanged_mark(const struct membership *c, struct view *v)
{
    for (struct view_node *n = v->node; n < v->node + v->count; n++) {
        uint16_t at = view_find(c->view, n->info.id);

        n->complete_as = at == VIEW_NO_NODE         ? 0
                         : c->stand_in->is_complete ? node_digest(c->view, &c->view->node[at])
                                                    : c->view->node[at].complete_as;
        n->is_unchanged = n->place == RING_UP && n->complete_as == node_digest(v, n);
        n->has_served =
            at != VIEW_NO_NODE && n->serving &&
            node_digest(v, n) == node_digest(v, &c->view->node[at]) &&
            (c->stand_in->is_complete ? c->view->node[at].serving : c->view->node[at].has_served);
    }
}

void
membership_stand_in_on_view(struct membership *c, struct view *v, usec_t now)
{
    const struct view *before = c->view;
    node_id absent = absent_find(v);

    if (absent != 0 && others_digest(v, absent) == others_digest(before, absent)) {
        if (before->stand_in.absent == absent) {
            v->stand_in = before->stand_in;
        } else if (c->stand_in->is_complete) {
            v->stand_in = (struct view_stand_in){ absent, c->stand_in->last_ring, now };
        }
    }
    unchanged_mark(c, v);
    c->stand_in->is_complete &= v->ring_digest == before->ring_digest;
    v->complete_ring = c->stand_in->last_ring;
}
