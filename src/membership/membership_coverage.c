/*
 * membership_coverage.c - tracks since when this node or another may have missed writes.
 *
 * It runs the timers of the state of membership_anti_entropy.c, which passes them to the workers.
 */
#include "membership/membership_anti_entropy_impl.h"
#include "membership/membership_impl.h"
#include "node/core/node.h"
#include "store/store_replication.h"

#define KEEP_AFTER (60 * USEC_PER_SEC) /* for the other nodes to finish their offers */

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
    return 2 * replaced < v->count && (c->life.has_met || !settings_has_join(c->settings)) &&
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

/* Returns since when this node is part of a cluster, or has seeds that name one; INT64_MAX: it is
 * on its own. */
static usec_t
clustered_since(const struct membership *c, usec_t now)
{
    usec_t whole_at = c->anti_entropy->degraded.clear_at;
    unsigned saved = ring_plan_size(c->saved.rings.used);

    if (saved > 1) {
        return 1;
    }
    if (!c->life.has_met && !settings_has_join(c->settings)) {
        return INT64_MAX;
    }
    /* A whole_at of 1 is that of a standalone node's data directory. */
    return saved == 1 && whole_at > 1 ? whole_at : now;
}

/* Forgets an absence or a gap once no record from before it is left to verify. */
static void
records_step(struct membership *c)
{
    struct membership_anti_entropy *s = c->anti_entropy;

    if (c->self.phase < PHASE_UP) {
        s->was_away = true;
    } else if (s->was_away && view_is_serving(c->view) && !view_has_past(c->view) &&
               !s->unverified) {
        s->was_away = false;
        c->out.view_stale = s->has_judged = true;
    }
    if (s->had_gap && membership_anti_entropy_is_verified(c)) {
        s->had_gap = false;
        c->out.view_stale = true;
    }
}

void
membership_coverage_step(struct membership *c, usec_t now)
{
    struct membership_anti_entropy *s = c->anti_entropy;
    bool late = membership_is_late(c, now), keeps;

    /* A replaced member stays listed for days, but brings its own writes if it returns. */
    if (lapse_step(c, &s->uncovered, node_is_informed(c, true), late, now)) {
        s->in_sync_at = now;
    }
    if (!s->uncovered.is_open) {
        membership_former_keys_forget(c);
    }
    s->informed_until = s->informed && !late ? now : s->informed_until;
    s->informed = !late && node_is_informed(c, false);
    (void)lapse_step(c, &s->degraded, s->informed, late, now);
    s->merges &= s->degraded.is_open;
    if (s->clustered_at == 0 || s->clustered_at == INT64_MAX) {
        s->clustered_at = clustered_since(c, now);
    }
    records_step(c);
    keeps = now - s->degraded.cause_at < KEEP_AFTER;
    c->out.view_stale |= keeps != s->keeps_deletions;
    s->keeps_deletions = keeps;
    if (!keeps && c->node) {
        store_none_away_at(c->node->store, store_version_at(c->node->store, now));
    }
}
