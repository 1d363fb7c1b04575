/*
 * workers.c - implements the worker model for one key.
 *
 * Memory never fills and almost no time passes, so values and tombstones stay until replaced.
 */
#include "workers.h"
#include "cluster/view.h"
#include <assert.h>
#include <string.h>

#define IS_SET(version)   ((version) & 1)
#define WHEN(version)     ((version) >> 1) /* a set and a delete never share a time */

/* -- isolated nodes ---------------------------------------------------------------------------- */

/* forward_expire(): a false death always lasts longer than a client's timeout. */
static void
waits_fail(struct world *w, int by)
{
    for (int k = 0; k < 2; k++) {
        w->wait[k].failed |= w->wait[k].version != 0 && w->wait[k].by == by;
    }
}

/*
 * Other nodes have declared this node dead, and not all of its workers know yet. Reads there may be
 * stale meanwhile; only leases could prevent that.
 */
static void
cut_look(struct world *w, int i)
{
    const struct node *n = w->node[i];

    if (!w->cut_off[i]) {
        return;
    }
    for (unsigned k = 0; n->runs && k < model.workers; k++) {
        if (view_is_serving(n->lives[k]->view)) {
            return;
        }
    }
    w->cut_off[i] = false;
    waits_fail(w, i);
}

/* Lowers the floor: other nodes need not serve a version that only this node had. */
void
world_forget(struct world *w, int but)
{
    uint8_t newest = 0;

    for (int i = 0; i < MODEL_NODES; i++) {
        const struct node *n = w->node[i];

        if (i != but && n->runs) {
            newest = n->record > newest ? n->record : newest;
        }
    }
    w->floor = newest < w->floor ? newest : w->floor;
}

/* True if a minority skips a node in this view. */
static bool
view_doubts(const struct view *v)
{
    for (uint16_t p = 0; p < v->count; p++) {
        if (v->node[p].place == RING_SYNCING_DISPUTED ||
            v->node[p].place == RING_REPLACED_DISPUTED) {
            return true;
        }
    }
    return false;
}

/* ring_entry_is_skipped(): the skipped nodes may keep serving without this node's writes. */
void
world_doubt(struct world *w, int i)
{
    if (view_doubts(w->node[i]->made->view)) {
        w->doubts[i] = true;
        world_forget(w, i);
        waits_fail(w, i);
    }
}

/* Clears the flag once the node skips no other, and all its workers have that view. */
static void
doubt_look(struct world *w, int i)
{
    const struct node *n = w->node[i];

    for (unsigned k = 0; k < model.workers; k++) {
        if (n->lives[k] != n->made || view_doubts(n->made->view)) {
            return;
        }
    }
    w->doubts[i] = false;
}

/* -- records ----------------------------------------------------------------------------------- */

/* store_merge() */
void
record_merge(struct node *n, uint8_t version)
{
    if (version == 0 || version < n->record) {
        return;
    }
    n->record = version;
    n->hidden = false;
    n->told = version > n->told ? version : n->told;
    if (model.without == RULE_TOMBSTONES && !IS_SET(version)) {
        n->record = 0;
    }
}

/* held_end() */
static void
wait_heard(struct world *w, uint8_t version, bool merged)
{
    for (int i = 0; i < 2; i++) {
        struct commit_wait *c = &w->wait[i];

        if (c->version != version || version == 0) {
            continue;
        }
        c->failed |= !merged;
        if (--c->missing == 0) {
            bool counts = !c->failed && !c->vain && !w->cut_off[c->by];

            w->floor = counts && version > w->floor ? version : w->floor;
            w->forgets |= (c->forgets && !c->failed) << WHEN(version);
            *c = (struct commit_wait){ 0 };
        }
    }
}

/* missed_writes_add(), for membership_progress.dropped_at only. */
static void
missed_note(struct node *n, unsigned k, uint8_t version, bool is_live)
{
    n->missed_live |= n->runs && version != 0 && (is_live || n->lives[k]->view->minority);
}

/* replicate_flush() */
static void
frame_send(struct node *n, unsigned k, int j, struct effect e)
{
    const struct view *v = n->lives[k]->view;
    struct track *t = &n->track[k][j];
    uint16_t place = view_find(v, MODEL_ID + (unsigned)j);

    e.ring = v->ring_digest;
    e.facts = v->ring_number;
    e.entry_stamp = place == VIEW_NO_NODE ? 0 : v->node[place].entry_stamp;
    e.gap = t->gap;
    t->gap = 0;
    t->flight[t->flights++] = e;
}

