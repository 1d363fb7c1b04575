#include "membership/knowledge/membership_saved.h"
#include "membership/knowledge/membership_ring.h"

void
membership_saved_read(struct membership *c, const struct gossip_message *m)
{
    if (!membership_rings_add(c, &c->saved->rings, m) && !saved_run_read(&c->saved->run, m)) {
        metric_add(c->metrics, M_MALLOC_FAILS, 1);
    }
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
    s->id = id;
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
    saved_run_fini(&c->saved->run);
    *c->saved = (struct membership_saved){ .rings = none, .view = c->saved->view };
    return true;
}
