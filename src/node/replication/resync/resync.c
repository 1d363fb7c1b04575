#include "node/replication/resync/resync.h"
#include "cluster/view.h"
#include "node/flash/flash.h"
#include "node/peer/peers.h"
#include "node/replication/copies/copy_keep.h"
#include "node/replication/missed_writes.h"
#include "node/replication/replicate.h"
#include "node/replication/resync/handoff.h"
#include "node/replication/resync/page_lanes.h"
#include "node/replication/resync/page_scan.h"
#include "node/replication/resync/removal_sync.h"
#include "node/replication/resync/parting.h"
#include "node/replication/resync/repair.h"
#include "store/store_flash.h"
#include "types/record.h"

#include <assert.h>
#include <stdlib.h>

#define LISTED_BYTES 64u /* are charged for each key of a repair, for its offer */

/* The state of the resync from one node. */
struct resync {
    struct page_pull pull;
    struct page_lanes *lanes; /* they read in its place; NULL: none */
    uint64_t round;         /* view->copies */
    uint64_t repair_until;  /* not 0: the pages are those of the repair pass (repair.h) */
    unsigned losses;        /* of the worker's offers, when the page was requested */
    bool     pushes;        /* it sends this node's removals; the cursor is in those */
    bool     has_removals;  /* the primary has sent its own */
    bool     done;          /* all pages are read */
};

struct resync *
resync_new(void)
{
    return calloc(1, sizeof(struct resync));
}

void
resync_free(struct link *l)
{
    resync_disconnected(l);
    free(l->resync);
}

void
resync_disconnected(struct link *l)
{
    page_pull_cancel(l->peers->worker, &l->resync->pull);
    page_lanes_free(l->peers->worker, l->resync->lanes);
    l->resync->lanes = NULL;
}

bool
resync_awaits(const struct link *l, uint64_t id)
{
    return page_pull_awaits(&l->resync->pull, id) || page_lanes_await(l->resync->lanes, id);
}

/* -- requesting -------------------------------------------------------------------------------- */

static void
repair_push(struct link *l, usec_t now)
{
    struct page_pull *p = &l->resync->pull;
    uint64_t id = (uint64_t)now << 8 | 3;

    p->after = p->cursor;
    page_pull_sent(p, removal_sync_push(l, id, &p->after, &p->is_last), id, now);
}

/* Returns the version up to which pages need no values. A full store declines most records. In a
 * comparison, or in the resync that copy_keep.h repeats, it has most of them already. */
static uint64_t
resync_since(const struct worker *w)
{
    const struct store *s = w->node->store;
    const struct view *v = w->view;

    if (store_is_full(s) || v->fills ||
        ((v->copies_all || !view_is_serving(v)) && store_has_been_full(s))) {
        return RECORD_VERSION_MAX;
    }
    uint64_t own = store_unverified(s) > 0 ? store_version_at(s, w->view->sure_until) : 0;

    return own > store_leftover_version(s) ? own : store_leftover_version(s);
}

static uint8_t
part_flag(const struct view *v)
{
    return v->part == VIEW_PART_WHOLE ? 0 : v->part == VIEW_PART_REST ? PEER_REST : PEER_PRIORITY;
}

static uint8_t
resync_flags(const struct view *v)
{
    return PEER_WITH_FLOORS | PEER_WITH_REMOVALS | (v->copies_all || v->fills ? PEER_ALL : 0) |
           part_flag(v);
}

static void
resync_ask(struct link *l, usec_t now)
{
    const struct worker *w = l->peers->worker;
    struct resync *r = l->resync;

    /* A late page of the round before must not pass for the other kind. */
    if (r->repair_until != 0) {
        page_pull_ask(l, &r->pull, (uint64_t)now << 8 | 2,
                      PEER_REPAIR | PEER_REPLICAS | part_flag(w->view) |
                          (repair_is_of_owned_keys(l) ? PEER_OWNED : 0),
                      r->repair_until);
    } else {
        page_pull_ask(l, &r->pull, (uint64_t)now << 8 | 1, resync_flags(w->view), resync_since(w));
    }
}

/* Moves on after a page of the repair pass, or repeats it if one of its offers may be lost. */
static void
repair_page_end(struct link *l)
{
    struct resync *r = l->resync;

    assert(!r->pushes); /* the removals come before the pages */
    if (r->losses == l->peers->offers->losses) {
        r->pull.cursor = r->pull.is_last ? 0 : r->pull.after;
        r->repair_until = r->pull.is_last ? 0 : r->repair_until;
    }
    r->pull.is_page = r->pull.is_last = false;
    r->pull.id = 0;
}

