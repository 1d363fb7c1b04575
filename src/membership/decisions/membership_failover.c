#include "membership/decisions/membership_failover.h"
#include "cluster/view_quorum.h"
#include "membership/agreement/membership_facts.h"
#include "membership/agreement/membership_majority.h"
#include "membership/agreement/membership_quorum.h"
#include "membership/agreement/membership_request.h"
#include "membership/decisions/membership_config.h"
#include "membership/gossip/membership_dead.h"
#include "membership/knowledge/membership_life.h"
#include "membership/knowledge/membership_others.h"
#include "membership/knowledge/membership_ring.h"
#include "membership/knowledge/membership_stopped.h"

#include <assert.h>

/* For the profile "lan"; see membership_scale(). */
#define FORGET_EVERY  USEC_PER_SEC       /* between checks for dead members to remove */
#define FORGET_SPREAD (4 * USEC_PER_SEC) /* random extra delay on all nodes but one */
#define RESYNC_EVERY  (3 * USEC_PER_SEC) /* between checks for missed broadcasts */
#define TAKEOVER_WAIT (USEC_PER_SEC / 2) /* of a failover, for a node that has the only copies */

/* -- failover ---------------------------------------------------------------------------------- */

/* A skipped node that was restarted has to resync. This needs no majority, since the process of
 * the old entry has ended. */
static void
restarted_step(struct membership *c, usec_t now)
{
    for (uint16_t i = 0; c->view->ring_digest != c->ring->view_digest && i < c->view->count; i++) {
        const struct ring_entry *op = ring_entries_find(c->ops, c->view->node[i].info.id);
        struct swim_member m;

        if (c->view->node[i].place == RING_SYNCING_DISPUTED && cluster_entry_is_serving(op) &&
            swim_member_find(c->swim, op->node, &m) && m.info->nonce > op->run) {
            membership_request_verdict(c, op, RING_SYNCING, now);
        }
    }
}

/* True if re-replication cannot wait: some keys have no serving owner or no quorum, or a draining
 * node would leave its keys and the majority to absent ones. */
