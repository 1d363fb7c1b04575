/*
 * membership_leave.c - shuts a node down: leaving the ring, temporary stop, or cluster shutdown.
 *
 * After a failover, a node's saved records are outdated. If all nodes stop together, no failover
 * must happen, so that each can resume with its records (membership_restore.c). A node with a data
 * directory therefore first announces its stop and keeps serving briefly. If all others announce
 * theirs too, each ends with the ring unchanged. A stopping node does not take over from a node
 * that disappears after such an announcement.
 *
 * If nodes misjudge each other, their saved rings differ, and the next start takes longer.
 *
 * A node keeps its place only if the others can do without it: each of its keys has another owner
 * that keeps serving, and the running nodes stay a majority. Otherwise it drains. Before it decides
 * it announces its stop and asks the others. Of two nodes that stop at once, one then knows of the
 * other. A node without a data directory waits only for the answers.
 *
 * The last signals of a cluster shutdown can come after that decision. A node therefore ends every
 * wait for a transfer once all other nodes have announced their stop.
 */
#include "membership/membership_impl.h"

/* For the profile "lan"; see membership_scale(). */
#define STOP_WAIT (1000 * USEC_PER_MSEC) /* for the next node to announce its stop */
#define POLL_LEAD (150 * USEC_PER_MSEC)  /* poll this long after its start and before its end */
#define POLLS_MAX 2u                     /* polls for each wait */

#define CHANGE_WAIT  (10 * USEC_PER_SEC) /* for the voters; see membership_scale_up() */
#define DROP_NOTICED (20 * USEC_PER_SEC) /* then the replica has announced that it compares */

/* -- cluster shutdown -------------------------------------------------------------------------- */

static bool
keeps_records(const struct membership *c)
{
    return c->settings->disk.data_dir[0] != '\0';
}

/* True if the member has announced a temporary stop. */
static bool
member_stops(const struct membership *c, const struct swim_member *m)
{
    const struct ring_entry *op = ring_entries_find(c->ops, m->info->id);

    return m->info->phase == PHASE_DRAINING && (!op || op->state != RING_LEAVING);
}

/* Counts the other live nodes that own keys (*ret_all), and returns how many of them stop. */
static unsigned
count_stopping(const struct membership *c, unsigned *ret_all)
{
    unsigned all = 0, stopping = 0;
    struct swim_member m;

    for (size_t i = 1; swim_member_at(c->swim, i, &m); i++) {
        if (m.state < MEMBER_DEAD && m.info->weight > 0 && m.info->phase != PHASE_JOINING) {
            all++;
            stopping += member_stops(c, &m);
        }
    }
    *ret_all = all;
    return stopping;
}

bool
membership_leave_is_shutdown(const struct membership *c, const struct swim_member *m)
{
    unsigned all;

    return member_stops(c, m) &&
           (c->stop.stage == STOP_ANNOUNCED || c->stop.stage == STOP_KEEPING ||
            (c->self.weight == 0 && count_stopping(c, &all) == all));
}

/* -- handover ---------------------------------------------------------------------------------- */

/* True if a plain stop means leaving the ring, because no other node has the data. */
static bool
stop_is_for_good(const struct membership *c)
{
    return c->settings->cluster.leave_on_stop == SETTINGS_LEAVE_AUTO && c->view->replicas < 2;
}

/* True if another live node can keep records: it has announced no stop, or may save them. */
static bool
others_can_keep(const struct membership *c)
{
    struct swim_member m;

    for (size_t i = 1; swim_member_at(c->swim, i, &m); i++) {
        const struct ring_entry *op = ring_entries_find(c->ops, m.info->id);
        bool saves = keeps_records(c) && cluster_entry_is_serving(op) && op->state == RING_UP;

        if (m.state < MEMBER_DEAD && m.info->weight > 0 &&
            (m.info->phase != PHASE_DRAINING || saves)) {
            return true;
        }
    }
    return false;
}

/* True if a transfer of records to other nodes is worth waiting for. */
static bool
transfer_may_go_on(const struct membership *c, usec_t now)
{
    return now < c->stop.until && others_can_keep(c);
}

/* True if this node may have the last copy of keys that other nodes are still resyncing: too
 * many replicas are in resync, or no other node serves. */
