/*
 * membership_self.c - manages this node's own ring entry: join, resync, and defending the entry.
 */
#include "membership/membership_impl.h"
#include "node/core/node.h"
#include "settings/write_level.h"
#include <string.h>

/* For the profile "lan"; see membership_scale(). */
#define JOIN_WAIT    USEC_PER_SEC          /* for the seeds, before it starts its own cluster */
#define DEFEND_EVERY (5 * USEC_PER_SEC)    /* between two corrections of its entry */
#define SLEPT_TIME   (30 * USEC_PER_SEC)   /* after a pause, it disputes no failover for this
                                              long */

/* See membership_scale_up(). */
#define PAUSE_MIN (600 * USEC_PER_MSEC) /* less than the silence of swim.h */
#define IDLE_MAX  (450 * USEC_PER_MSEC) /* more than its probe interval, which wakes it anyway */

/*
 * The stamp of an entry proposed without input from other nodes. It is below every regular stamp,
 * and the older of two wins. So a cluster keeps its placement when it meets a node that started
 * alone with another.
 */
#define STAMP_UNASKED(now) ((now) < YEAR_2100 ? (YEAR_2100 - (now)) / 1024 : 0)
#define YEAR_2100          (4102444800 * USEC_PER_SEC)

/* -- others ------------------------------------------------------------------------------------ */

/* True if the entry is of a running process of another node. */
static bool
other_runs(const struct membership *c, const struct ring_entry *op)
{
    struct swim_member m;

    return op->node != c->self.id && membership_find_live(c, op->node, &m) &&
           m.info->nonce <= op->run;
}

/* True if such an entry has that state, and at least that weight. */
static bool
others_are(const struct membership *c, enum ring_state state, unsigned weight)
{
    for (size_t i = 0; i < ring_entries_count(c->ops); i++) {
        const struct ring_entry *op = ring_entries_at(c->ops, i);

        if (op->kind == RING_ENTRY_MEMBER && op->state == state && op->weight >= weight &&
            other_runs(c, op)) {
            return true;
        }
    }
    return false;
}

bool
membership_others_serve(const struct membership *c)
{
    return others_are(c, RING_UP, 1) || others_are(c, RING_LEAVING, 1);
}

bool
membership_others_drain(const struct membership *c)
{
    return others_are(c, RING_LEAVING, 0);
}

bool
membership_others_join(const struct membership *c)
{
    return !c->view->minority && others_are(c, RING_JOINING, 1);
}

bool
membership_others_compare(const struct membership *c)
{
    struct swim_member m;

    for (size_t i = 1; swim_member_at(c->swim, i, &m); i++) {
        if (m.state < MEMBER_DEAD && m.info->weight > 0 && m.info->ready == 0 &&
            cluster_entry_is_serving(membership_entry(c, m.info->id))) {
            return true;
        }
    }
    return false;
}

/* True shortly after a ring change if the ring names other primaries: gossip may lag behind. */
static bool
others_may_serve(struct membership *c, usec_t now)
{
    usec_t until = c->ring_changed_at + membership_scale(c, MEMBERSHIP_NEWS_FRESH);

    for (size_t i = 0; now < until && i < ring_entries_count(c->ops); i++) {
        const struct ring_entry *op = ring_entries_at(c->ops, i);

        if ((cluster_entry_is_serving(op) || membership_entry_is_disputed(op)) &&
            op->node != c->self.id && op->weight > 0) {
            membership_wake_by(c, until);
            return true;
        }
    }
    return false;
}

/* True if a node is in the current ring, and so probably has data. */
static bool
node_is_in_ring(const struct membership *c, node_id id)
{
    const struct ring_entry *op = membership_entry(c, id);

    return op && op->state != RING_JOINING;
}

/* True if this node starts serving when no node does; the others then resync from it. Live nodes
 * in the ring come first, then the lowest id. A node with files yields to none without, because
 * that one may wait for it. */