static bool
replicas_are_urgent(const struct membership *c)
{
    const struct ring_entry *own = membership_self_entry(c);

    return c->view->orphans || (own && own->state == RING_LEAVING) || membership_others_drain(c) ||
           membership_ring_lacks_quorum(c, false);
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
            membership_find_live(c, n->info.id, &m) && m.info->ready == v->next_ring_id &&
            m.info->phase != PHASE_DRAINING) {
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

/* Counts the new nodes that want to join, less those being replaced. A former member has files. */
static int
newcomers_without_place(const struct membership *c)
{
    int balance = 0;

    for (const struct ring_entry *op = NULL; ring_entries_next(c->ops, &op);) {
        struct swim_member m;

        if (op->kind != RING_ENTRY_MEMBER || op->weight == 0) {
            continue;
        }
        balance -= op->state == RING_REPLACED;
        balance += op->state == RING_JOINING && membership_find_live(c, op->node, &m) &&
                   m.info->first_run >= m.info->nonce;
    }
    return balance;
}

/* Gossip knows of a stop a step before the view does, and forgets the node sooner. */
static bool
node_has_stopped(const struct membership *c, node_id id)
{
    const struct view_node *n = view_find_node(c->view, id);
    struct swim_member m;

    return (n && n->state == MEMBER_LEFT) ||
           (swim_member_find(c->swim, id, &m) && m.state == MEMBER_LEFT);
}

/* Returns when the keys of a node that has been deposed get other owners. */
static usec_t
replacement_time(const struct membership *c, node_id id, usec_t since, bool leaves_orphans,
                 usec_t now)
{
    assert(since != INT64_MAX); /* it is known to be gone */
    usec_t at = since + SETTINGS_LIVE(c->settings->cluster.rereplicate_after) + restart_time(c, id);

    /* A stopped node that is replaced counts as gone, and the records hidden for it are dropped. So
     * even urgent work leaves it the time to return. */
    if (c->view->has_hider && node_has_stopped(c, id)) {
        if (now < at && membership_stopped_stays(c, id, true)) {
            return at;
        }
        at = INT64_MAX;
    }
    if (!leaves_orphans && !c->view->orphans && membership_stopped_is_third(c, id)) {
        return INT64_MAX; /* until the earlier ones are replaced */
    }
    if (!membership_stopped_stays(c, id, leaves_orphans || c->quorum->holds_ring)) {
        return leaves_orphans || replicas_are_urgent(c) ? since : at;
    }
    return c->quorum->holds_ring ? INT64_MAX : membership_stopped_replaced_at(c, at);
}

/* Deposes dead nodes: the next replica of each key becomes its primary. Starts re-replication
 * after rereplicate_after, or at once if it is urgent. */
static void
depose_step(struct membership *c, usec_t now)
{
    usec_t after = SETTINGS_LIVE(c->settings->cluster.rereplicate_after);
    int leaves_orphans = -1; /* not known yet */
    bool has_newcomer = !c->quorum->holds_ring && newcomers_without_place(c) > 0;

    if (!membership_majority_decides(c, now) || c->self.phase == PHASE_JOINING) {
        return;
    }
    for (size_t i = 0; i < ring_entries_count(c->ops); i++) {
        const struct ring_entry *op = ring_entries_at(c->ops, i);
        usec_t since = membership_dead_since(c, op, now),
               said = op->stamp - membership_clock_wall(c, 0);

        if (since == INT64_MAX || (membership_replicas(c) < 2 && op->state != RING_JOINING)) {
            continue;
        }
        assert(op->kind == RING_ENTRY_MEMBER && op->node != c->self.id);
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

            membership_request_verdict(c, op, replaces ? RING_REPLACED : RING_SYNCING, now);
        } else if (op->state == RING_JOINING) {
            membership_request_removal(c, op->node, op->stamp + MEMBERSHIP_VERDICT_STEP, now);
        } else if (op->state == RING_REPLACED || after == 0) {
            continue;
        } else if (membership_is_due(c, replacement_time(c, op->node, since, leaves_orphans, now),
                                     now)) {
            membership_request_verdict(c, op, RING_REPLACED, now);
        } else if (has_newcomer && op->weight > 0) {
            membership_request_verdict(c, op, RING_REPLACED, now);
            has_newcomer = false;
        }
    }
}

/* -- removal of dead nodes --------------------------------------------------------------------- */

/* Returns the list. The return of the voters empties it: such nodes may run on their side. */
static struct array *
given_up_get(struct membership *c)
{
    struct membership_failover *s = c->failover;

    if (s->drafts_ended != c->ring->drafts_ended && s->series == c->ring->agreed.founded) {
        s->given_up.count = 0;
    }
    s->drafts_ended = c->ring->drafts_ended;
    s->series = c->ring->agreed.founded;
    return &s->given_up;
}

err_t
membership_failover_give_up(struct membership *c, node_id id, usec_t now)
{
    if (!membership_entry(c, id)) {
        return membership_dead_forget(c, id, now) ? ERR_OK : ERR_UNKNOWN;
    }
    if (id == c->self.id || membership_gone_since(c, id, now) == INT64_MAX) {
        return ERR_DENIED;
    }
    if (!membership_list_put(c, given_up_get(c), id)) {
        return ERR_NOMEM;
    }
    (void)membership_dead_forget(c, id, now);
    return ERR_OK;
}

/* Requests the change for a node that an operator has given up. Returns false if none is due. */
static bool
given_up_request(struct membership *c, node_id id, usec_t now)
{
    const struct ring_entry *op = membership_entry(c, id);

    if (!op || membership_gone_since(c, id, now) == INT64_MAX) {
        return false;
    }
    if (membership_replicas(c) < 2) {
        membership_request_removal(c, id, membership_clock_wall(c, now), now);
    } else if (op->state != RING_REPLACED) {
        membership_request_verdict(c, op, RING_REPLACED, now);
    } else {
        return false;
    }
    return true;
}