static bool
copies_are_due(const struct membership *c)
{
    bool others_serve = membership_others_serve(c);
    unsigned copying = 0;
    struct swim_member m;

    for (size_t i = 1; swim_member_at(c->swim, i, &m); i++) {
        const struct ring_entry *op = ring_entries_find(c->ops, m.info->id);
        bool returns = m.info->phase < PHASE_UP &&
                       (!others_serve || (op && op->state == RING_SYNCING));
        bool compares = m.info->phase == PHASE_UP && m.info->ready == 0 &&
                        (m.info->features & CLUSTER_OFFERS) != 0;

        copying += m.state == MEMBER_ALIVE && m.info->weight > 0 && (returns || compares);
    }
    return copying > 0 && (!others_serve || copying + 1 >= membership_replicas(c));
}

static bool
entry_is_kept(const struct membership *c)
{
    const struct ring_entry *own = membership_self_entry(c);

    return own && own->state == RING_UP;
}

/* True if this node has records to offer that would end with it. */
static bool
offers_are_due(const struct membership *c)
{
    return c->unverified && membership_self_entry(c) && membership_others_serve(c) &&
           (c->stop.stage == STOP_DRAINING || !keeps_records(c));
}

/* True if other nodes still need its records, as after a restart that was not awaited. */
static bool
entry_is_needed(const struct membership *c, usec_t now)
{
    return transfer_may_go_on(c, now) &&
           (offers_are_due(c) || (entry_is_kept(c) && copies_are_due(c)));
}

/* True if another node serves and has announced no stop. */
static bool
node_stays(const struct membership *c, node_id id)
{
    const struct ring_entry *op = ring_entries_find(c->ops, id);
    struct swim_member m;

    return id != c->self.id && cluster_entry_is_serving(op) && op->state == RING_UP &&
           op->weight > 0 && membership_find_live(c, id, &m) &&
           m.info->phase != PHASE_DRAINING && m.info->nonce <= op->run;
}

/* True if this node owns keys of which no other owner stays. */
static bool
has_last_copies(const struct membership *c)
{
    const struct view *v = c->view;

    for (size_t i = 0; i < ring_points(v->ring); i++) {
        uint16_t owner[CLUSTER_OWNERS_MAX];
        unsigned count = ring_owners_at(v->ring, ring_position_at(v->ring, i), owner);
        bool owns = false, stays = false;

        for (unsigned k = 0; k < count; k++) {
            owns |= owner[k] == v->self;
            stays = stays || node_stays(c, v->node[owner[k]].info.id);
        }
        if (owns && !stays) {
            return true;
        }
    }
    return v->orphans; /* it may be their fallback */
}

/* True if this node may give up its place at a temporary stop: a node of the majority remains. */
static bool
entry_can_go(const struct membership *c)
{
    const struct view *v = c->view;

    for (uint16_t i = 0; v->replicas > 1 && !v->minority && i < v->count; i++) {
        if (node_stays(c, v->node[i].info.id)) {
            return c->self.weight > 0;
        }
    }
    return false;
}

/* Hands the keys over, now or once they are copied. Returns false if no node can take them. */
static bool
entry_give_up(struct membership *c, usec_t now)
{
    if (!entry_is_kept(c) || !membership_others_serve(c)) {
        return false;
    }
    if (c->stop.stage == STOP_KEEPING && now < c->stop.until && entry_can_go(c) &&
        (has_last_copies(c) || !membership_majority_remains(c) ||
         membership_quorum_is_lost(c, true))) {
        c->stop.stage = STOP_DRAINING;
        (void)membership_note_add(c, MEMBERSHIP_DRAINS);
    }
    /* A temporary stop is a failover without the delay of failure detection. */
    membership_self_propose(c, CHANGE_GIVE_UP,
                            c->stop.stage == STOP_DRAINING ? RING_LEAVING : RING_SYNCING, now);
    return true;
}

static void
hand_over(struct membership *c, bool for_good, usec_t now)
{
    c->stop.stage = for_good ? STOP_DRAINING : STOP_KEEPING;
    c->stop.until = now + SETTINGS_LIVE(c->settings->cluster.drain_timeout);
    c->self.phase = PHASE_DRAINING;
    if (entry_is_needed(c, now) || !entry_give_up(c, now) || c->change.kind != CHANGE_NONE) {
        membership_ring_announce(c, now);
    }
}

/* True while it offers records that no other node may have. At a temporary stop, those are of keys
 * with all other owners down or stopping. A drain has them if the node was deposed before. */