/* tell_node(). Returns false if a serving replica could not be reached. */
static bool
tell(struct node *n, unsigned k, uint16_t place, struct effect e, uint8_t *waits)
{
    const struct view_node *to = &n->lives[k]->view->node[place];
    int j = node_of(n->lives[k]->view, place);

    if (to->state == MEMBER_LEFT) {
        return true;
    }
    if ((to->state == MEMBER_DEAD && !to->serving) || n->track[k][j].flights == FLIGHT_MAX) {
        n->track[k][j].gap |= GAP_MISSED;
        missed_note(n, k, e.version, !view_node_is_out(to));
        return !to->serving;
    }
    frame_send(n, k, j, e);
    ++*waits;
    return true;
}

/* replicate_relay() */
void
record_relay(struct node *n, unsigned k)
{
    const struct view *v = n->lives[k]->view;
    uint16_t place[VIEW_REPLICAS_MAX];
    unsigned count = view_replicas(v, model_key, model.hash, place);
    uint8_t waits = 0;

    for (unsigned h = 0; h < count; h++) {
        if (place[h] != v->self) {
            (void)tell(n, k, place[h], (struct effect){ .version = n->record }, &waits);
        }
    }
}

/* admit_from_peer(), worker_waits_for() */
bool
worker_serves(const struct node *n, unsigned k)
{
    const struct view *v = n->lives[k]->view;

    return v->self != VIEW_NO_NODE && view_primary(v, model_key, model.hash) == v->self &&
           (!v->waits ||
            (v->before && view_primary(v->before, model_key, model.hash) == v->before->self));
}

/* True if most other nodes do not serve in the writer's view. Only a handoff spreads the write. */
static bool
write_is_vain(const struct world *w, int i, unsigned k)
{
    const struct view *v = w->node[i]->lives[k]->view;
    unsigned run = 0, out = 0;

    for (int j = 0; j < MODEL_NODES; j++) {
        uint16_t place = view_find(v, MODEL_ID + (node_id)j);

        run += w->node[j]->runs;
        out += w->node[j]->runs && (place == VIEW_NO_NODE || !v->node[place].serving);
    }
    return w->cut_off[i] || w->doubts[i] || view_doubts(v) || 2 * out > run;
}

/* execute(), replicate_change() and replica_wait_hold(). */
bool
worker_write(struct world *w, int i, unsigned k, bool set)
{
    struct effect e = { .version = (uint8_t)((WHEN(w->version) + 1) << 1 | set) };
    uint16_t place[VIEW_REPLICAS_MAX];
    struct commit_wait wait = { .version = e.version, .by = (uint8_t)i };
    struct node *n;
    unsigned count;

    if (w->left.writes == 0 || !worker_serves(w->node[i], k)) {
        return false;
    }
    wait.vain = write_is_vain(w, i, k);
    n = world_own(w, i);
    w->left.writes--;
    w->version = e.version;
    /* Treats the write as an incr. After a false death the later write wins, even if based on a
     * stale value; but no replica may acknowledge it. */
    wait.forgets = n->record != 0 && n->record < w->floor;
    w->forgets |= (wait.forgets && !w->cut_off[i]) << WHEN(e.version);
    record_merge(n, e.version);
    count = view_replicas(n->lives[k]->view, model_key, model.hash, place);
    for (unsigned h = 0; h < count; h++) {
        if (place[h] != n->lives[k]->view->self) {
            wait.failed |= !tell(n, k, place[h], e, &wait.missing);
        }
    }
    if (!model.all || (wait.missing == 0 && !wait.failed)) {
        w->floor = wait.vain ? w->floor : e.version;
    } else if (wait.missing > 0) {
        w->wait[w->wait[0].version != 0] = wait;
    }
    return true;
}

/* record_is_late() */
static bool
effect_is_late(const struct view *v, const struct effect *e)
{
    return model.without != RULE_REFUSE && e->ring != v->ring_digest && !v->waits &&
           view_primary(v, model_key, model.hash) == v->self;
}

/* serve_records(), replica_apply_records(), replicate_acked(). The loop iteration begins with the
 * newest view. */
