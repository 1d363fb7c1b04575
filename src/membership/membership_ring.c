/*
 * membership_ring.c - requests the failover, replacement and removal of dead nodes.
 */
#include "cluster/view_quorum.h"
#include "membership/membership_impl.h"
#include "settings/write_level.h"

/* For the profile "lan"; see membership_scale(). */
#define FORGET_EVERY   USEC_PER_SEC       /* between checks for dead members to remove */
#define FORGET_SPREAD  (4 * USEC_PER_SEC) /* random extra delay on all nodes but one */
#define TAKEN_FOR      (5 * USEC_PER_SEC) /* must exceed RESYNC_EVERY */
#define RESYNC_EVERY   (3 * USEC_PER_SEC) /* between checks for missed broadcasts */
#define TAKEOVER_WAIT  (USEC_PER_SEC / 2) /* of a failover, for a node that has the only copies */

/* A node of the ring that is unknown to gossip. */
struct absent {
    node_id id;
    usec_t  since;
    bool    seen; /* since the last absent_sweep() */
};

void
membership_ring_announce(struct membership *c, usec_t now)
{
    c->self.ring_ops = ring_entries_count(c->ops);
    c->self.ring_digest = c->digest;
    membership_announce(c, now);
}

/* -- requests ---------------------------------------------------------------------------------- */

/* Requests an entry that replaces the current one. */
static void
ring_request(struct membership *c, const struct ring_entry *op, usec_t now)
{
    if (c->facts.in_use) {
        membership_facts_take(c, op, now);
    } else {
        membership_votes_request(c, op, now);
    }
}

void
membership_ring_propose(struct membership *c, struct ring_entry op, usec_t now)
{
    const struct ring_entry *old = ring_entries_find(c->ops, op.node);

    op.proposer = op.proposer != 0 ? op.proposer : c->self.id;
    if (old && old->stamp >= op.stamp) {
        op.stamp = old->stamp + 1;
    }
    ring_request(c, &op, now);
}

/* -- failover ---------------------------------------------------------------------------------- */

unsigned
membership_replicas(const struct membership *c)
{
    const struct ring_entry *op = ring_entries_find(c->ops, 0);

    return op ? op->replicas : c->self.asks.of[CLUSTER_SET_REPLICAS];
}

/* Changes the ring state of an unresponsive node. Every node derives the identical entry. The stamp
 * rises only slightly, so that an entry that the node itself requests meanwhile wins. */
static void
entry_conclude(struct membership *c, const struct ring_entry *was, enum ring_state state,
               usec_t now)
{
    struct ring_entry op = *was;

    op.state = (uint8_t)state;
    op.stamp += MEMBERSHIP_VERDICT_STEP;
    op.proposer = op.node;
    ring_request(c, &op, now);
}

/* True if other nodes vote, and are alive. A joining node sends its request to all of them,
 * while this one may have missed the gossip. */
static bool
voters_know_better(const struct membership *c)
{
    const struct consensus_status *s = consensus_status(c->consensus);

    return membership_is_voted(c) && s->has_majority && ring_plan_voter(&s->ring, c->self.id) < 0;
}

usec_t
membership_ring_dead(struct membership *c, const struct ring_entry *op, usec_t now)
{
    struct swim_member m;
    usec_t since;

    if (op->kind != RING_ENTRY_MEMBER || op->node == c->self.id) {
        return INT64_MAX;
    }
    since = membership_ring_gone(c, op->node, now);
    if (!swim_member_find(c->swim, op->node, &m)) {
        bool is_new = now - since < membership_scale(c, MEMBERSHIP_NEWS_FRESH);

        return is_new || voters_know_better(c) ? INT64_MAX : since;
    }
    return since == INT64_MAX || membership_leave_is_shutdown(c, &m) ? INT64_MAX : since;
}

/* A skipped node that was restarted has to resync. This needs no majority, since the process of
 * the old entry has ended. */