static bool
last_offers_are_due(struct membership *c, usec_t now)
{
    const struct ring_entry *own = membership_self_entry(c);
    bool is_deposed =
        own && !cluster_entry_is_serving(own) && own->state != RING_JOINING && !c->stop.has_drained;
    bool may_have = c->stop.stage == STOP_DRAINING ? is_deposed : own && c->view->fallback;

    if (!may_have || !transfer_may_go_on(c, now) || !membership_others_serve(c)) {
        return false;
    }
    if ((c->stop.stage == STOP_DRAINING || c->view->orphans) && !c->stop.offers_last) {
        c->stop.offers_last = true;
        membership_anti_entropy_request(c, false, now);
    }
    return c->stop.offers_last && c->misses_some;
}

/* True while it offers writes that a replica has missed, and may not have fetched in time. */
static bool
dropped_offers_are_due(struct membership *c, usec_t now)
{
    if (c->stop.dropped_at == 0 || !transfer_may_go_on(c, now) || !membership_others_serve(c)) {
        return false;
    }
    if (!c->stop.offers_dropped && now - c->stop.dropped_at < DROP_NOTICED) {
        c->stop.offers_dropped = true;
        membership_anti_entropy_request(c, false, now);
    }
    return c->stop.offers_dropped && c->misses_some;
}

/* True if another node stops and may yet drain.  The next ring would then change again, and its
 * new primaries would lack the keys that this node had left to that one. */
static bool
others_are_undecided(const struct membership *c)
{
    struct swim_member m;

    for (size_t i = 1; swim_member_at(c->swim, i, &m); i++) {
        const struct ring_entry *op = ring_entries_find(c->ops, m.info->id);

        if (m.state == MEMBER_ALIVE && m.info->phase == PHASE_DRAINING && m.info->weight > 0 &&
            cluster_entry_is_serving(op) && op->state == RING_UP) {
            return true;
        }
    }
    return false;
}

/* True if quorum keys of this node could go to a dead one, which has not copied them. With more
 * replicas, a drain has dead nodes replaced unless the ring is held. */
static bool
quorum_holds_drain(const struct membership *c)
{
    const struct view *v = c->view;

    return c->quorum.holds_ring || (v->quorum.is_used && v->replicas == 1 && v->orphans);
}

/*
 * Takes this node off the ring once its keys are copied. While others still drain, it only stops
 * serving and leaves its removal to the remaining nodes: the removal would make the draining ones
 * primaries of keys that they have not copied.
 */
static void
drain_step(struct membership *c, enum ring_state state, usec_t now)
{
    bool ready = !membership_barrier_is_open(c) && !c->view_stale && membership_others_ready(c) &&
                 !others_are_undecided(c) && !quorum_holds_drain(c);

    if (state == RING_LEAVING && !ready && transfer_may_go_on(c, now)) {
        membership_wake_by(c, c->stop.until);
    } else if (state == RING_LEAVING && membership_others_drain(c)) {
        membership_self_propose(c, CHANGE_DRAINED, RING_REPLACED, now);
    } else {
        membership_self_propose(c, CHANGE_REMOVE, state, now);
    }
}

/* True if its drain is complete, and it is in the ring only for the sake of other drains. */
static bool
drain_is_done(const struct membership *c)
{
    const struct ring_entry *own = membership_self_entry(c);

    return c->stop.stage == STOP_DRAINING && own && own->state == RING_REPLACED;
}

static void
leave_end(struct membership *c, usec_t now)
{
    c->stop.is_done = true;
    membership_swim_step(c, &(struct swim_event){ .kind = SWIM_LEAVE }, now);
}

/* Finishes once no other node depends on this one. */
static void
hand_over_step(struct membership *c, usec_t now)
{
    const struct ring_entry *own;

    if (!drain_is_done(c) && entry_is_needed(c, now)) {
        membership_wake_by(c, c->stop.until);
        return;
    }
    if (entry_give_up(c, now) && c->change.kind != CHANGE_NONE) {
        return;
    }
    own = membership_self_entry(c);
    if (c->stop.stage == STOP_KEEPING && own && own->state == RING_SYNCING &&
        (!membership_barrier_is_open(c) || !c->is_routine) && entry_can_go(c) &&
        !membership_majority_remains(c)) {
        /* It has learned too late that others stop too, and must not count as a voter. */
        membership_self_propose(c, CHANGE_RETIRE, RING_REPLACED, now);
    } else if (last_offers_are_due(c, now)) {
        membership_wake_by(c, c->stop.until);
    } else if (c->stop.stage == STOP_DRAINING && own &&
               !(drain_is_done(c) && membership_others_drain(c))) {
        drain_step(c, (enum ring_state)own->state, now);
    } else if (membership_barrier_is_open(c) || c->applied_digest != c->digest) {
        return; /* its own workers have to stop serving too */
    } else if (dropped_offers_are_due(c, now)) {
        membership_wake_by(c, c->stop.until);
    } else {
        leave_end(c, now);
    }
}

