#include "membership/membership_impl.h"
#include <string.h>

/* For the profile "lan"; membership_scale() makes the others of it. */
#define FORGET_EVERY   USEC_PER_SEC       /* between two looks for members to forget */
#define FORGET_SPREAD  (4 * USEC_PER_SEC) /* all but one node wait up to so long before they do */
#define TELL_QUIET     (300 * USEC_PER_MSEC) /* the ring has not changed for so long: tell so */
#define TELL_EVERY     (2 * USEC_PER_SEC)
#define TAKEN_FOR      (5 * USEC_PER_SEC) /* longer than until the next look */
#define RESYNC_EVERY   (3 * USEC_PER_SEC) /* between two looks for members with another ring */

/* A node that has a place in the ring and that gossip knows nothing of. */
struct absent {
    node_id id;
    usec_t  since;
    bool    seen; /* in this look */
};

/* Tells what this node says of itself now. */
void
membership_ring_tell(struct membership *c, usec_t now)
{
    c->self.ring_ops = ring_entries_count(c->ops);
    c->self.ring_digest = c->digest;
    membership_announce(c, now);
}

/* -- the ring's facts -------------------------------------------------------------------------- */

static void
ring_spread(struct membership *c, const struct ring_entry *op)
{
    struct gossip_message m = { .kind = GOSSIP_RING, .op = *op };

    if (swim_spread(c->swim, &m)) {
        metric_add(c->metrics, M_MALLOC_FAILS, 1); /* push/pull will bring it about */
    }
}

/* Says so if keys are not placed, or copied, as the settings ask for. */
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

/*
 * True if a fact says that another node does not execute commands any more, and that one is there:
 * it may go on for a moment, and who acts for its keys has to wait for its word.  One that was
 * started again does not: it is not the process that executed them.
 */
static bool
fact_deposes(const struct membership *c, const struct ring_entry *was, const struct ring_entry *op)
{
    struct swim_member m;

    return op->node != c->self.id && was->kind == RING_ENTRY_MEMBER &&
           (was->state == RING_UP || was->state == RING_LEAVING) &&
           (op->kind != RING_ENTRY_MEMBER ||
            (op->state != RING_UP && op->state != RING_LEAVING && op->run == was->run)) &&
           swim_member_find(c->swim, op->node, &m) &&
           (m.state == MEMBER_ALIVE || m.state == MEMBER_SUSPECT);
}

/* True if a fact ends the place of a lost node: some keys may go from one that acts to another. */
static bool
fact_ends_lost(const struct ring_entry *was, const struct ring_entry *op)
{
    return was->kind == RING_ENTRY_MEMBER && was->state == RING_REPLACED &&
           op->kind == RING_ENTRY_REMOVED;
}

/* Returns the weight that a fact gives its node in the current ring. */
static unsigned
fact_weight(const struct ring_entry *op)
{
    return op->kind == RING_ENTRY_MEMBER && op->state != RING_JOINING ? op->weight : 0;
}

/* True if a fact moves keys between other nodes: weighted ketama scales all points by the total. */
static bool
fact_rescales(const struct membership *c, const struct ring_entry *was, const struct ring_entry *op)
{
    return c->view->placement == RING_KETAMA_WEIGHTED && fact_weight(was) != fact_weight(op);
}