static void
restarted_step(struct membership *c, usec_t now)
{
    for (uint16_t i = 0; c->view->ring_digest != c->view_ring_digest && i < c->view->count; i++) {
        const struct ring_entry *op = ring_entries_find(c->ops, c->view->node[i].info.id);
        struct swim_member m;

        if (c->view->node[i].place == RING_SYNCING_DISPUTED && cluster_entry_is_serving(op) &&
            swim_member_find(c->swim, op->node, &m) && m.info->nonce > op->run) {
            entry_conclude(c, op, RING_SYNCING, now);
        }
    }
}

/* True if some partition of the next ring has lost half of that many replicas. */
static bool
partition_lacks_majority(const struct view *v, unsigned replicas, bool without_self)
{
    for (size_t i = 0; i < ring_points(v->next); i++) {
        uint16_t owner[CLUSTER_OWNERS_MAX];
        unsigned count = ring_owners_at(v->next, ring_position_at(v->next, i), owner), left = 0;

        for (unsigned k = 0; k < count; k++) {
            left += v->node[owner[k]].state < MEMBER_DEAD && (owner[k] != v->self || !without_self);
        }
        if (2 * left <= replicas) {
            return true;
        }
    }
    return false;
}

bool
membership_quorum_is_lost(const struct membership *c, bool without_self)
{
    unsigned replicas = membership_replicas(c), serving = 0;
    unsigned gone = without_self && c->self.weight > 0;

    if (!write_level_uses_quorum(c->settings)) {
        return false;
    }
    for (uint16_t i = 0; i < c->view->count; i++) {
        const struct view_node *n = &c->view->node[i];

        if (n->in_next && n->info.weight > 0 && (i != c->view->self || !without_self)) {
            gone += n->state >= MEMBER_DEAD;
            serving += n->state < MEMBER_DEAD && n->serving;
        }
    }
    if (c->view->quorum.owners_max != 0) { /* a smaller ring needs fewer replicas */
        replicas = view_quorum_replicas(c->view);
    } else if (2 * serving <= replicas) {
        return false;
    }
    return 2 * gone >= replicas && serving > 0 &&
           partition_lacks_majority(c->view, replicas, without_self);
}

/* True if re-replication cannot wait: some keys have no serving owner or no quorum, or a draining
 * node would leave its keys and the majority to absent ones. */
static bool
replicas_are_urgent(const struct membership *c)
{
    const struct ring_entry *own = membership_self_entry(c);

    return c->view->orphans || (own && own->state == RING_LEAVING) || membership_others_drain(c) ||
           membership_quorum_is_lost(c, false);
}

bool
membership_ring_strands(const struct membership *c, membership_node_fn *has,
                        membership_node_fn *serves)
{
    const struct view *v = c->view;
    unsigned in = 0, out = 0;

    for (const struct view_node *n = v->node; n < v->node + v->count; n++) {
        *(serves(c, n) ? &in : &out) += n->in_ring;
    }
    for (size_t i = 0; (out >= v->replicas || in == 0) && i < ring_points(v->ring); i++) {
        uint16_t owner[CLUSTER_OWNERS_MAX];
        unsigned count = ring_owners_at(v->ring, ring_position_at(v->ring, i), owner);
        bool is_had = false;

        for (; count > 0 && !serves(c, &v->node[owner[count - 1]]); count--) {
            is_had |= !has || has(c, &v->node[owner[count - 1]]);
        }
        if (count == 0 && is_had) {
            return true;
        }
    }
    return false;
}

/* True if a node of the view serves, and is not dead by the latest gossip. */
static bool
node_goes_on(const struct membership *c, const struct view_node *n)
{
    struct swim_member m;

    return n->serving && membership_find_live(c, n->info.id, &m);
}

bool
membership_ring_leaves_orphans(const struct membership *c)
{
    return membership_ring_strands(c, NULL, node_goes_on);
}

/* True if a node that does not serve has copied its keys, as a demoted one has. It takes over when
 * another node dies. After a failover it would first have to resync for the next ring. */
static bool
takeover_is_near(const struct membership *c)
{
    const struct view *v = c->view;
    struct swim_member m;

    for (const struct view_node *n = v->node; n < v->node + v->count; n++) {
        if (n->place == RING_SYNCING && n->info.weight > 0 &&
            membership_find_live(c, n->info.id, &m) && m.info->ready == v->next_ring_id) {
            return true;
        }
    }
    return false;
}

