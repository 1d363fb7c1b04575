/*
 * membership_anti_entropy.c - decides when this node compares its replicas with their primaries.
 *
 * Normally a node copies its keys before it serves them, and receives every write afterwards.
 * Otherwise it compares: it marks its replicas unverified (ownership.h), reads the primaries'
 * versions (resync.h) and offers records that they lack (handoff.h). It serves its own keys
 * meanwhile. If these may be incomplete, all other nodes compare too.
 */
#include "membership/membership_impl.h"
#include "node/core/node.h"
#include "store/store_replication.h"

#define KEEP_AFTER (60 * USEC_PER_SEC) /* for the other nodes to finish their offers */

void
membership_anti_entropy_request(struct membership *c, bool all, usec_t now)
{
    if (c->self.phase == PHASE_JOINING || c->self.weight == 0) {
        return;
    }
    if (c->self.phase != PHASE_SYNCING) {
        membership_contact_lost(c, now);
        c->misses_some = true;
        c->compare_round += all;
    }
    c->copy_round++;
    c->tell_ready |= c->self.ready != 0;
    c->self.ready = 0;
    c->copied = c->caught_up = false;
    c->ring_missed = c->view_stale = true;
}

/* True if a primary that fails may have sent a write to this node and not to the next primary. */
static bool
replicas_may_differ(const struct membership *c)
{
    return membership_replicas(c) > 2 || c->self.phase == PHASE_SYNCING ||
           c->view->next_ring_id != c->view->ring_id;
}

/* True if a node was stopping, and its process ended before it had handed over. */
static bool
stop_has_failed(const struct view_node *was, const struct view_node *is)
{
    return was->state < MEMBER_DEAD && was->info.phase == PHASE_DRAINING &&
           (is->state == MEMBER_DEAD || is->info.nonce != was->info.nonce);
}

void
membership_anti_entropy_on_entry(struct membership *c, const struct ring_entry *was,
                                 const struct ring_entry *is, usec_t now)
{
    /* A node that knows of no primary serves with the lowest stamp. Voters would refuse that. In a
     * merge, gossip can also replay a resync that the node has made within the other cluster. */
    bool is_unaware = c->facts.in_use && !cluster_entry_is_serving(was) &&
                      (is->stamp == was->stamp + 1 || c->merges);
    /* A node that serves without a visible resync comes from another cluster or an outage. */
    bool uncopied = cluster_entry_is_serving(is) && is->weight > 0 &&
                    (was->kind != RING_ENTRY_MEMBER || was->run != is->run ||
                     was->state > RING_SYNCING || is_unaware);
    bool failed = cluster_entry_is_serving(was) && !cluster_entry_is_serving(is) &&
                  was->weight > 0 &&
                  ((is->kind == RING_ENTRY_MEMBER && is->run != was->run) ||
                   is->stamp - was->stamp <= 3 * MEMBERSHIP_VERDICT_STEP) &&
                  replicas_may_differ(c);

    /* A member that is away may have flushed since; that must not count as the new node's. */
    if (was->kind == 0 && is->kind == RING_ENTRY_MEMBER && is->node != c->self.id &&
        c->self.phase >= PHASE_UP) {
        c->grown_at = c->informed ? now : c->informed_until;
    }
    if (is->node != c->self.id && (uncopied || failed)) {
        bool merges = uncopied && was->kind != RING_ENTRY_MEMBER;

        c->merges |= merges && c->self.phase != PHASE_JOINING;
        /* The other cluster may have seen this node's entries in an order that looks regular. */
        membership_anti_entropy_request(c, merges, now);
    }
}

/* Returns known_as of the node so far. After a restart, the saved ring has it. */
static uint64_t
node_known_as(const struct membership *c, node_id id)
{
    const struct ring_entry *saved = ring_entries_find(c->restore.saved.used, id);
    uint16_t at = view_find(c->view, id);

    if (c->self.phase == PHASE_JOINING || (at == VIEW_NO_NODE && c->was_away)) {
        return cluster_entry_is_serving(saved) && !c->restore.owes_repair
                   ? saved->run + (uint64_t)saved->stamp
                   : 0;
    }
    return at != VIEW_NO_NODE ? c->view->node[at].known_as : 0;
}

/* True if both n and this node were resyncing while some keys had no serving owner, and n serves
 * now. Either may have the older value of such a key, and neither was a primary for the other. */