static bool
self_is_first(const struct membership *c)
{
    bool in_ring = node_is_in_ring(c, c->self.id);
    struct swim_member m;

    for (size_t i = 1; swim_member_at(c->swim, i, &m); i++) {
        bool has = node_is_in_ring(c, m.info->id);
        bool has_less = m.info->first_run >= m.info->nonce && c->self.first_run < c->self.nonce &&
                        write_level_may_exceed_one(c->settings);

        if (m.state < MEMBER_DEAD && m.info->weight > 0 && m.info->phase != PHASE_JOINING &&
            (has != in_ring ? has : m.info->id < c->self.id && !has_less)) {
            return false;
        }
    }
    return true;
}

bool
membership_others_ready(const struct membership *c)
{
    struct swim_member m;

    if (c->view->next_ring_id == c->view->ring_id) {
        return true;
    }
    for (size_t i = 1; swim_member_at(c->swim, i, &m); i++) {
        const struct ring_entry *op = membership_entry(c, m.info->id);

        if (m.state < MEMBER_DEAD && op && op->state != RING_LEAVING && op->weight > 0 &&
            m.info->ready != c->view->next_ring_id &&
            (m.info->phase != PHASE_JOINING || cluster_entry_is_serving(op))) {
            return false;
        }
    }
    for (const struct view_node *n = c->view->node; n < c->view->node + c->view->count; n++) {
        if (n->serving && n->state == MEMBER_DEAD) {
            return false; /* its failover is due, and may leave keys without an owner */
        }
    }
    return true;
}

/* -- proposals --------------------------------------------------------------------------------- */

/* A node without a majority, or one that starts a cluster, uses the lowest possible stamp. The
 * majority's entry for it then wins, and it rejoins when they meet. A drain must not undo a
 * failover of which the node has not heard, but it outranks the doubts of a minority of 0.1.0. */
static usec_t
entry_stamp(const struct membership *c, enum ring_state state, usec_t now)
{
    usec_t wall = membership_clock_wall(c, now);

    if (c->majority.state == MAJORITY_NO) {
        return 0;
    }
    if (state == RING_LEAVING) {
        return membership_self_entry(c)->stamp + MEMBERSHIP_VERDICT_STEP / 2;
    }
    return state == RING_UP && !membership_others_serve(c) ? STAMP_UNASKED(wall) : wall;
}

/*
 * Returns the zone for this node's next entry. Zones choose the replicas of a key, and so the node
 * that replaces an absent primary. A node that returns in another zone therefore keeps its former
 * zone until all nodes serve. Its first zone also waits until half of the nodes have one: the
 * others count as one zone, so the few would store a replica of every key.
 */
static const char *
entry_zone(const struct membership *c, enum ring_state state)
{
    const struct ring_entry *own = membership_self_entry(c);
    unsigned nodes = 0, zoned = 0;
    struct swim_member m;

    if (!own || state == RING_JOINING || strcmp(own->zone, c->self.zone) == 0) {
        return c->self.zone;
    }
    if (state != RING_UP) {
        return own->zone;
    }
    for (size_t i = 0; i < ring_entries_count(c->ops); i++) {
        const struct ring_entry *op = ring_entries_at(c->ops, i);

        if (op->kind != RING_ENTRY_MEMBER || op->weight == 0 || op->state == RING_REPLACED) {
            continue;
        }
        if (op->state != RING_UP || !membership_find_live(c, op->node, &m) ||
            m.info->nonce != op->run || m.info->phase != PHASE_UP) {
            return own->zone;
        }
        nodes++;
        zoned += m.info->zone[0] != '\0';
    }
    return own->zone[0] == '\0' && 2 * zoned < nodes ? own->zone : c->self.zone;
}

static struct ring_entry
entry_make(const struct membership *c, enum ring_state state, usec_t now)
{
    struct ring_entry op = {
        .kind = RING_ENTRY_MEMBER,
        .node = c->self.id,
        .stamp = entry_stamp(c, state, now),
        .client_port = c->self.client_port,
        .weight = c->self.weight,
        .state = (uint8_t)state,
        .run = c->self.nonce,
    };

    memcpy(op.host, c->self.host, sizeof op.host);
    memcpy(op.zone, entry_zone(c, state), sizeof op.zone);
    return op;
}

