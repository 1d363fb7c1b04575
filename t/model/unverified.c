/*
 * unverified.c - models how a node hides its record, and hands it off or revives it.
 *
 * The handoff is one atomic step without offers or verdicts. The invariants need that much: after a
 * false death or dropped records, the newest version may be only on a node that is not the primary.
 */
#include "workers.h"

static uint16_t
primary_of(const struct view *v)
{
    return view_primary(v, model_key, model.hash);
}

/* ownership_cleanup() */
bool
worker_sweep(struct world *w, int i)
{
    const struct node *was = w->node[i];
    const struct view *v = was->made->view;
    struct node *n;

    if (!view_has_past(v) || v->node[v->self].info.phase == PHASE_JOINING ||
        was->swept >= v->held_number) {
        return false;
    }
    for (unsigned k = 0; k < model.workers; k++) {
        if (was->lives[k]->view->number < v->held_number) {
            return false;
        }
    }
    n = world_own(w, i);
    n->hidden |= n->record != 0 && primary_of(v) != v->self &&
                 !(view_holds(v, model_key, model.hash) && view_has_held(v, model_key, model.hash));
    n->swept = v->held_number;
    node_control(w, i);
    return true;
}

/* offer_is_welcome() */
static bool
offer_is_welcome(const struct node *to, const struct view *from)
{
    const struct view *v = to->runs ? to->lives[0]->view : NULL;

    return v && v->ring_digest == from->ring_digest && view_is_serving(v) && !v->waits &&
           view_find(v, from->node[from->self].info.id) != VIEW_NO_NODE;
}

/* verdict_on(), verdicts_obey(): the primary j keeps the newer record. Node i gets that one if it
 * is a replica, and otherwise drops its own. */
static void
record_hand_over(struct world *w, int i, int j)
{
    struct node *from = world_own(w, i), *to = world_own(w, j);
    bool is_news = to->hidden || to->record < from->record;

    if (model.without == RULE_HANDOFF) {
        from->record = 0;
    } else {
        record_merge(to, from->record);
        to->hidden = false;
        if (is_news) {
            record_relay(to, 0);
        }
        from->record = from->told =
            view_holds(from->lives[0]->view, model_key, model.hash) ? to->record : 0;
    }
    from->hidden = false;
    node_control(w, j);
}

/* walk_record(), handoff_revive(). Returns false if nothing changes. */
static bool
record_hand_off(struct world *w, int i)
{
    const struct view *v = w->node[i]->lives[0]->view;
    uint16_t primary = primary_of(v);

    if (primary == v->self) {
        world_own(w, i)->hidden = false;
        record_relay(w->node[i], 0);
    } else if (primary == VIEW_NO_NODE ||
               (!view_lacks(v, primary, model_key, model.hash, true) && v->node[v->self].in_ring &&
                v->node[v->self].info.phase != PHASE_DRAINING &&
                view_holds(v, model_key, model.hash)) ||
               !offer_is_welcome(w->node[node_of(v, primary)], v) ||
               !worker_serves(w->node[node_of(v, primary)], 0)) {
        return false;
    } else {
        record_hand_over(w, i, node_of(v, primary));
    }
    node_control(w, i);
    return true;
}

/* resync_run(), handoff_step() */
static bool
walk_may_begin(const struct node *n)
{
    const struct view *v = n->lives[0]->view;

    for (unsigned k = 1; v->copies && k < model.workers; k++) {
        if (n->copied[k] != v->copies) {
            return false;
        }
    }
    return (v->copies ? worker_has_pulled(n, 0) : !v->lacks) && !v->waits && !view_has_past(v);
}

/* walk_begin(): true if a resync round ends, because all serving nodes answer an offer. */
static bool
walk_completes(const struct world *w, const struct node *n)
{
    const struct view *v = n->lives[0]->view;

    for (uint16_t p = 0; p < v->count; p++) {
        if (p != v->self && v->node[p].serving && !offer_is_welcome(w->node[node_of(v, p)], v)) {
            return false;
        }
    }
    return v->copies != 0 && n->offered != v->copies;
}

bool
worker_hand_off(struct world *w, int i)
{
    bool changed;
    struct node *n;

    if (!walk_may_begin(w->node[i])) {
        return false;
    }
    changed = w->node[i]->hidden && record_hand_off(w, i);
    if (!walk_completes(w, w->node[i])) {
        return changed;
    }
    n = world_own(w, i);
    n->copied[0] = n->offered = n->lives[0]->view->copies;
    node_control(w, i);
    return true;
}