/* Takes a fact in; if it is news, others shall know it too. */
static void
ring_take(struct membership *c, const struct ring_entry *op, usec_t now)
{
    const struct ring_entry *old = ring_entries_find(c->ops, op->node);
    struct ring_entry before = old ? *old : (struct ring_entry){ .client_port = 0 };
    struct membership_event *n = NULL;
    bool settled = c->agreed && !c->view->waits && c->view_facts == c->digest;

    if (!ring_entries_merge(c->ops, op)) {
        return;
    }
    if (op->kind != RING_ENTRY_REMOVED || before.kind == RING_ENTRY_MEMBER) {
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
    /* With one copy it is who leaves that hands its keys over. */
    if (c->self.phase == PHASE_UP &&
        (fact_ends_lost(&before, op) || fact_rescales(c, &before, op) ||
         (fact_deposes(c, &before, op) &&
          (membership_replicas(c) > 1 || before.state == RING_LEAVING)))) {
        membership_agree_begin(c, now);
        c->takes_over = settled;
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

/* Another's word. */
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

/* -- who acts ---------------------------------------------------------------------------------- */

unsigned
membership_replicas(const struct membership *c)
{
    const struct ring_entry *op = ring_entries_find(c->ops, 0);

    return op ? op->replicas : (unsigned)c->settings->cluster.replicas;
}

/*
 * A place goes on in another state although its node says nothing.  Whoever comes to this
 * conclusion says the same, to the byte, so that nobody has to wait for anybody's word; and next to
 * nothing above what was, so that whatever the node says itself in a majority counts more.
 */
static void
place_conclude(struct membership *c, const struct ring_entry *was, enum ring_state state,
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

/* A skipped node that was restarted has to copy what it missed.  Saying so needs no majority,
 * since the process that the fact is about has ended. */
static void
restarted_step(struct membership *c, usec_t now)
{
    for (uint16_t i = 0; c->view->ring_digest != c->view_facts && i < c->view->count; i++) {
        const struct ring_entry *op = ring_entries_find(c->ops, c->view->node[i].info.id);
        struct swim_member m;

        if (c->view->node[i].place == RING_SYNCING_DISPUTED && membership_entry_is_serving(op) &&
            swim_member_find(c->swim, op->node, &m) && m.info->nonce > op->run) {
            place_conclude(c, op, RING_SYNCING, now);
        }
    }
}

/*
 * Who is dead does not act: the next owner of each of its keys, who has copies, does from now on.
 * If it stays away, or if nobody else has copies of some keys, others make such.
 */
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
            continue; /* its own word is newer than its death: it is about to be alive again */
        }
        if (membership_entry_is_serving(op) || membership_entry_is_disputed(op)) {
            place_conclude(c, op, RING_SYNCING, now);
        } else if (op->state == RING_JOINING) {
            membership_ring_remove(c, op->node, op->stamp + MEMBERSHIP_VERDICT_STEP, now);
        } else if (op->state == RING_REPLACED || after == 0) {
            continue;
        } else if (c->view->orphans || now - since >= after) {
            place_conclude(c, op, RING_REPLACED, now);
        } else {
            membership_wake_by(c, since + after);
        }
    }
}

/* -- forgetting -------------------------------------------------------------------------------- */

/* Since when gossip has known nothing of a node. */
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

/* Since when a node with a place in the ring is gone, or INT64_MAX if it is not. */
usec_t
membership_ring_gone(struct membership *c, node_id id, usec_t now)
{
    struct swim_member m;

    if (!swim_member_find(c->swim, id, &m)) {
        return absent_since(c, id, now);
    }
    return m.state == MEMBER_DEAD || m.state == MEMBER_LEFT ? m.since : INT64_MAX;
}

/* True if of all nodes that are alive this one has the lowest id: it forgets first. */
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
        place_conclude(c, op, RING_REPLACED, now);
    }
}

/*
 * Ends the places of those whose copies others have made.  As long as such a place is there others
 * act for its keys by the next ring alone: whoever joins could take them from the only one that has
 * them.
 */
static void
lost_step(struct membership *c, usec_t now)
{
    if (c->self.phase != PHASE_UP || c->view_stale || c->self.ready != c->view->next_places ||
        !membership_others_ready(c)) {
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
        /* Next to nothing above the fact that it ends: whatever its node says when it is back
         * counts more, and what several nodes say at once is nearly the same. */
        node_id id = ((node_id *)gone.items)[i];

        membership_ring_remove(c, id,
                               ring_entries_find(c->ops, id)->stamp + MEMBERSHIP_VERDICT_STEP, now);
        metric_add(c->metrics, M_CLUSTER_FORGOTTEN, 1);
    }
    free(gone.items);
}

/* -- agreeing on the ring ---------------------------------------------------------------------- */

/* More members need more time to hear of anything. */
static usec_t
membership_patience(const struct membership *c, usec_t lan, size_t members)
{
    return membership_scale(c, lan) * (usec_t)(1 + swim_alive(c->swim) / members);
}

/*
 * Says which ring this node has, once it has been the same for a moment: each time costs a rumour
 * from every node.
 */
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
    c->tell_next = now + membership_patience(c, TELL_EVERY, 50);
    membership_ring_tell(c, now);
}

void
membership_ring_taken(struct membership *c, usec_t now)
{
    c->taken_until = now + membership_scale(c, TAKEN_FOR);
}

/*
 * Exchanges whole states with one of those who have had another ring for a while; with any if our
 * id is another's, to hear whether it still is.
 */
static void
resync_step(struct membership *c, usec_t now)
{
    usec_t patience = membership_patience(c, RESYNC_EVERY, 100);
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

/* -- all of it --------------------------------------------------------------------------------- */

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