static void
given_up_step(struct membership *c, usec_t now)
{
    node_id *id = given_up_get(c)->items;
    size_t kept = 0;

    for (size_t i = 0; i < c->failover->given_up.count; i++) {
        bool is_requested = given_up_request(c, id[i], now);

        /* Another draft may replace this one. */
        if (is_requested ||
            (c->ring->draft != 0 && membership_gone_since(c, id[i], now) != INT64_MAX)) {
            id[kept++] = id[i];
        }
    }
    c->failover->given_up.count = kept;
}

/* True if joining nodes take over before a replaced one leaves: no node has copied its share of a
 * ring that lacks both. They cannot while quorum keys may be orphaned. */
static bool
joins_go_first(const struct membership *c)
{
    return membership_others_join(c) &&
           !(c->view->quorum.is_used && view_quorum_may_be_refused(c->view) &&
             view_quorum_lacks_majority(c->view));
}

/* Removes replaced nodes once re-replication is complete. Until then only the next ring assigns
 * their keys, and a joining node could take those from the only node that stores them. */
static void
lost_step(struct membership *c, usec_t now)
{
    if (c->self.phase != PHASE_UP || c->out.view_stale || c->self.ready != c->view->next_ring_id ||
        !membership_others_ready(c) || membership_others_drain(c) || c->quorum->holds_ring ||
        membership_quorum_keeps_dead(c)) {
        return;
    }
    for (size_t i = 0; i < ring_entries_count(c->ops); i++) {
        const struct ring_entry *op = ring_entries_at(c->ops, i);

        if (op->kind == RING_ENTRY_MEMBER && op->state == RING_REPLACED &&
            membership_gone_since(c, op->node, now) != INT64_MAX && !joins_go_first(c)) {
            membership_request_removal(c, op->node, 0, now);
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

static bool
any_node_joins(const struct membership *c)
{
    for (const struct ring_entry *op = NULL; ring_entries_next(c->ops, &op);) {
        struct swim_member m;

        if (membership_entry_is_joining(op) && membership_find_live(c, op->node, &m)) {
            return true;
        }
    }
    return false;
}

static usec_t
absent_since(struct membership *c, const struct ring_entry *op, usec_t now)
{
    bool is_placed = op->kind == RING_ENTRY_MEMBER && op->state != RING_JOINING;

    return is_placed && op->node != c->self.id ? membership_gone_since(c, op->node, now)
                                               : INT64_MAX;
}

/* True if this node may take absent members off the ring after that time. */
static bool
may_remove_after(const struct membership *c, usec_t after)
{
    return after != 0 && c->life->stage == STOP_NONE && c->self.phase == PHASE_UP;
}

/* So that new nodes can join a minority, gives up those that it has missed for remove_dead_after.
 * Those that have announced their stops go sooner, each for one new node.
 * With quorum keys it must not: those nodes may be granting locks behind a partition. */
static void
minority_step(struct membership *c, usec_t now)
{
    usec_t after = SETTINGS_LIVE(c->settings->cluster.remove_dead_after);
    bool may_go_on_alone = c->majority->state == MAJORITY_NO && !c->view->quorum.is_used;

    if (!may_remove_after(c, after) || !may_go_on_alone || !any_node_joins(c)) {
        return;
    }
    int newcomers = newcomers_without_place(c);

    /* All at once: with a majority, the others would count as primaries until their failover. */
    for (const struct ring_entry *op = NULL; ring_entries_next(c->ops, &op);) {
        usec_t since = absent_since(c, op, now);
        struct swim_member m;

        if (since == INT64_MAX ||
            membership_is_due(c, since + after + restart_time(c, op->node), now)) {
            continue;
        }
        bool has_announced = swim_member_find(c->swim, op->node, &m) && m.state == MEMBER_LEFT;

        if (newcomers <= 0 || !has_announced) {
            return;
        }
        newcomers--;
    }
    for (const struct ring_entry *op = NULL; ring_entries_next(c->ops, &op);) {
        if (absent_since(c, op, now) != INT64_MAX) {
            (void)membership_list_put(c, given_up_get(c), op->node);
        }
    }
}

static bool
node_is_replaced(const struct membership *c, const struct view_node *n)
{
    (void)c;
    return n->place == RING_REPLACED;
}

/* True if a dead member keeps its entry beyond remove_dead_after. */
static bool
entry_is_held(const struct membership *c, const struct ring_entry *op)
{
    bool holds_quorum_keys = c->quorum->holds_ring && membership_stopped_stays(c, op->node, true);
    /* Its removal would give keys that have lost all owners to nodes that have not copied them. */
    bool awaits_joins = op->state == RING_REPLACED && joins_go_first(c) &&
                        membership_ring_strands(c, node_is_replaced, membership_ring_has_place);

    assert(op->kind == RING_ENTRY_MEMBER && op->node != c->self.id);
    return holds_quorum_keys || awaits_joins;
}

/* Takes members off the ring that have been dead for remove_dead_after, or are needless. */
static void
forget_step(struct membership *c, usec_t now)
{
    usec_t after = SETTINGS_LIVE(c->settings->cluster.remove_dead_after);
    struct array gone = { 0 }; /* node_id: the set must not change while it is read */

    if (!may_remove_after(c, after) || !membership_majority_decides(c, now)) {
        return;
    }
    if (membership_quorum_keeps_dead(c) || !membership_is_due(c, c->failover->forget_next, now)) {
        return;
    }
    c->failover->forget_next = now + membership_scale(c, FORGET_EVERY);
    membership_wake_by(c, c->failover->forget_next);
    after += membership_self_is_lowest(c) ? 0 : c->failover->forget_spread;
    for (const struct ring_entry *op = NULL; ring_entries_next(c->ops, &op);) {
        usec_t since = op->kind == RING_ENTRY_MEMBER && op->node != c->self.id
                           ? membership_gone_since(c, op->node, now)
                           : INT64_MAX;
        bool is_overdue = since < now - after - restart_time(c, op->node);

        if ((is_overdue && !entry_is_held(c, op)) || (since < now && entry_is_needless(c, op))) {
            (void)membership_list_put(c, &gone, op->node);
        }
    }
    membership_others_sweep(c);
    for (size_t i = 0; i < gone.count; i++) {
        /* The stamp rises only slightly: the node's own entry wins if it returns, and concurrent
         * removals are nearly identical. */
        node_id id = ((node_id *)gone.items)[i];
        const struct ring_entry *op = ring_entries_find(c->ops, id);

        assert(op != NULL); /* a removal replaces an entry, and deletes none */
        membership_request_removal(c, id, op->stamp + MEMBERSHIP_VERDICT_STEP, now);
    }
    free(gone.items);
}

/* -- ring reconciliation ----------------------------------------------------------------------- */

/* True if this node may have missed a broadcast of the member. */
static bool
member_may_be_ahead(const struct membership *c, const struct member_info *m, usec_t now)
{
    bool is_quiet = now - c->ring->changed_at >= membership_timeout(c, RESYNC_EVERY, 100);

    if (membership_config_awaits(c, m)) {
        return true;
    }
    if (c->ring->uses_facts) {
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
    bool taken = now < c->life->taken_until;
    struct addr chosen = { .port = 0 };
    uint64_t others = 0;

    if (!membership_is_due(c, c->failover->resync_next, now)) {
        return;
    }
    c->failover->resync_next = now + membership_timeout(c, RESYNC_EVERY, 100);
    membership_wake_by(c, c->failover->resync_next);
    for (struct swim_member m = SWIM_OTHERS; swim_member_next(c->swim, &m);) {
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
membership_failover_step(struct membership *c, usec_t now)
{
    given_up_step(c, now);
    restarted_step(c, now);
    if (!c->settings->cluster.witness) { /* its own delays and data directory must not count */
        depose_step(c, now);
        lost_step(c, now);
        forget_step(c, now);
        minority_step(c, now);
    }
    membership_facts_step(c, now);
    resync_step(c, now);
}

void
membership_failover_init(struct membership *c, usec_t now)
{
    c->failover->resync_next = now + membership_scale(c, RESYNC_EVERY);
    c->failover->forget_spread = USEC_PER_SEC + (usec_t)rng_below(&c->rng, (uint64_t)FORGET_SPREAD);
}