bool
worker_hear(struct world *w, int i, int j, unsigned k)
{
    struct node *from, *to;
    const struct view *v;
    struct track *t;
    struct effect e;
    bool refused;

    if (w->node[i]->track[k][j].flights == 0 || !w->node[j]->runs) {
        return false;
    }
    (void)worker_look(w, j, k);
    from = world_own(w, i);
    t = &from->track[k][j];
    e = t->flight[0];
    memmove(t->flight, t->flight + 1, --t->flights * sizeof e);
    t->flight[t->flights] = (struct effect){ 0 };
    to = world_own(w, j);
    v = to->lives[k]->view;
    to->gap |= e.gap;
    refused = e.version != 0 && effect_is_late(v, &e);
    if (!refused && e.version != 0) {
        record_merge(to, e.version);
        /* foreign_record_hide() */
        to->hidden |= to->record != 0 && !view_holds(v, model_key, model.hash);
        to->hidden |= to->record == e.version && e.entry_stamp < v->told_from;
    }
    wait_heard(w, e.version, !refused);
    t->gap |= refused ? e.gap : 0;
    missed_note(from, k, refused ? e.version : 0, false);
    if (to->gap || to->hidden != to->whole.anti_entropy.unverified) {
        node_control(w, j);
    }
    if (from->runs) {
        node_control(w, i);
    }
    return true;
}

/* replicate_hand_over() */
static void
gap_hand_over(struct node *n, unsigned k, int j)
{
    const struct view *v = n->lives[k]->view;
    const struct track *t = &n->track[k][j];
    uint16_t place = view_find(v, MODEL_ID + (unsigned)j);
    uint8_t gap = t->gap;

    for (unsigned f = 0; f < t->flights; f++) {
        gap |= t->flight[f].gap;
        missed_note(n, k, t->flight[f].version, false); /* it may yet be refused */
    }
    n->gap |= place != VIEW_NO_NODE && v->node[place].serving ? gap : 0;
}

/* replicate_resend(), when the other node has terminated. */
void
worker_drop(struct world *w, int i, int j, unsigned k)
{
    struct node *n = world_own(w, i);
    struct track *t = &n->track[k][j];

    t->gap |= t->flights > 0 ? GAP_MISSED : 0;
    if (n->runs && t->flights > 0 && t->flight[0].facts != n->lives[k]->view->ring_number) {
        gap_hand_over(n, k, j);
    }
    for (; t->flights > 0; t->flights--) {
        missed_note(n, k, t->flight[t->flights - 1].version, w->node[j]->runs);
        wait_heard(w, t->flight[t->flights - 1].version, false);
        t->flight[t->flights - 1] = (struct effect){ 0 };
    }
}

/* view_node_is_out(), and its connection is closed. */
static bool
link_is_lost(const struct world *w, int i, int j, unsigned k)
{
    const struct view *v = w->node[i]->lives[k]->view;
    uint16_t p = view_find(v, MODEL_ID + (unsigned)j);

    return !w->node[j]->runs &&
           (p == VIEW_NO_NODE || (!v->node[p].serving && v->node[p].state != MEMBER_ALIVE));
}

bool
worker_give_up(struct world *w, int i, int j, unsigned k)
{
    if (w->node[i]->track[k][j].flights == 0 || (w->node[i]->runs && !link_is_lost(w, i, j, k))) {
        return false;
    }
    worker_drop(w, i, j, k);
    if (w->node[i]->runs) {
        node_control(w, i);
    }
    return true;
}

/* replicate_report_gap() */
bool
worker_tell_gap(struct world *w, int i, int j, unsigned k)
{
    if (!w->node[i]->track[k][j].gap || w->node[i]->track[k][j].flights == FLIGHT_MAX) {
        return false;
    }
    frame_send(world_own(w, i), k, j, (struct effect){ 0 });
    return true;
}

/* peers_view(): closed connections do not wait for terminated nodes. */
static void
flights_look(struct world *w, int i, unsigned k, bool compare)
{
    const struct view *v = w->node[i]->lives[k]->view;

    for (uint16_t p = 0; p < v->count; p++) {
        int j = node_of(v, p);

        if (link_is_lost(w, i, j, k)) {
            worker_drop(w, i, j, k);
        }
        if (compare && j != i) {
            world_own(w, i)->track[k][j].gap |= GAP_COMPARE;
        }
    }
}

/* -- resync.c ---------------------------------------------------------------------------------- */

