#include "membership/repair/membership_coverage.h"
#include "base/num.h"
#include "membership/gossip/membership_barrier.h"
#include "membership/knowledge/membership_life.h"
#include "membership/knowledge/membership_ring.h"
#include "membership/knowledge/membership_saved.h"
#include "membership/repair/membership_anti_entropy.h"
#include "membership/repair/membership_former_keys.h"
#include "node/core/node.h"
#include "store/store_replication.h"

#include <assert.h>

#define KEEP_AFTER (60 * USEC_PER_SEC) /* for the other nodes to finish their offers */
#define LOG_LAG    (60 * USEC_PER_SEC) /* a crash loses no older change of the records */

void
membership_coverage_on_records(struct membership *c, usec_t sure_until, usec_t whole_at,
                               usec_t covered_at)
{
    membership_anti_entropy_on_records(c, sure_until);
    c->coverage->degraded.clear_at = whole_at;
    c->coverage->uncovered.clear_at = covered_at;
    c->coverage->clustered_at = 0; /* the next step finds it from the saved ring */
}

void
membership_coverage_on_foreign_records(struct membership *c)
{
    c->coverage->degraded.clear_at = c->coverage->uncovered.clear_at = 1;
    c->out.view_stale = true;
}

void
membership_coverage_save(const struct membership *c, struct saved_run *next)
{
    const struct membership_coverage *s = c->coverage;

    if (s->stale_from < s->stale_until && s->stale_from < s->uncovered.clear_at) {
        next->stale_from = membership_clock_past(c, s->stale_from);
        next->stale_until = membership_clock_past(c, s->stale_until);
    }
    if (s->degraded.is_open) {
        next->whole_at = membership_clock_past(c, s->degraded.clear_at);
        next->covered_at =
            s->uncovered.is_open ? membership_clock_past(c, s->uncovered.clear_at) : INT64_MAX;
    }
}

void
membership_coverage_on_entry(struct membership *c, const struct ring_entry *was,
                             const struct ring_entry *is, usec_t now)
{
    struct membership_coverage *s = c->coverage;

    /* A member that is away may have flushed since; that must not count as the new node's. */
    if (was->kind == 0 && is->kind == RING_ENTRY_MEMBER && is->node != c->self.id &&
        c->self.phase >= PHASE_UP) {
        s->grown_at = s->informed ? now : s->informed_until;
    }
}

/* True if all members are alive and serve, and this node has read what it missed. With
 * `but_replaced`, a minority of them may have been replaced. */
static bool
node_is_informed(const struct membership *c, bool but_replaced)
{
    const struct view *v = c->view;
    unsigned replaced = 0;

    for (uint16_t i = 0; i < v->count; i++) {
        if (but_replaced && view_node_is_replaced(&v->node[i])) {
            replaced++;
        } else if (v->node[i].state != MEMBER_ALIVE || !v->node[i].serving) {
            return false;
        }
    }
    return 2 * replaced < v->count && (c->life->has_met || !settings_has_join(c->settings)) &&
           !membership_barrier_is_open(c) && !c->anti_entropy->misses_some;
}

/* Opens or closes the lapse, and returns true if it has ended. late: the process was paused, so the
 * lapse has begun at the previous step. */
static bool
lapse_step(struct membership *c, struct membership_lapse *l, bool is_informed, bool late,
           usec_t now)
{
    bool has_cause = late || !is_informed || c->anti_entropy->unverified || view_has_past(c->view);
    bool was_open = l->is_open, was_clear = !was_open && !late && l->cause_at != 0;
    usec_t delivered = c->node ? atomic_load(&c->node->delivered_until) : 0;

    /* The next failure may come before the lapse has ended, and must not prolong the old one. */
    if (was_open && !has_cause && delivered > l->clear_at + MEMBERSHIP_NEWS_FRESH) {
        l->clear_at = delivered;
        c->out.view_stale = true;
    }
    l->cause_at = has_cause ? now : l->cause_at;
    l->is_open =
        has_cause || (was_open && now - l->cause_at < membership_scale(c, MEMBERSHIP_NEWS_FRESH));
    l->clear_at = was_clear || !l->is_open ? now : l->clear_at;
    c->out.view_stale |= l->is_open != was_open;
    return was_open && !l->is_open;
}

/* Lapses with unverified records count as one while a crash may go back to the earlier. */
static void
stale_step(struct membership *c, usec_t now)
{
    struct membership_coverage *s = c->coverage;
    bool continues = s->is_stale || (s->stale_until != 0 && now - s->stale_until < LOG_LAG);

    if (c->anti_entropy->unverified) {
        assert(s->uncovered.is_open);
        s->stale_from = num_min_i64(continues ? s->stale_from : now, s->uncovered.clear_at);
    } else if (s->is_stale) {
        s->stale_until = now;
    }
    s->is_stale = c->anti_entropy->unverified;
}

/* Returns since when this node is part of a cluster, or has seeds that name one; INT64_MAX: it is
 * on its own. */
static usec_t
clustered_since(const struct membership *c, usec_t now)
{
    usec_t whole_at = c->coverage->degraded.clear_at;
    unsigned saved = ring_plan_size(c->saved->rings.used);

    if (saved > 1) {
        return 1;
    }
    if (!c->life->has_met && !settings_has_join(c->settings)) {
        return INT64_MAX;
    }
    /* A whole_at of 1 is that of a standalone node's data directory. */
    return saved == 1 && whole_at > 1 ? whole_at : now;
}