void
membership_self_propose(struct membership *c, enum change_kind change, enum ring_state state,
                        usec_t now)
{
    bool repeats = c->change.kind == change && now - c->change.last_at < USEC_PER_SEC;

    c->change.first_at = repeats ? c->change.first_at : now;
    c->change.last_at = now;
    c->change.kind = change;
    c->change.state = state;
    if (change == CHANGE_REMOVE) {
        membership_ring_remove(c, c->self.id, membership_clock_wall(c, now), now);
    } else {
        struct ring_entry op = entry_make(c, state, now);

        op.proposer = change == CHANGE_DEMOTE ? ~op.node : op.node; /* cluster_entry_is_demoted() */
        membership_ring_propose(c, op, now);
    }
}

void
membership_self_step_down(struct membership *c, usec_t now)
{
    if (c->self.phase == PHASE_UP) {
        membership_anti_entropy_on_contact_lost(c, now);
    }
    c->self.phase = PHASE_SYNCING;
}

/* Enters the phase that follows a change. A stop may have begun since the request. */
static void
change_apply(struct membership *c, enum change_kind change, usec_t now)
{
    bool is_stopping = c->self.phase == PHASE_DRAINING;

    if (change == CHANGE_DEMOTE && c->self.phase == PHASE_UP &&
        membership_anti_entropy_stays_current(c)) {
        membership_self_step_down(c, now);
    } else if ((change == CHANGE_RESYNC || change == CHANGE_DEMOTE) && !is_stopping) {
        membership_self_step_down(c, now);
        membership_anti_entropy_on_resync(c, now);
        c->told_from = membership_self_entry(c)->stamp;
    } else if (change == CHANGE_GIVE_UP) {
        membership_leave_allow_transfer(c, now);
    } else if (change == CHANGE_CATCH_UP) {
        membership_anti_entropy_on_catch_up(c);
    } else if (change == CHANGE_SERVE || change == CHANGE_TAKE_OVER) {
        c->defend_next = c->self.phase == PHASE_UP ? now + membership_scale(c, DEFEND_EVERY) : 0;
        c->self.phase = is_stopping ? PHASE_DRAINING : PHASE_UP;
        membership_restore_on_serving(c);
    }
    if (change == CHANGE_TAKE_OVER && !membership_anti_entropy_has_caught_up(c)) {
        membership_anti_entropy_request(c, REASON_EARLY_TAKEOVER, now);
    }
    c->stop.has_drained |= change == CHANGE_DRAINED;
}

void
membership_self_on_entry(struct membership *c, bool settled, usec_t now)
{
    const struct ring_entry *own = membership_self_entry(c);
    enum change_kind change = c->change.kind;

    c->change.kind = CHANGE_NONE;
    if (!own || own->stamp < c->told_from) {
        c->told_from = 0; /* a draft or series was discarded */
    }
    if (change == CHANGE_NONE ||
        (change == CHANGE_REMOVE
             ? own != NULL
             : !own || own->state != c->change.state || own->run != c->self.nonce)) {
        return;
    }
    change_apply(c, change, now);
    /* A drain moves no key yet. Before a takeover, all nodes have confirmed the ring. */
    membership_barrier_lead(c, settled && (change == CHANGE_GIVE_UP || change == CHANGE_TAKE_OVER),
                            now);
    if (change != CHANGE_REMOVE) {
        membership_ring_announce(c, now);
    }
}

/* True if this node may have the only copies of quorum keys. A joining node is not in the current
 * ring, so those keys would get other owners before it has offered them. */
static bool
quorum_keys_may_wait(const struct membership *c, const struct ring_entry *own)
{
    return c->view->quorum.is_used && (own->run == c->self.nonce || c->restore.has_records);
}

/* Returns the ring state for the resync. A replaced node takes its place back, because the next
 * owners of its keys may still be copying them. It joins as a new one only if some keys have lost
 * all owners, or if quorum writes would need it at once. A node that was draining joins as a new
 * one too: without voters, the news of its removal may be late. */