static void
round_begin(struct link *l, uint64_t round)
{
    resync_disconnected(l); /* drops what is left of the previous round */
    *l->resync = (struct resync){ .round = round, .pull.applier = l->resync->pull.applier };
}

/* Requests the next page if due. Returns true if the resync from this node is complete. */
static bool
resync_link(struct link *l, uint64_t round, usec_t now)
{
    const struct worker *w = l->peers->worker;

    if (l->resync->round != round) {
        round_begin(l, round);
        l->resync->repair_until = repair_until(l);
        l->resync->pushes = l->resync->repair_until != 0 && peers_node_can(l, CAN_REMOVALS);
    }
    assert(!l->resync->pushes || l->resync->repair_until != 0);
    if (l->resync->done) {
        assert(l->resync->repair_until == 0 && l->resync->pull.id == 0);
        return true;
    }
    if (l->resync->repair_until != 0 && l->resync->pull.is_page &&
        l->peers->offers->flight == 0) {
        repair_page_end(l);
    }
    if (l->resync->lanes &&
        page_lanes_run(l, l->resync->lanes, resync_flags(w->view), resync_since(w))) {
        resync_disconnected(l); /* frees them */
    }
    if (!l->resync->lanes && page_pull_is_due(l, &l->resync->pull, now)) {
        l->resync->losses = l->peers->offers->losses;
        (l->resync->pushes ? repair_push : resync_ask)(l, now);
    }
    return false;
}

/* True if the other workers have read their shares.  If not, the first one looks again soon. */
static bool
others_have_pulled(struct peers *p, usec_t now)
{
    const struct node *n = p->worker->node;
    uint64_t round = p->worker->view->copies;

    for (unsigned i = 1; round != 0 && i < n->worker_count; i++) {
        if (atomic_load_explicit(&n->workers[i]->copied, memory_order_acquire) != round) {
            peers_wake_by(p, now + PAGE_PULL_RETRY);
            return false;
        }
    }
    return true;
}

/* True if other nodes may have missed the record, or if no owner of its key serves. The key then
 * misses until this node has offered it. */
static bool
record_is_urgent(const struct worker *w, const struct store_record *r, uint64_t hash)
{
    return (repair_needs_records(w) && repair_needs_record(w, r, hash)) ||
           (w->view->orphans &&
            !view_has_serving_owner(w->view, ring_position(w->view->ring, r->key, hash)));
}

/* True once the first worker has ended its early walk. If not, another one looks again soon. */
static bool
round_may_begin(struct peers *p, usec_t now)
{
    struct worker *w = p->worker;
    _Atomic uint64_t *offered = &w->node->offered_early;
    bool is_needed = repair_needs_records(w) || (w->view->orphans && !view_is_serving(w->view));

    if (w->index == 0 && handoff_early_step(p, is_needed ? record_is_urgent : NULL, now)) {
        atomic_store_explicit(offered, w->view->copies, memory_order_release);
    }
    if (!is_needed || atomic_load_explicit(offered, memory_order_acquire) == w->view->copies) {
        return true;
    }
    peers_wake_by(p, w->index != 0 ? now + PAGE_PULL_RETRY : INT64_MAX);
    return false;
}

void
resync_run(struct peers *p, usec_t now)
{
    struct worker *w = p->worker;
    const struct view *v = w->view;
    bool has_begun, all;

    if (!v) {
        return;
    }
    all = has_begun = v->copies == 0 || round_may_begin(p, now);
    for (unsigned i = 0; v->copies && has_begun && i < p->at_count; i++) {
        struct link *l = p->at[i];

        if (v->node[i].serving && l && l->node % w->node->worker_count == w->index) {
            all = resync_link(l, v->copies, now) && all;
        }
    }
    if (all && w->index == 0 && (v->copies || !v->lacks)) {
        all = others_have_pulled(p, now) && handoff_step(p, now);
        if (all && !v->lacks && !p->offers->is_pruned &&
            now - p->ring_since > MISSED_WRITES_NOTICE) {
            p->offers->is_pruned = true;
            missed_writes_prune(w);
        }
    }
    if (w->index == 0) {
        parting_step(p, now);
        copy_keep_review(w, all && v->copies != 0 && v->part != VIEW_PART_PRIORITY);
        page_scan_tidy(w);
    }
    if (w->index == 0 && w->node->flash) {
        atomic_store(&w->node->flash->gains_keys, v->next != v->ring);
    }
    atomic_store_explicit(&w->copied, all ? v->copies : 0, memory_order_release);
}

