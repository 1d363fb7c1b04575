#include "membership/step/membership_view.h"
#include "cluster/view.h"
#include "membership/agreement/membership_change.h"
#include "membership/agreement/membership_majority.h"
#include "membership/agreement/membership_quorum.h"
#include "membership/decisions/membership_config.h"
#include "membership/decisions/membership_rights.h"
#include "membership/decisions/membership_takeover.h"
#include "membership/gossip/membership_dead.h"
#include "membership/gossip/membership_superseded.h"
#include "membership/knowledge/membership_life.h"
#include "membership/knowledge/membership_ring.h"
#include "membership/knowledge/membership_start.h"
#include "membership/knowledge/membership_stopped.h"
#include "membership/repair/membership_anti_entropy.h"
#include "membership/repair/membership_complete.h"
#include "membership/repair/membership_coverage.h"
#include "membership/repair/membership_former_keys.h"
#include "membership/repair/membership_stand_in.h"
#include <assert.h>
#include <string.h>

#define VIEW_EVERY    (5 * USEC_PER_MSEC)
#define VIEW_PER_NODE ((usec_t)200) /* large views are expensive to build */
#define VIEW_CROWD    20u /* live members; from there on, a burst of member changes shares a view */

/* True if the member belongs in the view. */
static bool
member_shows(const struct membership *c, const struct swim_member *m)
{
    return m->state != MEMBER_LEFT || m->info->id == c->self.id || membership_entry(c, m->info->id);
}

/* Nodes that only the ring knows count as dead since the first view in which they were so. */
static void
unknown_nodes_date(const struct membership *c, struct view *v)
{
    for (struct view_node *n = v->node; c->view && n < v->node + v->count; n++) {
        if (n->state == MEMBER_DEAD && n->info.nonce == 0) {
            uint16_t at = view_find(c->view, n->info.id);
            bool was_dead = at != VIEW_NO_NODE && c->view->node[at].state == MEMBER_DEAD;

            n->since = was_dead ? c->view->node[at].since : c->swim_now;
        }
    }
}

/* Continues the member's list of the last view. */
static struct crash_times
crashes_of(const struct membership *c, const struct swim_member *m)
{
    struct crash_times crashes = { 0 };
    uint16_t at = c->view && m->last_exit != SWIM_EXIT_STOP ? view_find(c->view, m->info->id)
                                                            : VIEW_NO_NODE;

    if (at != VIEW_NO_NODE) {
        crashes = c->view->node[at].crashes;
        if (m->last_exit == SWIM_EXIT_CRASH && m->info->nonce != c->view->node[at].info.nonce) {
            crash_times_add(&crashes, c->swim_now);
        }
    }
    return crashes;
}

/* Returns NULL if out of memory. */
static struct view *
view_make(struct membership *c, const struct ring_entries *ops)
{
    struct array nodes = { 0 };
    struct view *v;
    uint64_t number = c->view ? c->view->number + 1 : 1;

    for (struct swim_member m = SWIM_ALL; swim_member_next(c->swim, &m);) {
        if (member_shows(c, &m)) {
            struct view_node n = { .info = *m.info, .state = m.state, .since = m.since };

            n.crashes = crashes_of(c, &m);
            (void)membership_added(c, array_append(&nodes, &n, sizeof n));
        }
    }
    v = view_next(c->view, number, c->self.id, nodes.items, nodes.count, ops);
    free(nodes.items);
    if (v) {
        unknown_nodes_date(c, v);
    }
    return v;
}

/* Sets the view's instructions: wait for the barrier, resync. */
static void
view_instruct(struct membership *c, struct view *v)
{
    v->waits = view_is_serving(v) && (membership_barrier_is_open(c) || c->self.phase < PHASE_UP);
    if (v->waits && c->barrier->state == BARRIER_TAKES_OVER) {
        view_take_over(v, c->view->before ? c->view->before : c->view);
    }
    v->told_from = c->change->told_from;
    v->minority = c->majority->state == MAJORITY_NO || c->majority->skipped != 0;
    v->is_foreign = c->complete->came_from != 0;
    v->will_return = membership_takeover_will_return(c);
    v->drains = c->life->stage == STOP_DRAINING;
    membership_stopped_instruct(c, v);
    membership_start_instruct(c, v);
    membership_coverage_instruct(c, v);
    membership_anti_entropy_instruct(c, v);
}

