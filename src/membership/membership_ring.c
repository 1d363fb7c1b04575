#include "membership/membership_impl.h"
#include "settings/write_level.h"
#include <string.h>

/* For the profile "lan"; see membership_scale(). */
#define FORGET_EVERY   USEC_PER_SEC       /* between checks for dead members to remove */
#define FORGET_SPREAD  (4 * USEC_PER_SEC) /* random extra delay on all nodes but one */
#define TELL_QUIET     (300 * USEC_PER_MSEC) /* without changes, before the digest is announced */
#define TELL_EVERY     (2 * USEC_PER_SEC)
#define TAKEN_FOR      (5 * USEC_PER_SEC) /* must exceed RESYNC_EVERY */
#define RESYNC_EVERY   (3 * USEC_PER_SEC) /* between checks for members with another ring */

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

/* -- ring entries ------------------------------------------------------------------------------ */

static void
ring_spread(struct membership *c, const struct ring_entry *op)
{
    struct gossip_message m = { .kind = GOSSIP_RING, .op = *op };

    if (swim_spread(c->swim, &m)) {
        metric_add(c->metrics, M_MALLOC_FAILS, 1); /* push/pull will deliver it */
    }
}

/* Reports a placement or replica count that differs from the settings. */
static void
placement_check(struct membership *c, const struct ring_entry *op)
{
    if (op->placement != (uint8_t)c->settings->cluster.placement ||
        op->replicas != (uint8_t)c->settings->cluster.replicas) {
        struct membership_event *n = membership_note_add(c, MEMBERSHIP_PLACEMENT);

        if (n) {
            n->op = *op;
        }
    }
}

/* True if the entry deposes another node that is alive. That node may serve a moment longer, so
 * its successors need a barrier. Not so after a restart: the serving process has ended. */
static bool
ring_entry_deposes(const struct membership *c, const struct ring_entry *was,
                   const struct ring_entry *op)
{
    struct swim_member m;

    return op->node != c->self.id && was->kind == RING_ENTRY_MEMBER &&
           (was->state == RING_UP || was->state == RING_LEAVING) &&
           (op->kind != RING_ENTRY_MEMBER ||
            (op->state != RING_UP && op->state != RING_LEAVING && op->run == was->run)) &&
           swim_member_find(c->swim, op->node, &m) &&
           (m.state == MEMBER_ALIVE || m.state == MEMBER_SUSPECT);
}

/* True if the entry removes a replaced node, which can move keys between live primaries. */
static bool
ring_entry_ends_lost(const struct ring_entry *was, const struct ring_entry *op)
{
    return was->kind == RING_ENTRY_MEMBER && was->state == RING_REPLACED &&
           op->kind == RING_ENTRY_REMOVED;
}

/* Returns the weight that an entry gives its node in the current ring. */
static unsigned
ring_entry_weight(const struct ring_entry *op)
{
    return op->kind == RING_ENTRY_MEMBER && op->state != RING_JOINING ? op->weight : 0;
}

/* True if an entry moves keys between other nodes.  Weighted ketama scales by the total weight,
 * and so do the caps of the native placement. */
static bool
ring_entry_rescales(const struct membership *c, const struct ring_entry *was,
                    const struct ring_entry *op)
{
    return ring_entry_weight(was) != ring_entry_weight(op) &&
           (c->view->placement == RING_KETAMA_WEIGHTED ||
            (was->state == RING_JOINING && op->node != c->self.id && view_is_promoted(c->view)));
}

/* True if operators are told of an entry. The end of a drain is reported as the removal. */
static bool
ring_entry_is_noted(const struct ring_entry *was, const struct ring_entry *op)
{
    if (op->kind == RING_ENTRY_REMOVED) {
        return was->kind == RING_ENTRY_MEMBER;
    }
    return was->state != RING_LEAVING || op->state != RING_REPLACED;
}

/* Merges an entry, and gossips it if it is new. */
static void
ring_take(struct membership *c, const struct ring_entry *op, usec_t now)
{
    const struct ring_entry *old = ring_entries_find(c->ops, op->node);
    struct ring_entry before = old ? *old : (struct ring_entry){ .client_port = 0 };
    struct membership_event *n = NULL;
    bool settled = membership_is_settled(c);

    if (!ring_entries_merge(c->ops, op)) {
        return;
    }
    if (ring_entry_is_noted(&before, op)) {
        n = membership_note_add(c, MEMBERSHIP_RING);
    }
    if (n) {
        n->op = *op;
        n->from = op->proposer;
        n->on = before.kind == RING_ENTRY_MEMBER && before.run == op->run;
        n->info.id = op->node;
        n->info.client_port = before.client_port;
        memcpy(n->info.host, before.host, sizeof before.host);
    }
    c->digest = ring_entries_digest(c->ops);
    c->ring_changed_at = now;
    c->takes_over = false;
    membership_anti_entropy_on_entry(c, &before, op, now);
    /* With replicas = 1, only a leaving node hands its keys over. */
    if (c->self.phase == PHASE_UP &&
        (ring_entry_ends_lost(&before, op) || ring_entry_rescales(c, &before, op) ||
         (ring_entry_deposes(c, &before, op) &&
          (membership_replicas(c) > 1 || before.state == RING_LEAVING)))) {
        membership_agree_begin(c, now);
        c->takes_over = settled;
        c->agree_cause = op->node;
        c->view_next = settled ? now : c->view_next; /* many changes at once share a view */
    }
    c->view_stale = true;
    c->members_moved = true;
    ring_spread(c, op);
    if (op->kind == RING_ENTRY_PLACEMENT) {
        placement_check(c, op);
    }
}