void
membership_coverage_step(struct membership *c, usec_t now)
{
    struct membership_coverage *s = c->coverage;
    bool late = membership_is_late(c, now), keeps;

    /* A replaced member stays listed for days, but brings its own writes if it returns. */
    if (lapse_step(c, &s->uncovered, node_is_informed(c, true), late, now)) {
        s->in_sync_at = now;
    }
    stale_step(c, now);
    if (!s->uncovered.is_open) {
        membership_former_keys_forget(c);
    }
    s->informed_until = s->informed && !late ? now : s->informed_until;
    s->informed = !late && node_is_informed(c, false);
    (void)lapse_step(c, &s->degraded, s->informed, late, now);
    if (s->clustered_at == 0 || s->clustered_at == INT64_MAX) {
        s->clustered_at = clustered_since(c, now);
    }
    membership_anti_entropy_step(c, s->degraded.is_open, now);
    keeps = now - s->degraded.cause_at < KEEP_AFTER;
    c->out.view_stale |= keeps != s->keeps_deletions;
    s->keeps_deletions = keeps;
    if (!keeps && c->node) {
        store_none_away_at(c->node->store, store_version_at(c->node->store, now));
    }
}

/* -- views ------------------------------------------------------------------------------------- */

/* Returns known_as of the node so far. After a restart, the saved ring has it. */
static uint64_t
node_known_as(const struct membership *c, node_id id)
{
    const struct ring_entry *saved = ring_entries_find(c->saved->rings.used, id);
    uint16_t at = view_find(c->view, id);

    if (c->self.phase == PHASE_JOINING || (at == VIEW_NO_NODE && c->anti_entropy->was_away)) {
        return cluster_entry_is_serving(saved) && !c->saved->run.owes_repair
                   ? saved->run + (uint64_t)saved->stamp
                   : 0;
    }
    return at != VIEW_NO_NODE ? c->view->node[at].known_as : 0;
}

/* True if this node serves, but has not repaired n in its resync. */
static bool
repair_is_owed(const struct membership *c, const struct view_node *n)
{
    const struct view_node *before = view_find_node(c->view, n->info.id);
    bool was_behind = before != NULL && before->is_behind;

    if (!view_is_serving(c->view)) {
        return membership_anti_entropy_returns_beside(c->view, n) ||
               (c->anti_entropy->haste != HASTE_NONE && was_behind);
    }
    return c->anti_entropy->misses_some && was_behind;
}

/* Returns has_stayed of the node so far. */
static bool
node_has_stayed(const struct membership *c, const struct view *v, const struct view_node *n)
{
    uint16_t at = view_find(c->view, n->info.id);

    return at != VIEW_NO_NODE && c->view->node[at].has_stayed &&
           c->view->node[at].info.nonce == n->info.nonce &&
           (v->ring_id == c->view->ring_id || !view_is_serving(v));
}

void
membership_coverage_on_view(const struct membership *c, struct view *v)
{
    const struct membership_lapse *uncovered = &c->coverage->uncovered;
    bool serves = view_is_serving(v);
    bool gets_in_sync = !uncovered->is_open && c->view->degraded_at != 0;
    /* A node that still serves in an epoch after this node's start has had all that it knew. */
    const struct ring_entry *own = membership_self_entry(c);
    bool is_current = membership_is_voted(c) && own && own->run == c->self.nonce;

    for (struct view_node *n = v->node; n < v->node + v->count; n++) {
        uint64_t is = n->info.nonce + (uint64_t)n->entry_stamp;
        enum view_lag lag;

        n->known_as = serves && !n->serving    ? 0
                      : serves && gets_in_sync ? is
                                               : node_known_as(c, n->info.id);
        bool has_all = n->serving && (serves ? gets_in_sync : is_current && n->known_as == is);

        n->has_stayed = has_all || node_has_stayed(c, v, n);
        n->is_behind = n->known_as != is && (!serves || repair_is_owed(c, n));
        assert(!has_all || !n->is_behind);
        /* A node that has been dead since before this one left has handed nothing over. */
        bool has_run_since = n->state < MEMBER_DEAD || n->since > uncovered->clear_at;
        bool is_other_owner = n->info.id != c->self.id && n->info.weight > 0;

        if (n->is_behind && is_other_owner && has_run_since) {
            lag = n->has_stayed ? VIEW_LAG_NOTED : VIEW_LAG_ANY;
            v->lag = lag > v->lag ? lag : v->lag;
            v->lags_since_split |= n->known_as == 0 && !n->has_stayed;
        }
    }
}

void
membership_coverage_instruct(const struct membership *c, struct view *v)
{
    const struct membership_coverage *s = c->coverage;
    usec_t whole_at = s->degraded.clear_at;

    v->degraded_at = s->uncovered.is_open ? s->uncovered.clear_at : 0;
    v->in_sync_at = s->in_sync_at;
    v->split_at = !s->degraded.is_open         ? 0
                  : s->clustered_at > whole_at ? s->clustered_at
                                               : whole_at;
    v->unflushed_at = c->anti_entropy->merges ? s->clustered_at : v->split_at;
    v->grown_at = s->grown_at;
    v->keeps_deletions = s->keeps_deletions;
}