/* Returns the time that a stopped node has announced for its restart, or 0. */
static usec_t
restart_time(const struct membership *c, node_id id)
{
    struct swim_member m;

    return swim_member_find(c->swim, id, &m) ? cluster_member_restart_time(m.info) : 0;
}

/* Deposes dead nodes: the next replica of each key becomes its primary. Starts re-replication
 * after rereplicate_after, or at once if it is urgent. */
static void
depose_step(struct membership *c, usec_t now)
{
    usec_t after = SETTINGS_LIVE(c->settings->cluster.rereplicate_after);
    int leaves_orphans = -1; /* not known yet */

    if (!membership_majority_decides(c, now) || c->self.phase == PHASE_JOINING) {
        return;
    }
    for (size_t i = 0; i < ring_entries_count(c->ops); i++) {
        const struct ring_entry *op = ring_entries_at(c->ops, i);
        usec_t since = membership_ring_dead(c, op, now),
               said = op->stamp - membership_clock_wall(c, 0);

        if (since == INT64_MAX || (membership_replicas(c) < 2 && op->state != RING_JOINING)) {
            continue;
        }
        if (since < said && llabs(now - said) < MEMBERSHIP_NEWS_FRESH) {
            membership_wake_by(c, said + MEMBERSHIP_NEWS_FRESH);
            continue; /* its entry is newer than its death: it is coming back */
        }
        /* The next epoch would take them from the fallback node again. Its writes of that moment
         * could outrank later ones. */
        if (leaves_orphans < 0 && op->state != RING_REPLACED) {
            leaves_orphans = after != 0 && membership_ring_leaves_orphans(c);
        }
        if (leaves_orphans > 0 && takeover_is_near(c) &&
            !membership_is_due(c, since + membership_scale(c, TAKEOVER_WAIT), now)) {
            continue;
        }
        if (cluster_entry_is_serving(op) || membership_entry_is_disputed(op)) {
            bool replaces = leaves_orphans && !membership_stopped_stays(c, op->node, true);

            entry_conclude(c, op, replaces ? RING_REPLACED : RING_SYNCING, now);
        } else if (op->state == RING_JOINING) {
            membership_ring_remove(c, op->node, op->stamp + MEMBERSHIP_VERDICT_STEP, now);
        } else if (op->state == RING_REPLACED || after == 0 ||
                   membership_stopped_stays(c, op->node, leaves_orphans || c->quorum.holds_ring)) {
            continue;
        } else if (now - since >= after + restart_time(c, op->node) || leaves_orphans ||
                   replicas_are_urgent(c)) {
            entry_conclude(c, op, RING_REPLACED, now);
        } else {
            membership_wake_by(c, since + after + restart_time(c, op->node));
        }
    }
}

/* -- removal of dead nodes --------------------------------------------------------------------- */

/* Returns since when a node has been unknown to gossip. */
static usec_t
absent_since(struct membership *c, node_id id, usec_t now)
{
    struct absent *a = c->absent.items;

    for (size_t i = 0; i < c->absent.count; i++) {
        if (a[i].id == id) {
            a[i].seen = true;
            return a[i].since;
        }
    }
    a = membership_list_add(c, &c->absent, sizeof *a);
    if (a) {
        *a = (struct absent){ .id = id, .since = now, .seen = true };
    }
    return now;
}

/* Drops those that are known again, or off the ring. */
static void
absent_sweep(struct membership *c)
{
    struct absent *a = c->absent.items;
    size_t kept = 0;

    for (size_t i = 0; i < c->absent.count; i++) {
        if (a[i].seen) {
            a[kept] = a[i];
            a[kept++].seen = false;
        }
    }
    c->absent.count = kept;
}

usec_t
membership_ring_gone(struct membership *c, node_id id, usec_t now)
{
    struct swim_member m;

    if (!swim_member_find(c->swim, id, &m)) {
        return absent_since(c, id, now);
    }
    return m.state == MEMBER_DEAD || m.state == MEMBER_LEFT ? m.since : INT64_MAX;
}