/* -- both cases -------------------------------------------------------------------------------- */

void
membership_leave_begin(struct membership *c, bool for_good, usec_t now)
{
    if (!for_good && c->self.phase == PHASE_UP && (keeps_records(c) || c->view->replicas > 1)) {
        c->stop.stage = STOP_ANNOUNCED;
        c->stop.until = now + membership_scale(c, STOP_WAIT);
        membership_ring_announce(c, now);
    } else {
        hand_over(c, for_good || stop_is_for_good(c), now);
    }
}

/* Polls the nodes that have not announced a stop. Gossip can miss a node, which would leave the
 * saved rings different. There is little time: a node exits once it has all announcements. */
static void
poll_send(struct membership *c)
{
    struct swim_member m;

    c->stop.unanswered = 0;
    memset(c->stop.polled, 0, sizeof c->stop.polled);
    for (size_t i = 1; swim_member_at(c->swim, i, &m); i++) {
        if (m.state != MEMBER_ALIVE || member_stops(c, &m)) {
            continue;
        }
        membership_call(c, &m.info->addr);
        if (c->stop.unanswered < MEMBERSHIP_POLLED_MAX) { /* the limit counted only key owners */
            c->stop.polled[c->stop.unanswered++] = m.info->addr;
        }
    }
}

/* One member may answer several calls; that does not make up for another's answer. */
void
membership_leave_answered(struct membership *c, const struct cluster_addr *from)
{
    for (unsigned i = 0; i < MEMBERSHIP_POLLED_MAX && c->stop.unanswered > 0; i++) {
        if (membership_addr_is(&c->stop.polled[i], from)) {
            c->stop.polled[i].port = 0;
            c->stop.unanswered--;
        }
    }
}

/* Returns the time of the next poll. */
static usec_t
poll_time(const struct membership *c)
{
    usec_t first = keeps_records(c) ? STOP_WAIT - POLL_LEAD : STOP_WAIT;

    return c->stop.until - membership_scale(c, c->stop.polls == 0 ? first : POLL_LEAD);
}

/* Runs while this node has announced its stop and still serves. */
static void
announced_step(struct membership *c, usec_t now)
{
    const struct ring_entry *own = membership_self_entry(c);
    unsigned all, stopping = count_stopping(c, &all);
    bool answered = stopping == all || (c->stop.polls > 0 && c->stop.unanswered == 0);

    if (keeps_records(c) && own && own->state == RING_UP && stopping == all) {
        c->stop.is_done = true; /* no SWIM_LEAVE: it serves until the process ends */
        return;
    }
    if (keeps_records(c) && stopping > c->stop.others) { /* the next one may follow */
        c->stop.until = now + membership_scale(c, STOP_WAIT);
        c->stop.polls = 0;
    }
    c->stop.others = stopping;
    if (!own || own->state != RING_UP || now >= c->stop.until || (answered && !keeps_records(c))) {
        hand_over(c, stop_is_for_good(c), now);
        return;
    }
    if (c->stop.polls < POLLS_MAX && now >= poll_time(c)) {
        c->stop.polls++;
        c->stop.unanswered = all;
        if (all - stopping <= MEMBERSHIP_POLLED_MAX) {
            poll_send(c);
        }
    }
    membership_wake_by(c, c->stop.polls < POLLS_MAX ? poll_time(c) : c->stop.until);
}

void
membership_leave_step(struct membership *c, usec_t now)
{
    if (c->stop.is_done) {
        return;
    }
    if (c->stop.stage == STOP_ANNOUNCED) {
        announced_step(c, now);
    } else {
        hand_over_step(c, now);
    }
    if (!c->stop.is_done && c->change.kind != CHANGE_NONE && c->change.last_at == now &&
        now - c->change.first_at > membership_scale_up(c, CHANGE_WAIT)) {
        leave_end(c, now); /* the others treat it like a crash */
    }
}