static bool
worker_reads(const struct view *v, unsigned k, uint16_t p)
{
    return v->copies && v->node[p].serving && p != v->self &&
           v->node[p].info.id % model.workers == k;
}

bool
worker_has_pulled(const struct node *n, unsigned k)
{
    const struct view *v = n->lives[k]->view;

    for (uint16_t p = 0; p < v->count; p++) {
        if (worker_reads(v, k, p) && !n->track[k][node_of(v, p)].done) {
            return false;
        }
    }
    return true;
}

/* resync_run(), without the request and the handoff. */
static void
pull_look(struct node *n, unsigned k)
{
    const struct view *v = n->lives[k]->view;

    for (uint16_t p = 0; p < v->count; p++) {
        struct track *t = &n->track[k][node_of(v, p)];

        if (worker_reads(v, k, p) && t->round != v->copies) {
            t->round = v->copies;
            t->done = t->paged = false;
            t->page = 0;
        }
    }
    n->copied[k] = worker_has_pulled(n, k) && (k > 0 || n->offered == v->copies) ? v->copies : 0;
}

/* resync_is_told() */
static bool
is_told(const struct node *n, unsigned k, uint64_t digest, uint16_t place)
{
    const struct view *v = n->lives[k]->view;

    if (place == VIEW_NO_NODE || v->ring_digest != digest || v->waits ||
        v->node[place].state != MEMBER_ALIVE) {
        return false;
    }
    for (unsigned i = 0; i < model.workers; i++) {
        if (n->lives[i]->view->number < v->number && model.without != RULE_TOLD) {
            return false;
        }
    }
    return true;
}

/* Worker k of node i asks node j for a page: resync_ask(), page_server_run(), page_wants(). */
bool
worker_pull(struct world *w, int i, int j, unsigned k)
{
    const struct node *was = w->node[i], *from = w->node[j];
    const struct view *v = was->lives[k]->view, *theirs;
    const struct track *t = &was->track[k][j];
    uint16_t at = view_find(v, MODEL_ID + (unsigned)j), place;
    struct track *mine;

    if (!v->copies || !from->runs || at == VIEW_NO_NODE || !v->node[at].serving || t->done ||
        t->paged || t->round != v->copies || v->node[at].info.id % model.workers != k) {
        return false;
    }
    theirs = from->lives[k]->view;
    place = view_find(theirs, MODEL_ID + (unsigned)i);
    if (!is_told(from, k, v->ring_digest, place)) {
        return false;
    }
    mine = &world_own(w, i)->track[k][j];
    mine->paged = true;
    if (view_primary(theirs, model_key, model.hash) == theirs->self &&
        view_lacks(theirs, place, model_key, model.hash, v->copies_all)) {
        mine->page = from->hidden ? 0 : from->record;
    }
    return true;
}

/* resync_on_page() */
bool
worker_page(struct world *w, int i, int j, unsigned k)
{
    struct node *n;
    struct track *t;

    if (!w->node[i]->track[k][j].paged) {
        return false;
    }
    n = world_own(w, i);
    t = &n->track[k][j];
    record_merge(n, t->page);
    n->hidden |= t->page != 0 && n->record != 0 &&
                 !view_holds(n->lives[k]->view, model_key, model.hash); /* foreign_record_hide() */
    if (t->page != 0 && n->record == t->page && t->page < n->told) {
        snprintf(model.wrong, sizeof model.wrong, "(4) node %d resyncs version %u after it had %u",
                 i, t->page, n->told);
    }
    t->paged = false;
    t->page = 0;
    t->done = true;
    pull_look(n, k);
    node_control(w, i);
    return true;
}

/* -- views ------------------------------------------------------------------------------------- */

/* worker_adopt() */
bool
worker_look(struct world *w, int i, unsigned k)
{
    const struct view *was = w->node[i]->lives[k]->view, *is = w->node[i]->made->view;
    bool compare = k == 0 && was->compare_round != is->compare_round;
    bool new_facts = was->ring_number != is->ring_number;
    struct node *n;

    if (was == is) {
        return false;
    }
    n = world_own(w, i);
    sight_use(&n->lives[k], n->made);
    for (int j = 0; new_facts && j < MODEL_NODES; j++) {
        gap_hand_over(n, k, j);
    }
    cut_look(w, i);
    doubt_look(w, i);
    flights_look(w, i, k, compare);
    pull_look(n, k);
    node_control(w, i);
    return true;
}