static bool
node_returns_beside(const struct view *before, const struct view_node *n)
{
    uint16_t at = view_find(before, n->info.id);

    return before->orphans && before->replicas > 1 && n->serving && at != VIEW_NO_NODE &&
           at != before->self && before->self != VIEW_NO_NODE && !view_is_serving(before) &&
           before->node[at].place == RING_SYNCING && before->node[before->self].in_ring;
}

/* True if this node serves, but has not repaired n in its resync. */
static bool
repair_is_owed(const struct membership *c, const struct view_node *n)
{
    uint16_t at = view_find(c->view, n->info.id);

    if (!view_is_serving(c->view)) {
        return node_returns_beside(c->view, n);
    }
    return c->misses_some && at != VIEW_NO_NODE && c->view->node[at].is_behind;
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

/* Marks the nodes that were out while this one served, or have changed since it was last in sync
 * with them, and sums up what they may lack. */
static void
lag_mark(const struct membership *c, struct view *v)
{
    bool serves = view_is_serving(v), gets_in_sync = !c->uncovered && c->view->degraded_at != 0;

    for (struct view_node *n = v->node; n < v->node + v->count; n++) {
        uint64_t is = n->info.nonce + (uint64_t)n->entry_stamp;
        enum view_lag lag;

        n->known_as = serves && !n->serving    ? 0
                      : serves && gets_in_sync ? is
                                               : node_known_as(c, n->info.id);
        n->has_stayed = (serves && n->serving && gets_in_sync) || node_has_stayed(c, v, n);
        n->is_behind = n->known_as != is && (!serves || repair_is_owed(c, n));
        /* A node that has been dead since before this one left has handed nothing over. */
        if (n->is_behind && n->info.id != c->self.id && n->info.weight > 0 &&
            (n->state < MEMBER_DEAD || n->since > c->covered_at)) {
            lag = n->has_stayed ? VIEW_LAG_NOTED : VIEW_LAG_ANY;
            v->lag = lag > v->lag ? lag : v->lag;
            v->lags_since_split |= n->known_as == 0 && !n->has_stayed;
        }
    }
}

/* Returns true if a node serves again that may be the only one with keys which this node owns. This
 * node got them in a ring change while no owner served, so it had no primary to copy them from. */
static bool
orphans_track(struct membership *c, const struct view *v)
{
    const struct view *before = c->view;
    bool is_back = false, is_away = false;

    c->owns_orphans |= before->orphans && v->ring_id != before->ring_id && view_gains(before);
    for (uint16_t i = 0; c->owns_orphans && i < before->count; i++) {
        uint16_t at = view_find(v, before->node[i].info.id);

        if (at != VIEW_NO_NODE && i != before->self && before->node[i].place == RING_SYNCING) {
            is_back |= v->node[at].serving;
            is_away |= !v->node[at].serving;
        }
    }
    c->owns_orphans = is_away;
    return is_back;
}

/* True if this node resyncs, and now owns keys that it had in neither ring. A change that leaves
 * the next ring as it is starts no new round by itself. */
static bool
resync_falls_short(const struct membership *c, const struct view *v)
{
    return c->self.phase == PHASE_SYNCING && !view_is_serving(v) &&
           v->next_ring_id == c->view->next_ring_id &&
           view_under_replicated(v, c->view, true) != VIEW_UNCOPIED_NONE;
}

void
membership_anti_entropy_on_view(struct membership *c, struct view *v, usec_t now)
{
    const struct view *before = c->view;
    enum view_under_replicated uncopied = VIEW_UNCOPIED_NONE;
    bool skipped_is_back = orphans_track(c, v);
    bool primary_went = false, failed = false, is_unread = false;

    for (uint16_t i = 0; i < before->count; i++) {
        uint16_t at = view_find(v, before->node[i].info.id);
        bool serving = at != VIEW_NO_NODE && v->node[at].serving;

        /* With replicas = 1, a dead node's ring entry stays UP. */
        skipped_is_back |= serving && !before->node[i].serving && before->node[i].in_ring &&
                           (before->node[i].place == RING_SYNCING_DISPUTED ||
                            before->node[i].state >= MEMBER_DEAD);
        /* Its entry can arrive before the news that it runs again; it had no link until then. */
        skipped_is_back |= serving && before->node[i].state == MEMBER_LEFT &&
                           v->node[at].state < MEMBER_DEAD;
        primary_went |= !serving && before->node[i].serving;
        failed |= at != VIEW_NO_NODE && stop_has_failed(&before->node[i], &v->node[at]);
        /* A resync that is still running includes the new primary by itself. */
        is_unread |= serving && node_returns_beside(before, &v->node[at]) &&
                     (c->copied || view_is_serving(v));
        /* This node has copied its future keys while some had no primary to read them from. */
        is_unread |= serving && before->node[i].place == RING_SYNCING && before->orphans &&
                     view_is_serving(before) && view_gains(before);
    }
    if (view_is_serving(v) && v->count > 1 && v->ring_digest != before->ring_digest) {
        bool copied =
            c->self.ready == before->next_ring_id && (c->copied || view_is_serving(before));

        uncopied = view_under_replicated(v, before, copied);
    }
    if (uncopied == VIEW_UNCOPIED_PRIMARY) {
        membership_quorum_on_uncopied(c, v);
    }
    if (skipped_is_back || is_unread || resync_falls_short(c, v) ||
        uncopied != VIEW_UNCOPIED_NONE || (failed && replicas_may_differ(c))) {
        membership_anti_entropy_request(c, skipped_is_back || uncopied == VIEW_UNCOPIED_PRIMARY,
                                        now);
    }
    lag_mark(c, v);
    c->copy_round += primary_went; /* its keys may have moved to a node that was read already */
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
    return 2 * replaced < v->count && (c->joined || c->settings->cluster.join[0] == '\0') &&
           !membership_barrier_is_open(c) && !c->misses_some;
}

/* Tracks since when this node may have missed writes of the keys that it has. A replaced member
 * stays listed for days, but brings its own writes if it returns. */
static void
coverage_step(struct membership *c, bool late, usec_t now)
{
    bool uncovered = late || !node_is_informed(c, true) || c->unverified || view_has_past(c->view);

    c->covered_at = !late && !c->uncovered && c->uncovered_last != 0 ? now : c->covered_at;
    c->uncovered_last = uncovered ? now : c->uncovered_last;
    /* A report of missed updates may be in flight. */
    uncovered |= c->uncovered &&
                 now - c->uncovered_last < membership_scale(c, MEMBERSHIP_NEWS_FRESH);
    c->covered_at = uncovered ? c->covered_at : now;
    c->in_sync_at = c->uncovered && !uncovered ? now : c->in_sync_at;
    if (!uncovered) {
        membership_former_keys_forget(c);
    }
    c->view_stale |= uncovered != c->uncovered;
    c->uncovered = uncovered;
}

/* Returns since when this node is part of a cluster, or has seeds that name one; INT64_MAX: it is
 * on its own. */
static usec_t
clustered_since(const struct membership *c, usec_t now)
{
    unsigned saved = ring_plan_size(c->restore.saved.used);

    if (saved > 1) {
        return 1;
    }
    if (!c->joined && c->settings->cluster.join[0] == '\0') {
        return INT64_MAX;
    }
    /* A whole_at of 1 is that of a standalone node's data directory. */
    return saved == 1 && c->whole_at > 1 ? c->whole_at : now;
}

void
membership_anti_entropy_step(struct membership *c, usec_t now)
{
    bool late = membership_is_late(c, now), informed = !late && node_is_informed(c, false);
    bool degraded = !informed || c->unverified || view_has_past(c->view), keeps;

    coverage_step(c, late, now);
    c->informed_until = c->informed && !late ? now : c->informed_until;
    c->whole_at = c->informed && !late && !c->degraded ? now : c->whole_at;
    c->informed = informed;
    if (c->clustered_at == 0 || c->clustered_at == INT64_MAX) {
        c->clustered_at = clustered_since(c, now);
    }
    if (c->self.phase < PHASE_UP) {
        c->was_away = true;
    } else if (c->was_away && view_is_serving(c->view) && !view_has_past(c->view) &&
               !c->unverified) {
        c->was_away = false;
        c->view_stale = true;
    }
    if (c->had_gap && !c->misses_some && !c->ring_missed && !view_has_past(c->view) &&
        !c->unverified) {
        c->had_gap = false;
        c->view_stale = true;
    }
    if (degraded) {
        c->degraded_last = now;
    } else if (c->degraded && now - c->degraded_last < membership_scale(c, MEMBERSHIP_NEWS_FRESH)) {
        degraded = true; /* a report of missed updates may be in flight */
    } else {
        c->whole_at = now;
        c->merges = false;
    }
    keeps = now - c->degraded_last < KEEP_AFTER;
    c->view_stale |= degraded != c->degraded || keeps != c->keeps_deletions;
    c->degraded = degraded;
    c->keeps_deletions = keeps;
    if (!keeps && c->node) {
        store_none_away_at(c->node->store, store_version_at(c->node->store, now));
    }
}