void
membership_ring_propose(struct membership *c, struct ring_entry op, usec_t now)
{
    const struct ring_entry *old = ring_entries_find(c->ops, op.node);

    op.proposer = c->self.id;
    if (old && old->stamp >= op.stamp) {
        op.stamp = old->stamp + 1;
    }
    ring_take(c, &op, now);
}

void
membership_ring_learn(struct membership *c, const struct ring_entry *op, usec_t now)
{
    bool possible = op->stamp >= 0 && op->stamp <= RING_STAMP_MAX;

    if (possible) {
        ring_take(c, op, now);
    }
    if (!possible || (op->kind != RING_ENTRY_REMOVED && !ring_entries_find(c->ops, op->node))) {
        metric_add(c->metrics, M_CLUSTER_REFUSED, 1); /* or there are too many members */
    }
}

/* -- failover ---------------------------------------------------------------------------------- */

unsigned
membership_replicas(const struct membership *c)
{
    const struct ring_entry *op = ring_entries_find(c->ops, 0);

    return op ? op->replicas : (unsigned)c->settings->cluster.replicas;
}

/*
 * Changes the ring state of an unresponsive node. Every node derives the identical entry, so no
 * coordination is needed. The stamp rises only slightly, so that an entry that the node itself
 * proposes in a majority wins.
 */
static void
entry_conclude(struct membership *c, const struct ring_entry *was, enum ring_state state,
               usec_t now)
{
    struct ring_entry op = *was;

    op.state = (uint8_t)state;
    op.stamp += MEMBERSHIP_VERDICT_STEP;
    op.proposer = op.node;
    ring_take(c, &op, now);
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
        return now - since < membership_scale(c, MEMBERSHIP_NEWS_FRESH) ? INT64_MAX : since;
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

        if (c->view->node[i].place == RING_SYNCING_DISPUTED && membership_entry_is_serving(op) &&
            swim_member_find(c->swim, op->node, &m) && m.info->nonce > op->run) {
            entry_conclude(c, op, RING_SYNCING, now);
        }
    }
}