static enum ring_state
state_for_resync(const struct membership *c)
{
    const struct ring_entry *own = membership_self_entry(c);
    bool keeps = own && quorum_keys_may_wait(c, own);
    bool is_needed = c->view->quorum.is_used && c->view->replicas < 3; /* before it has links */
    bool anew = !own || own->state == RING_JOINING || own->state == RING_REPLACED_DISPUTED ||
                (own->state == RING_REPLACED && !keeps && (c->view->orphans || is_needed)) ||
                (own->state == RING_LEAVING && !(keeps && membership_is_voted(c)));

    return anew ? RING_JOINING : RING_SYNCING;
}

static void
entry_serve(struct membership *c, usec_t now)
{
    membership_self_propose(c, CHANGE_SERVE, RING_UP, now);
}

static void
entry_resync(struct membership *c, usec_t now)
{
    const struct ring_entry *own = membership_self_entry(c);

    if (own && own->state == RING_REPLACED && c->view_ring_digest != c->digest) {
        c->out.view_next = now; /* the choice needs the view of this ring */
        membership_wake_by(c, now + 1);
        return;
    }
    membership_self_propose(c, CHANGE_RESYNC, state_for_resync(c), now);
}

/* -- joining ----------------------------------------------------------------------------------- */

static void
placement_propose(struct membership *c, usec_t now)
{
    struct ring_entry op = membership_config_first(c);

    op.stamp = STAMP_UNASKED(membership_clock_wall(c, now));
    membership_ring_propose(c, op, now);
}

/* Enters the ring after the first full state, or after JOIN_WAIT. Resyncs first if other nodes
 * already serve. */
static void
join_step(struct membership *c, usec_t now)
{
    bool alone = !settings_has_join(c->settings);

    if (!alone && !c->joined && !membership_is_due(c, c->join_until, now)) {
        return;
    }
    if (!membership_is_due(c, c->taken_until, now)) {
        return; /* another live node has this id */
    }
    switch (membership_restore_look(c, now)) {
    case RESTORE_ALL:
        entry_serve(c, now);
        return;
    case RESTORE_WAIT:
        return;
    case RESTORE_NOT:
        break;
    }
    if (!alone && now < c->join_until && membership_self_entry(c) && !membership_others_serve(c)) {
        /* The entry of its last run came from a node that is not known yet and may be serving. */
        membership_wake_by(c, c->join_until);
        return;
    }
    if (!membership_memfile_is_settled(c, now)) {
        return;
    }
    if (c->settings->cluster.witness && !ring_entries_find(c->ops, 0)) {
        return; /* a node with keys starts the cluster, with its settings */
    }
    if (!ring_entries_find(c->ops, 0)) {
        placement_propose(c, now);
    }
    if (c->self.weight == 0 ||
        (!membership_others_serve(c) && !membership_self_entry(c) &&
         membership_anti_entropy_may_serve_first(c)) ||
        (node_is_in_ring(c, c->self.id) && membership_self_entry(c)->state != RING_LEAVING &&
         membership_replicas(c) == 1 && !c->restore.has_records)) {
        entry_serve(c, now);
    } else {
        entry_resync(c, now);
    }
}

/* -- resync ------------------------------------------------------------------------------------ */

static void
sync_step(struct membership *c, usec_t now)
{
    const struct ring_entry *own = membership_self_entry(c);

    if (now < c->taken_until) {
        return;
    }
    if (!own || own->run != c->self.nonce ||
        (own->state != RING_JOINING && own->state != RING_SYNCING)) {
        entry_resync(c, now); /* other nodes changed its entry meanwhile */
    } else if (!membership_others_serve(c)) {
        if (self_is_first(c) && !others_may_serve(c, now) &&
            !membership_restore_holds_back(c, now) && membership_anti_entropy_may_serve_first(c)) {
            entry_serve(c, now);
        }
    } else if (membership_slow_stays_out(c, now)) {
        return;
    } else if (membership_slow_needs_resync(c)) {
        entry_resync(c, now);
    } else if (!membership_anti_entropy_has_copied(c) || membership_barrier_is_open(c) ||
               c->applied_digest != c->digest || !membership_others_ready(c) || c->out.view_stale ||
               (own->state == RING_JOINING &&
                (c->majority.state != MAJORITY_YES || c->quorum.holds_ring))) {
        return;
    } else if (!membership_anti_entropy_has_caught_up(c)) {
        /* One more barrier: a node that confirms it has replicated all earlier writes. */
        membership_self_propose(c, CHANGE_CATCH_UP, (enum ring_state)own->state, now);
    } else if (!membership_quorum_delays_takeover(c, now) &&
               !membership_restore_holds_back(c, now) && !membership_group_take_over(c, now)) {
        membership_self_propose(c, CHANGE_TAKE_OVER, RING_UP, now);
    }
}