bool
membership_self_is_lowest(const struct membership *c)
{
    struct swim_member m;

    for (size_t i = 0; swim_member_at(c->swim, i, &m); i++) {
        bool waits = cluster_member_is_witness(m.info) && m.info->phase == PHASE_JOINING;

        if (m.state < MEMBER_DEAD && m.info->id < c->self.id && !waits) {
            return false;
        }
    }
    return true;
}

void
membership_ring_remove(struct membership *c, node_id id, usec_t stamp, usec_t now)
{
    struct ring_entry op = { .kind = RING_ENTRY_REMOVED, .node = id, .stamp = stamp };

    membership_ring_propose(c, op, now);
}

/* Requests the change for a node that an operator has given up. Returns false if none is due. */
static bool
given_up_request(struct membership *c, node_id id, usec_t now)
{
    const struct ring_entry *op = membership_entry(c, id);

    if (!op || membership_ring_gone(c, id, now) == INT64_MAX) {
        return false;
    }
    if (membership_replicas(c) < 2) {
        membership_ring_remove(c, id, membership_clock_wall(c, now), now);
    } else if (op->state != RING_REPLACED) {
        entry_conclude(c, op, RING_REPLACED, now);
    } else {
        return false;
    }
    return true;
}

static void
given_up_step(struct membership *c, usec_t now)
{
    node_id *id = c->given_up.items;
    size_t kept = 0;

    for (size_t i = 0; i < c->given_up.count; i++) {
        bool is_requested = given_up_request(c, id[i], now);

        /* Another draft may replace this one. */
        if (is_requested ||
            (c->votes.draft != 0 && membership_ring_gone(c, id[i], now) != INT64_MAX)) {
            id[kept++] = id[i];
        }
    }
    c->given_up.count = kept;
}

/* True if joining nodes take over before a replaced one leaves: no node has copied its share of a
 * ring that lacks both. They cannot while they take quorum keys for orphaned. */
static bool
joins_go_first(const struct membership *c)
{
    return membership_others_join(c) &&
           !(c->view->quorum.is_used && view_quorum_lacks_majority(c->view));
}

/* Removes replaced nodes once re-replication is complete. Until then only the next ring assigns
 * their keys, and a joining node could take those from the only node that stores them. */
static void
lost_step(struct membership *c, usec_t now)
{
    if (c->self.phase != PHASE_UP || c->out.view_stale || c->self.ready != c->view->next_ring_id ||
        !membership_others_ready(c) || membership_others_drain(c) || c->quorum.holds_ring ||
        membership_quorum_keeps_dead(c)) {
        return;
    }
    for (size_t i = 0; i < ring_entries_count(c->ops); i++) {
        const struct ring_entry *op = ring_entries_at(c->ops, i);

        if (op->kind == RING_ENTRY_MEMBER && op->state == RING_REPLACED &&
            membership_ring_gone(c, op->node, now) != INT64_MAX && !joins_go_first(c)) {
            membership_ring_remove(c, op->node, 0, now);
        }
    }
}

/* True for a stopped member without keys.  One of 0.2.0 returns as a gateway, not as a member. */
static bool
entry_is_needless(const struct membership *c, const struct ring_entry *op)
{
    struct swim_member m;

    return op->weight == 0 && swim_member_find(c->swim, op->node, &m) && m.state == MEMBER_LEFT &&
           !cluster_member_is_witness(m.info);
}