/* Replaces c->view, with the instructions for the workers brought up to date. */
static void
view_take(struct membership *c, struct view *v, bool is_built)
{
    uint64_t ready = c->self.ready;

    v->paused = c->life->paused;
    view_instruct(c, v);
    membership_quorum_publish(c, v, is_built);
    /* While it joins, an announcement would replace the digest of its last run. */
    c->out.tell_ready |= ready != c->self.ready && c->self.phase != PHASE_JOINING &&
                     (ready == 0 || v->next_ring_id != v->ring_id);
    metric_set(c->metrics, M_CLUSTER_DEAD, view_dead_count(v));
}

bool
membership_view_init(struct membership *c)
{
    membership_ring_set_view(c, view_make(c, c->ops), false);
    return c->view != NULL;
}

struct view *
membership_first_view(struct membership *c)
{
    assert(!c->out.view_given);
    c->out.view_given = true;
    return c->view;
}

void
membership_view_step(struct membership *c, usec_t now)
{
    struct ring_entries *local;
    struct view *v;

    if (!c->out.view_stale || !membership_is_due(c, c->out.view_next, now)) {
        return;
    }
    membership_dead_keep(c, now);
    local = membership_majority_entries(c, now);
    v = local ? view_make(c, local) : NULL;
    if (v) {
        v->entries = ring_entries_hold(local);
    }
    ring_entries_free(local);
    if (!v || !membership_quorum_on_view(c, v, now)) {
        view_free(v);
        metric_add(c->metrics, M_MALLOC_FAILS, 1);
        c->out.view_next = now + USEC_PER_SEC;
        membership_wake_by(c, c->out.view_next);
        return;
    }
    v->orphans = view_has_orphans(v);
    if (v->orphans != c->view->orphans || membership_barrier_is_open(c)) {
        membership_wake_by(c, now + 1);
    }
    membership_superseded_on_view(c, v, now); /* the agreement on settings reads its result */
    membership_config_on_view(c, v, now);
    membership_rights_on_view(c, v, now);
    if (membership_anti_entropy_on_view(c, v, now)) {
        membership_quorum_on_uncopied(c, v);
    }
    membership_coverage_on_view(c, v);
    membership_former_keys_on_view(c, v, now);
    membership_stand_in_on_view(c, v, now);
    view_take(c, v, true);
    c->out.view_stale = false;
    c->out.view_soon = now + VIEW_PER_NODE * v->count;
    /* Ring changes, barriers and deaths do not wait for this. */
    c->out.view_next = c->out.view_soon + VIEW_EVERY +
                   (swim_alive(c->swim) >= VIEW_CROWD ? membership_exchange_pause(c) : 0);
}

void
membership_view_on_progress(struct membership *c)
{
    struct view *v = membership_anti_entropy_is_swept(c, c->work.swept)
                         ? view_copy(c->view, c->view->number + 1)
                         : NULL;

    if (v) {
        view_forget_past(v);
        view_take(c, v, false);
    }
}

void
membership_view_on_barrier(struct membership *c, struct membership_barrier_end end, usec_t now)
{
    struct view *v = end.keeps_view ? view_copy(c->view, c->view->number + 1) : NULL;

    c->out.view_next = now;
    if (v && end.is_handed_over) {
        membership_quorum_on_handover(c, v);
    }
    if (v) {
        view_take(c, v, false);
    } else {
        c->out.view_stale = true;
    }
    if (end.has_rival && c->self.phase == PHASE_UP) {
        membership_anti_entropy_request(c, REASON_BARRIER_TIMEOUT, now);
    }
}
