/*
 * unverified.c - models how a node hides its record, offers it, and revives it.
 *
 * An offer, the verdict SEND and the offer with the value are one step.  The verdict DROP travels
 * on its own.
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

/* -- store/replica/verify.c -------------------------------------------------------------------- */

/* The worst case of tombstone_gc_judge(): what other nodes have removed casts doubt on the key. */
static uint8_t
floor_learned(const struct node *n)
{
    return model.without == RULE_FLOORS || model.without == RULE_LEARN ? 0 : n->learned;
}

static bool
view_has_missed(const struct view *v)
{
    return model.without == RULE_MISSED ? v->was_away : v->has_missed;
}

/* ownership_check(), store_revive() */
uint8_t
record_visible(const struct node *n, unsigned k)
{
    bool outdated = n->hidden && (n->record & 1) && view_has_missed(n->lives[k]->view) &&
                    floor_learned(n) >= n->record;

    return outdated ? 0 : n->record;
}

/* handoff_revive() */
static void
record_revive(struct node *n)
{
    n->record = record_visible(n, 0);
    n->hidden = false;
    if (n->record != 0) {
        record_relay(n, 0);
    }
}

/* txn_judge_offer(): true for STORE_PURGED. */
static bool
offer_is_purged(const struct node *to, const struct node *from)
{
    uint8_t own = model.without == RULE_FLOORS ? 0 : to->purged;

    return to->record == 0 && (own >= from->record || (view_has_missed(from->lives[0]->view) &&
                                                       floor_learned(to) >= from->record));
}

/* -- handoff_server.c -------------------------------------------------------------------------- */

/* offer_is_welcome() */
static bool
offer_is_welcome(const struct node *to, const struct view *from)
{
    const struct view *v = to->runs ? to->lives[0]->view : NULL;

    return v && v->ring_digest == from->ring_digest && view_is_serving(v) && !v->waits &&
           view_find(v, from->node[from->self].info.id) != VIEW_NO_NODE;
}

static bool
track_has_relays(const struct track *t)
{
    for (unsigned f = 0; f < t->flights; f++) {
        if (t->flight[f].relay) {
            return true;
        }
    }
    return false;
}

/* replicas_have() */
static bool
replicas_have(const struct node *n)
{
    const struct view *v = n->lives[0]->view;
    uint16_t place[VIEW_REPLICAS_MAX];
    unsigned count = view_replicas(v, model_key, model.hash, place);

    for (unsigned h = 0; h < count; h++) {
        const struct view_node *replica = &v->node[place[h]];
        const struct track *t = &n->track[0][node_of(v, place[h])];

        if (place[h] != v->self && replica->state == MEMBER_ALIVE &&
            ((replica->in_ring && !replica->serving) || t->gap || track_has_relays(t))) {
            return false;
        }
    }
    return true;
}

/* verdict_on(): node j judges the record of node i.  Returns false if nothing changes. */
static bool
offer_judge(struct world *w, int i, int j)
{
    struct node *from = world_own(w, i), *to = world_own(w, j);
    const struct view *v = to->lives[0]->view;
    uint16_t sender = view_find(v, MODEL_ID + (unsigned)i);

    if (primary_of(v) != v->self) {
        return false;
    }
    if (to->hidden) {
        record_revive(to);
    } else if (offer_is_purged(to, from)) {
        from->drop = from->record;
    } else if (to->record < from->record) {
        record_merge(to, from->record);
        record_relay(to, 0);
    } else if (view_lacks(v, sender, model_key, model.hash, true)) {
        if (to->track[0][i].flights > 0 || to->track[0][i].gap) {
            return false; /* one relay at a time keeps the state space finite */
        }
        record_relay(to, 0);
    } else if (replicas_have(to)) {
        from->drop = from->record;
    } else {
        return false;
    }
    return true;
}

/* -- repair.c ---------------------------------------------------------------------------------- */

/* repair_until(), missed_writes_find() */
bool
repair_is_needed(const struct node *n, unsigned k, uint16_t place)
{
    const struct view *v = n->lives[k]->view;
    bool was_away = v->was_away && model.without != RULE_REPAIR_AWAY;

    return model.without != RULE_REPAIR && n->missed != 0 && primary_of(v) == place &&
           (was_away || (n->missed_live && v->copies_all));
}

/* repair_record(). The list of versions, the offer and its merge are one step. */
bool
repair_run(struct world *w, int i, int j, unsigned k)
{
    const struct view *v = w->node[j]->lives[0]->view;
    struct node *from, *to;
    uint8_t theirs = w->node[j]->record, offer = 0;

    if (!offer_is_welcome(w->node[j], w->node[i]->lives[k]->view)) {
        return false;
    }
    from = world_own(w, i);
    to = world_own(w, j);
    from->track[k][j].checked = true;
    if (!(theirs & 1) || theirs >= from->missed || primary_of(v) != v->self) {
        return true;
    }
    if (from->record == 0 && from->purged >= theirs) {
        offer = (uint8_t)(theirs + 1); /* a tombstone */
    } else if (from->record > theirs && model.without != RULE_REPAIR_NEWER) {
        offer = from->record;
    }
    if (offer != 0) {
        record_merge(to, offer);
        record_relay(to, 0);
        node_control(w, j);
    }
    return true;
}

/* -- handoff.c --------------------------------------------------------------------------------- */

/* walk_record().  Returns false if nothing changes. */
static bool
record_offer(struct world *w, int i)
{
    const struct view *v = w->node[i]->lives[0]->view;
    uint16_t primary = primary_of(v);
    struct node *n;

    if (primary == v->self) {
        record_revive(world_own(w, i));
        node_control(w, i);
        return true;
    }
    if (primary == VIEW_NO_NODE ||
        (!view_lacks(v, primary, model_key, model.hash, true) && v->node[v->self].in_ring &&
         v->node[v->self].info.phase != PHASE_DRAINING &&
         view_holds(v, model_key, model.hash))) {
        return false;
    }
    if (model.without == RULE_OFFERS) {
        n = world_own(w, i);
        n->drop = n->record;
        return true;
    }
    return offer_is_welcome(w->node[node_of(v, primary)], v) &&
           offer_judge(w, i, node_of(v, primary));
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
    return (v->copies ? worker_has_pulled(n, 0) : !v->lacks) && n->drop == 0 && !v->waits &&
           !view_has_past(v);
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
worker_offer(struct world *w, int i)
{
    bool changed;
    struct node *n;

    if (!walk_may_begin(w->node[i])) {
        return false;
    }
    changed = w->node[i]->hidden && record_offer(w, i);
    if (w->node[i]->drop != 0 || !walk_completes(w, w->node[i])) { /* it awaits all verdicts */
        return changed;
    }
    n = world_own(w, i);
    n->copied[0] = n->offered = n->lives[0]->view->copies;
    node_control(w, i);
    return true;
}

/* store_drop_unverified() */
bool
worker_verdict(struct world *w, int i)
{
    struct node *n;

    if (w->node[i]->drop == 0) {
        return false;
    }
    n = world_own(w, i);
    if (n->hidden && n->record <= n->drop) {
        n->record = 0;
        n->hidden = false;
    }
    n->drop = 0;
    node_control(w, i);
    return true;
}