bool
membership_quorum_is_lost(const struct membership *c, bool without_self)
{
    unsigned replicas = membership_replicas(c), gone = without_self, serving = 0;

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
    return 2 * gone >= replicas && 2 * serving > replicas;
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

/* Deposes dead nodes: the next replica of each key becomes its primary. Starts re-replication
 * after rereplicate_after, or at once if it is urgent. */
static void
depose_step(struct membership *c, usec_t now)
{
    usec_t after = SETTINGS_LIVE(c->settings->cluster.rereplicate_after);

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
        if (membership_entry_is_serving(op) || membership_entry_is_disputed(op)) {
            entry_conclude(c, op, RING_SYNCING, now);
        } else if (op->state == RING_JOINING) {
            membership_ring_remove(c, op->node, op->stamp + MEMBERSHIP_VERDICT_STEP, now);
        } else if (op->state == RING_REPLACED || after == 0) {
            continue;
        } else if (now - since >= after || replicas_are_urgent(c)) {
            entry_conclude(c, op, RING_REPLACED, now);
        } else {
            membership_wake_by(c, since + after);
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

/* True if this node has the lowest id of all live nodes. It removes dead nodes first. */
static bool
self_is_first(const struct membership *c)
{
    struct swim_member m;

    for (size_t i = 0; swim_member_at(c->swim, i, &m); i++) {
        if ((m.state == MEMBER_ALIVE || m.state == MEMBER_SUSPECT) && m.info->id < c->self.id) {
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

void
membership_ring_forget(struct membership *c, node_id id, usec_t now)
{
    const struct ring_entry *op = ring_entries_find(c->ops, id);

    if (membership_replicas(c) < 2) {
        membership_ring_remove(c, id, membership_clock_wall(c, now), now);
        metric_add(c->metrics, M_CLUSTER_FORGOTTEN, 1);
    } else if (op->state != RING_REPLACED) {
        entry_conclude(c, op, RING_REPLACED, now);
    }
}

/* Removes replaced nodes once re-replication is complete. Until then only the next ring assigns
 * their keys, and a joining node could take those from the only node that stores them. */
static void
lost_step(struct membership *c, usec_t now)
{
    if (c->self.phase != PHASE_UP || c->view_stale || c->self.ready != c->view->next_ring_id ||
        !membership_others_ready(c) || membership_others_drain(c) || c->quorum.holds_ring) {
        return;
    }
    for (size_t i = 0; i < ring_entries_count(c->ops); i++) {
        const struct ring_entry *op = ring_entries_at(c->ops, i);

        if (op->kind == RING_ENTRY_MEMBER && op->state == RING_REPLACED &&
            membership_ring_gone(c, op->node, now) != INT64_MAX) {
            membership_ring_remove(c, op->node, 0, now);
            metric_add(c->metrics, M_CLUSTER_FORGOTTEN, 1);
        }
    }
}

/* Takes members off the ring that have been dead for remove_dead_after. */
static void
forget_step(struct membership *c, usec_t now)
{
    usec_t after = SETTINGS_LIVE(c->settings->cluster.remove_dead_after);
    struct membership_list gone = { 0 }; /* node_id: the set must not change while it is read */

    if (after == 0 || c->leaving || c->self.phase != PHASE_UP ||
        !membership_majority_decides(c, now)) {
        return;
    }
    if (now < c->forget_next) {
        membership_wake_by(c, c->forget_next);
        return;
    }
    c->forget_next = now + membership_scale(c, FORGET_EVERY);
    membership_wake_by(c, c->forget_next);
    after += self_is_first(c) ? 0 : c->forget_spread;
    for (size_t i = 0; i < ring_entries_count(c->ops); i++) {
        const struct ring_entry *op = ring_entries_at(c->ops, i);
        usec_t since = op->kind == RING_ENTRY_MEMBER && op->node != c->self.id
                           ? membership_ring_gone(c, op->node, now)
                           : INT64_MAX;
        node_id *id = since < now - after ? membership_list_add(c, &gone, sizeof *id) : NULL;

        if (id) {
            *id = op->node;
        }
    }
    absent_sweep(c);
    for (size_t i = 0; i < gone.count; i++) {
        /* The stamp rises only slightly: the node's own entry wins if it returns, and concurrent
         * removals are nearly identical. */
        node_id id = ((node_id *)gone.items)[i];

        membership_ring_remove(c, id,
                               ring_entries_find(c->ops, id)->stamp + MEMBERSHIP_VERDICT_STEP, now);
        metric_add(c->metrics, M_CLUSTER_FORGOTTEN, 1);
    }
    free(gone.items);
}

/* -- ring reconciliation ----------------------------------------------------------------------- */

/* Scales a duration with the cluster size, since gossip takes longer in a larger cluster. */
static usec_t
membership_timeout(const struct membership *c, usec_t lan, size_t members)
{
    return membership_scale(c, lan) * (usec_t)(1 + swim_alive(c->swim) / members);
}

/* Announces the ring digest once it is stable, since that costs a broadcast from every node. */
static void
tell_step(struct membership *c, usec_t now)
{
    usec_t at = c->ring_changed_at + membership_scale(c, TELL_QUIET);

    if (c->self.ring_digest == c->digest || c->self.phase == PHASE_JOINING) {
        return;
    }
    at = at < c->tell_next ? c->tell_next : at;
    if (now < at) {
        membership_wake_by(c, at);
        return;
    }
    c->tell_next = now + membership_timeout(c, TELL_EVERY, 50);
    membership_ring_announce(c, now);
}

void
membership_ring_taken(struct membership *c, usec_t now)
{
    c->taken_until = now + membership_scale(c, TAKEN_FOR);
}

/* Starts a push/pull with a random member that has had another ring for a while. During an id
 * conflict any member will do, to see if the conflict persists. */
static void
resync_step(struct membership *c, usec_t now)
{
    usec_t patience = membership_timeout(c, RESYNC_EVERY, 100);
    bool taken = now < c->taken_until;
    struct cluster_addr chosen = { .port = 0 };
    uint64_t others = 0;
    struct swim_member m;

    if (now < c->resync_next) {
        membership_wake_by(c, c->resync_next);
        return;
    }
    c->resync_next = now + patience;
    membership_wake_by(c, c->resync_next);
    if (!taken && now < c->ring_changed_at + patience) {
        return;
    }
    for (size_t i = 1; swim_member_at(c->swim, i, &m); i++) {
        if (m.state == MEMBER_ALIVE && m.info->phase != PHASE_JOINING &&
            (taken || m.info->ring_digest != c->digest) && rng_below(&c->rng, ++others) == 0) {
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
    restarted_step(c, now);
    depose_step(c, now);
    lost_step(c, now);
    forget_step(c, now);
    tell_step(c, now);
    resync_step(c, now);
}

void
membership_ring_init(struct membership *c, usec_t now)
{
    c->resync_next = now + membership_scale(c, RESYNC_EVERY);
    c->forget_spread = USEC_PER_SEC + (usec_t)rng_below(&c->rng, (uint64_t)FORGET_SPREAD);
}