/* Takes members off the ring that have been dead for remove_dead_after, or are needless. */
static void
forget_step(struct membership *c, usec_t now)
{
    usec_t after = SETTINGS_LIVE(c->settings->cluster.remove_dead_after);
    struct membership_list gone = { 0 }; /* node_id: the set must not change while it is read */

    if (after == 0 || c->stop.stage != STOP_NONE || c->self.phase != PHASE_UP ||
        !membership_majority_decides(c, now) || membership_quorum_keeps_dead(c) ||
        !membership_is_due(c, c->forget_next, now)) {
        return;
    }
    c->forget_next = now + membership_scale(c, FORGET_EVERY);
    membership_wake_by(c, c->forget_next);
    after += membership_self_is_lowest(c) ? 0 : c->forget_spread;
    for (size_t i = 0; i < ring_entries_count(c->ops); i++) {
        const struct ring_entry *op = ring_entries_at(c->ops, i);
        usec_t since = op->kind == RING_ENTRY_MEMBER && op->node != c->self.id
                           ? membership_ring_gone(c, op->node, now)
                           : INT64_MAX;

        if ((since < now - after - restart_time(c, op->node) &&
             !membership_stopped_stays(c, op->node, c->view->orphans)) ||
            (since < now && entry_is_needless(c, op))) {
            (void)membership_list_put(c, &gone, op->node);
        }
    }
    absent_sweep(c);
    for (size_t i = 0; i < gone.count; i++) {
        /* The stamp rises only slightly: the node's own entry wins if it returns, and concurrent
         * removals are nearly identical. */
        node_id id = ((node_id *)gone.items)[i];

        membership_ring_remove(c, id,
                               ring_entries_find(c->ops, id)->stamp + MEMBERSHIP_VERDICT_STEP, now);
    }
    free(gone.items);
}

/* -- ring reconciliation ----------------------------------------------------------------------- */

void
membership_ring_taken(struct membership *c, usec_t now)
{
    c->taken_until = now + membership_scale(c, TAKEN_FOR);
}

/* True if this node may have missed a broadcast of the member. */
static bool
member_may_be_ahead(const struct membership *c, const struct member_info *m, usec_t now)
{
    bool is_quiet = now - c->ring_changed_at >= membership_timeout(c, RESYNC_EVERY, 100);

    if (membership_config_awaits(c, m)) {
        return true;
    }
    if (c->facts.in_use) {
        return m->ring_digest != c->digest && is_quiet;
    }
    /* It has probably announced that it is up. No node is in sync until this one knows that. */
    if (is_quiet && m->phase == PHASE_SYNCING && c->self.phase == PHASE_UP &&
        cluster_entry_is_serving(ring_entries_find(c->ops, m->id))) {
        return true;
    }
    /* A join or drain waits for it. */
    return c->self.phase != PHASE_UP && c->view->next_ring_id != c->view->ring_id &&
           m->ready != c->view->next_ring_id;
}

/* Starts a push/pull with a random one of those members. During an id conflict any member will do,
 * to see if the conflict persists. */
static void
resync_step(struct membership *c, usec_t now)
{
    bool taken = now < c->taken_until;
    struct addr chosen = { .port = 0 };
    uint64_t others = 0;
    struct swim_member m;

    if (!membership_is_due(c, c->resync_next, now)) {
        return;
    }
    c->resync_next = now + membership_timeout(c, RESYNC_EVERY, 100);
    membership_wake_by(c, c->resync_next);
    for (size_t i = 1; swim_member_at(c->swim, i, &m); i++) {
        if (m.state == MEMBER_ALIVE && m.info->phase != PHASE_JOINING &&
            (taken || member_may_be_ahead(c, m.info, now)) && rng_below(&c->rng, ++others) == 0) {
            chosen = m.info->addr;
        }
    }
    if (others > 0) {
        membership_call(c, &chosen);
    }
}

/* -- entry points ------------------------------------------------------------------------------ */

void
membership_ring_step(struct membership *c, usec_t now)
{
    given_up_step(c, now);
    restarted_step(c, now);
    if (!c->settings->cluster.witness) { /* its own delays and data directory must not count */
        depose_step(c, now);
        lost_step(c, now);
        forget_step(c, now);
    }
    membership_facts_step(c, now);
    resync_step(c, now);
}

void
membership_ring_init(struct membership *c, usec_t now)
{
    c->resync_next = now + membership_scale(c, RESYNC_EVERY);
    c->forget_spread = USEC_PER_SEC + (usec_t)rng_below(&c->rng, (uint64_t)FORGET_SPREAD);
}