/* Moves on to the next page if the current one is complete. */
static void
resync_went_on(struct link *l, usec_t now)
{
    struct resync *r = l->resync;

    if (!page_pull_has_reply(&r->pull) || r->repair_until != 0) {
        return; /* long values are still coming */
    }
    metric_add(&l->peers->worker->metrics, M_PULLED_BYTES, (int64_t)r->pull.bytes);
    r->done = page_pull_advance(l, &r->pull, now);
    if (!r->done && r->pull.cost_usec != 0 && r->pull.cursor < PAGE_SCAN_CURSOR_END &&
        r->pull.applier.wanted_count == 0) {
        r->lanes = page_lanes_new(&r->pull);
    }
    resync_run(l->peers, now);
}

/* Requests the current page again after a pause. */
static void
resync_postpone(struct link *l, usec_t now)
{
    page_pull_postpone(&l->resync->pull, now);
    resync_run(l->peers, now);
}

bool
resync_on_removals(struct link *l, const struct peer_frame *f, struct slice body, usec_t now)
{
    struct worker *w = l->peers->worker;

    if (!page_pull_awaits(&l->resync->pull, f->id)) {
        return true; /* of a round that is over, or of a page that is requested again */
    }
    if (worker_is_blocked(w) || replicate_has_backlog(w)) {
        resync_postpone(l, now);
        return true;
    }
    l->resync->has_removals = true;
    l->resync->pull.bytes += f->body_len;
    return removal_sync_learn(w, &l->resync->pull.applier, f, body);
}

/* Moves on after the primary has taken a frame of this node's removals. */
static void
repair_on_pushed(struct link *l, usec_t now)
{
    struct resync *r = l->resync;

    r->pull.cursor = r->pull.is_last ? 0 : r->pull.after;
    r->pushes = !r->pull.is_last;
    r->pull.is_last = false;
    r->pull.id = 0;
    r->pull.next = page_pull_pause(l, &r->pull, 0, now);
    resync_run(l->peers, now);
}

/* Handles a frame of the repair pass. resync_link() ends the page once it has all verdicts. */
static bool
repair_on_page(struct link *l, const struct peer_frame *f, struct slice body, usec_t now)
{
    struct resync *r = l->resync;

    if (!repair_on_records(l, f, body)) {
        return false;
    }
    r->pull.bytes += f->body_len + (size_t)f->count * LISTED_BYTES;
    if (f->cursor != 0 || (f->flags & PEER_LAST)) {
        r->pull.after = f->cursor;
        r->pull.is_last = (f->flags & PEER_LAST) != 0;
        r->pull.is_page = true;
        r->pull.next = page_pull_pause(l, &r->pull, r->pull.bytes, now);
        r->pull.bytes = 0;
        r->pull.refused_at = 0;
        resync_run(l->peers, now);
    }
    return true;
}

bool
resync_on_page(struct link *l, const struct peer_frame *f, struct slice body, usec_t now)
{
    struct worker *w = l->peers->worker;
    struct page_pull *p = &l->resync->pull;

    if (page_lanes_await(l->resync->lanes, f->id)) {
        bool is_good = page_lanes_on_frame(l, l->resync->lanes, f, body);

        if (is_good && !page_lanes_await(l->resync->lanes, f->id)) {
            resync_run(l->peers, now);
        }
        return is_good;
    }
    if (!page_pull_awaits(p, f->id)) {
        return true; /* of a round that is over */
    }
    if (f->type == PEER_LATER) {
        resync_postpone(l, now);
        return true;
    }
    if (f->type == PEER_RECORDS && l->resync->pushes) {
        repair_on_pushed(l, now);
        return true;
    }
    if (f->type == PEER_RECORDS && l->resync->repair_until != 0) {
        return repair_on_page(l, f, body, now);
    }
    if (!page_pull_on_frame(l, p, f, body)) {
        return false;
    }
    if (f->type == PEER_RECORDS && p->is_page && p->is_last && !l->resync->has_removals) {
        removal_sync_assume_floors(w);
    }
    resync_went_on(l, now);
    return true;
}
