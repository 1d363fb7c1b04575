#include "membership/knowledge/membership_saved.h"
#include "membership/knowledge/membership_ring.h"

bool
membership_saved_read(struct membership *c, const struct gossip_message *m)
{
    struct membership_saved *s = c->saved;

    if (m->kind != GOSSIP_DIGEST) {
        return membership_rings_add(c, &s->rings, m);
    }
    if (m->digest == MEMBERSHIP_HANDED_OVER) {
        s->has_handed_over = true;
    } else if (m->digest == MEMBERSHIP_SEEDS) {
        s->seeds = (uint32_t)~m->ring_digest;
    } else if (m->digest == MEMBERSHIP_OWES_REPAIR) {
        s->owes_repair = true;
    } else {
        return false;
    }
    return true;
}

/* Returns NULL if out of memory. */
static struct view *
saved_view_new(const struct membership *c)
{
    const struct ring_entries *ring = c->saved->rings.used;
    struct view *v = view_new(0, c->self.id, NULL, 0, ring);

    for (uint16_t i = 0; v && i < v->count; i++) {
        const struct ring_entry *op = ring_entries_find(ring, v->node[i].info.id);

        v->node[i].serving = cluster_entry_is_serving(op);
        v->node[i].info.nonce = op->run;
    }
    if (v) {
        v->orphans = view_has_orphans(v);
    }
    return v;
}

void
membership_saved_finish(struct membership *c, node_id id)
{
    struct membership_saved *s = c->saved;

    s->has_records = true;
    s->was_out = ring_plan_size(s->rings.used) > 0 &&
                 !membership_entry_is_held(ring_entries_find(s->rings.used, id));
    view_free(s->view);
    s->view = saved_view_new(c);
}

bool
membership_saved_forget(struct membership *c)
{
    struct membership_rings none = { 0 };

    if (!membership_rings_init(&none)) {
        membership_rings_fini(&none);
        return false;
    }
    membership_rings_fini(&c->saved->rings);
    *c->saved = (struct membership_saved){ .rings = none, .view = c->saved->view };
    return true;
}

void
membership_saved_on_told(struct membership *c)
{
    c->saved->is_told = true;
}