/* -- serving ----------------------------------------------------------------------------------- */

/* True if the entry matches this node's host, port, weight and zone. */
static bool
ring_entry_fits(const struct membership *c, const struct ring_entry *own)
{
    return own->client_port == c->self.client_port && own->weight == c->self.weight &&
           strcmp(own->host, c->self.host) == 0 && strcmp(own->zone, entry_zone(c, RING_UP)) == 0;
}

/* True if a minority declared this node dead while it was running in the majority. */
static bool
entry_is_disputed(const struct membership *c, const struct ring_entry *own, usec_t now)
{
    return membership_entry_is_disputed(own) && own->run == c->self.nonce && now > c->slept_until &&
           now >= c->majority.skips_until;
}

/* Keeps this node's entry correct. Resyncs if other nodes have removed or deposed it, since they
 * have served its keys meanwhile. */
static void
keep_step(struct membership *c, usec_t now)
{
    const struct ring_entry *own = membership_self_entry(c);
    bool serving = own && own->state == RING_UP && own->run == c->self.nonce;

    if ((serving && ring_entry_fits(c, own)) || now < c->taken_until) {
        return;
    }
    if (c->self.weight > 0 && !serving && !entry_is_disputed(c, own, now) &&
        (!own || own->run <= c->self.nonce)) {
        entry_resync(c, now);
    } else if (membership_is_due(c, c->defend_next, now)) {
        entry_serve(c, now);
    }
}

/* -- entry points ------------------------------------------------------------------------------ */

/* True once after a pause of the process in which other nodes may have taken over its keys. */
static bool
self_was_paused(struct membership *c, usec_t now)
{
    bool can_fail_over = swim_alive(c->swim) > 1 && c->view->replicas > 1;
    usec_t handled = c->paused;

    if (!c->heartbeat) {
        return false;
    }
    c->paused = heartbeat_beat(c->heartbeat, now);
    atomic_store_explicit(&c->heartbeat->limit,
                          can_fail_over ? membership_scale_up(c, PAUSE_MIN) : 0,
                          memory_order_relaxed);
    if (can_fail_over) {
        membership_wake_by(c, now + membership_scale_up(c, IDLE_MAX));
    }
    c->out.view_stale |= c->paused != handled; /* the workers wait for a view */
    return c->paused != handled;
}

void
membership_self_step(struct membership *c, usec_t now)
{
    c->taken = now < c->taken_until;
    if (self_was_paused(c, now) || membership_is_late(c, now)) {
        c->slept_until = now + SLEPT_TIME;
        if (membership_may_serve(c)) {
            /* A failover may have happened meanwhile. */
            membership_barrier_begin(c, c->self.id, false, now);
            c->out.view_stale = true;
        } else if (c->self.phase == PHASE_SYNCING) {
            membership_anti_entropy_request(c, REASON_PAUSED, now);
        }
    }
    if (membership_slow_step(c, now)) {
        /* no other change of its entry may replace that request */
    } else if (c->stop.stage != STOP_NONE) { /* in any phase: a resync may begin meanwhile */
        membership_leave_step(c, now);
    } else if (c->self.phase == PHASE_JOINING) {
        join_step(c, now);
    } else if (c->unreachable.state != UNREACHABLE_NO) {
        if (c->self.phase == PHASE_UP) {
            entry_resync(c, now); /* it takes over again only after its return */
        }
    } else if (c->self.phase == PHASE_SYNCING) {
        sync_step(c, now);
    } else {
        keep_step(c, now);
    }
    membership_barrier_step(c, now);
}

void
membership_self_init(struct membership *c, usec_t now)
{
    c->join_until = now + JOIN_WAIT;
    membership_anti_entropy_on_start(c, now);
}
