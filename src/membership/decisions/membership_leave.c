#include "membership/decisions/membership_leave.h"
#include "membership/agreement/membership_change.h"
#include "membership/agreement/membership_majority.h"
#include "membership/agreement/membership_quorum.h"
#include "membership/agreement/membership_request.h"
#include "membership/decisions/membership_heirs.h"
#include "membership/decisions/membership_takeover.h"
#include "membership/gossip/membership_barrier.h"
#include "membership/gossip/membership_members.h"
#include "membership/knowledge/membership_deadline.h"
#include "membership/knowledge/membership_life.h"
#include "membership/knowledge/membership_others.h"
#include "membership/knowledge/membership_ring.h"
#include "membership/knowledge/membership_saved.h"
#include "membership/knowledge/membership_stopped.h"
#include "membership/repair/membership_anti_entropy.h"
#include "settings/write_level.h"

#include <assert.h>

/* For the profile "lan"; see membership_scale(). */
#define STOP_WAIT (1000 * USEC_PER_MSEC) /* for the next node to announce its stop */
#define POLL_LEAD (150 * USEC_PER_MSEC)  /* poll this long after its start and before its end */
#define POLLS_MAX 2u                     /* polls for each wait */

#define CHANGE_WAIT  (10 * USEC_PER_SEC) /* for the voters; see membership_scale_up() */
#define DROP_NOTICED (20 * USEC_PER_SEC) /* then the replica has announced that it compares */

#define HOLD_WAIT (5 * USEC_PER_SEC) /* for node.holds_stop */
#define ACK_WAIT  USEC_PER_SEC       /* for the next acknowledgement, beyond peer_timeout */
/* After the last ring change, to refuse the commands that are still on their way. Its leave makes
 * the senders close their links, and they could not tell whether those commands have run. */
#define REPLY_WAIT (50 * USEC_PER_MSEC)

/* -- unfinished work --------------------------------------------------------------------------- */

/* Reports a transfer that has timed out, once, with each node that still copies. */
static void
transfer_note(struct membership *c, enum membership_unfinished what)
{
    size_t before = c->out.note.count;
    struct swim_member m;

    if (!membership_deadline_miss(c, what)) {
        return;
    }
    for (size_t i = 1; what == UNFINISHED_COPY && swim_member_at(c->swim, i, &m); i++) {
        if (m.state < MEMBER_DEAD && m.info->weight > 0 && m.info->phase != PHASE_DRAINING &&
            (m.info->phase < PHASE_UP || m.info->ready != c->view->next_ring_id)) {
            MEMBERSHIP_NOTE(c, MEMBERSHIP_UNFINISHED, .change = (int)what, .info = *m.info);
        }
    }
    if (c->out.note.count == before) {
        MEMBERSHIP_NOTE(c, MEMBERSHIP_UNFINISHED, .change = (int)what);
    }
}

static bool
keeps_records(const struct membership *c)
{
    return c->settings->disk.data_dir[0] != '\0';
}

/* -- handover ---------------------------------------------------------------------------------- */

/* True if a plain stop means leaving the ring, because no other node has the data. */
static bool
stop_is_for_good(const struct membership *c)
{
    return SETTINGS_LIVE(c->settings->cluster.leave_on_stop) == SETTINGS_LEAVE_AUTO &&
           c->view->replicas < 2 && !membership_stopped_stays(c, c->self.id, false);
}

/* True if another live node can keep records: it has announced no stop, or may save them. */
static bool
others_can_keep(const struct membership *c)
{
    for (struct swim_member m = SWIM_OTHERS; swim_member_next(c->swim, &m);) {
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
    return now < c->deadline->until && others_can_keep(c);
}

/* Call while a transfer is incomplete. Returns true to wait for it, false to give it up. */
static bool
transfer_awaits(struct membership *c, enum membership_unfinished what, usec_t now)
{
    if (!others_can_keep(c)) {
        return false;
    }
    if (!membership_is_due(c, c->deadline->until, now)) {
        return true;
    }
    transfer_note(c, what);
    return false;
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
    return c->anti_entropy->has_offers && membership_self_entry(c) &&
           membership_others_serve(c) && (c->life->stage == STOP_DRAINING || !keeps_records(c));
}

/* True if quorum keys need this node until a joining one has taken over. */
static bool
third_node_is_due(const struct membership *c)
{
    return c->view->quorum.is_used && c->life->stage == STOP_KEEPING &&
           ring_plan_size(c->ops) == 2 && membership_others_join(c);
}

/* True if other nodes still need its records, as after a restart that was not awaited. */
static bool
entry_is_needed(struct membership *c, usec_t now)
{
    if (c->settings->cluster.witness) {
        return false;
    }
    return (entry_is_kept(c) && c->change->kind == CHANGE_NONE &&
            membership_takeover_is_due(c, now)) ||
           (offers_are_due(c) && transfer_awaits(c, UNFINISHED_OFFERS, now)) ||
           (entry_is_kept(c) && (membership_heirs_still_copy(c) || third_node_is_due(c)) &&
            transfer_awaits(c, UNFINISHED_COPY, now));
}

/* True if the keys or the votes need a temporary stop to become a drain. */
static bool
stop_needs_drain(const struct membership *c, usec_t now)
{
    bool may_drain = c->life->stage == STOP_KEEPING && now < c->deadline->until &&
                     membership_heirs_can_take_place(c);

    return may_drain && (membership_heirs_lack_keys(c) || !membership_majority_remains(c) ||
                         membership_ring_lacks_quorum(c, true));
}

/* Instead of a drain to two nodes, has the earlier stopped ones replaced. Returns true until they
 * have left the ring. Without room for a drain, it only waits until they have lost their votes, if
 * the two are half of the ring, and would lose the tie. */
static bool
earlier_nodes_give_way(struct membership *c, usec_t now)
{
    const struct view *v = c->view;
    bool may_replace = !v->orphans && !v->has_hider && !c->quorum->holds_ring &&
                       SETTINGS_LIVE(c->settings->cluster.rereplicate_after) != 0;

    if (c->life->stage != STOP_KEEPING || !entry_is_kept(c) || !may_replace ||
        !membership_stopped_self_is_third(c)) {
        return false;
    }
    c->leave->awaits_earlier |= stop_needs_drain(c, now);
    bool loses_tie = ring_plan_size(c->ops) == 4 && !membership_majority_remains(c);
    bool needs_votes =
        loses_tie && c->majority->state == MAJORITY_YES && membership_stopped_locks_have_room(c);

    if (!(c->leave->awaits_earlier || needs_votes) || !transfer_awaits(c, UNFINISHED_COPY, now)) {
        return false;
    }
    for (const struct view_node *n = v->node; n < v->node + v->count; n++) {
        const struct ring_entry *op = membership_entry(c, n->info.id);

        if (n->state == MEMBER_LEFT && n->info.weight > 0 && op && op->state == RING_SYNCING) {
            membership_request_verdict(c, op, RING_REPLACED, now);
        }
    }
    return true;
}

/* Hands the keys over, now or once they are copied. Returns false if no node can take them. */
static bool
entry_give_up(struct membership *c, usec_t now)
{
    const struct ring_entry *own = membership_self_entry(c);
    bool drain_has_ended = c->life->stage == STOP_KEEPING && own && own->state == RING_LEAVING;

    if (!(entry_is_kept(c) || drain_has_ended) || !membership_others_serve(c)) {
        return false;
    }
    if (!drain_has_ended && stop_needs_drain(c, now)) {
        membership_life_on(c, LIFE_ON_DRAIN);
        MEMBERSHIP_NOTE(c, MEMBERSHIP_DRAINS, .on = true);
    }
    /* A temporary stop is a failover without the delay of failure detection. */
    membership_request_own(c, CHANGE_GIVE_UP,
                           c->life->stage == STOP_DRAINING ? RING_LEAVING : RING_SYNCING, now);
    return true;
}

static void
hand_over(struct membership *c, bool for_good, usec_t now)
{
    membership_life_on(c, for_good ? LIFE_ON_DRAIN : LIFE_ON_KEEP);
    membership_deadline_allow_transfer(c, now);
    if (entry_is_needed(c, now) || earlier_nodes_give_way(c, now) || !entry_give_up(c, now) ||
        c->change->kind != CHANGE_NONE) {
        membership_announce_ring(c, now);
    }
}

/* True while it offers records that no other node may have. At a temporary stop, those are of keys
 * with all other owners down or stopping. A drain has them if the node was deposed before. */
static bool
last_offers_are_due(struct membership *c, usec_t now)
{
    const struct ring_entry *own = membership_self_entry(c);
    bool has_lost_place = own && !cluster_entry_is_serving(own) && own->state != RING_JOINING;
    bool is_deposed = has_lost_place && !c->change->has_drained;
    bool may_have = c->life->stage == STOP_DRAINING ? is_deposed : own && c->view->fallback;

    assert(c->life->stage != STOP_NONE);
    if (!may_have || !membership_others_serve(c)) {
        return false;
    }
    if (c->view->keeps_keys) {
        bool parts = c->view->parting.is_due && c->work.parted != c->view->ring_number;

        return (c->out.view_stale || parts) && transfer_awaits(c, UNFINISHED_OFFERS, now);
    }
    bool needs_offers = c->life->stage == STOP_DRAINING || c->view->orphans;

    if (needs_offers && !c->leave->offers_last && transfer_may_go_on(c, now)) {
        c->leave->offers_last = true;
        membership_anti_entropy_request(c, REASON_STOP_LAST_COPIES, now);
    }
    return c->leave->offers_last && c->anti_entropy->misses_some &&
           transfer_awaits(c, UNFINISHED_OFFERS, now);
}

/* True while it offers writes that a replica has missed, and may not have fetched in time. */
static bool
dropped_offers_are_due(struct membership *c, usec_t now)
{
    usec_t dropped_at = (usec_t)c->work.dropped_at * USEC_PER_SEC;

    if (dropped_at == 0 || !membership_others_serve(c)) {
        return false;
    }
    if (!c->leave->offers_dropped && now - dropped_at < DROP_NOTICED &&
        transfer_may_go_on(c, now)) {
        c->leave->offers_dropped = true;
        membership_anti_entropy_request(c, REASON_STOP_DROPPED, now);
    }
    return c->leave->offers_dropped && c->anti_entropy->misses_some &&
           transfer_awaits(c, UNFINISHED_OFFERS, now);
}

/* True if its drain is complete, and it is in the ring only for the sake of other drains. */
static bool
drain_is_done(const struct membership *c)
{
    const struct ring_entry *own = membership_self_entry(c);

    return c->life->stage == STOP_DRAINING && own && own->state == RING_REPLACED;
}

/* True if it drains, and some quorum keys may be left only in its data directory. */
static bool
quorum_keys_need_entry(const struct membership *c)
{
    const struct ring_entry *own = membership_self_entry(c);

    return c->life->stage == STOP_DRAINING && !c->change->has_drained && keeps_records(c) &&
           c->view->quorum.is_used && c->view->quorum.has_leases && own &&
           own->state != RING_JOINING && membership_heirs_lack_keys(c);
}

/* True if the new owners have to copy its keys from their other replicas, as after a death. */
static bool
drain_needs_replicas(const struct membership *c, const struct ring_entry *own)
{
    bool is_unfit = own->state == RING_LEAVING
                        ? c->work.device > CLUSTER_DEVICE_SLOW
                        : own->state == RING_SYNCING && !c->change->has_drained;

    return is_unfit && membership_is_voted(c) && !c->view->minority &&
           !membership_heirs_lack_keys(c);
}

/* Keeps this node in the ring while it is awaited: it waits for running nodes, and otherwise ends
 * its drain as a temporary stop. Returns false if it may leave the ring. */
static bool
drain_yields(struct membership *c, usec_t now)
{
    enum stopped_awaited awaited = membership_stopped_awaited(c);

    if (awaited == AWAITED_BY_NONE) {
        return false;
    }
    if (awaited == AWAITED_WITH_ABSENT || !transfer_may_go_on(c, now)) {
        membership_life_on(c, LIFE_ON_KEEP);
        MEMBERSHIP_NOTE(c, MEMBERSHIP_DRAINS, .on = false);
        c->out.view_stale = true;
        (void)entry_give_up(c, now);
    }
    membership_wake_by(c, now + REPLY_WAIT);
    return true;
}

/*
 * Takes a draining node off the ring once its keys are copied. While others still drain, it only
 * stops serving and leaves its removal to the remaining nodes: the removal would make the draining
 * ones primaries of keys that they have not copied. Returns false if nothing is left to do.
 */
static bool
drain_goes_on(struct membership *c, usec_t now)
{
    const struct ring_entry *own = membership_self_entry(c);
    bool is_copied;

    if (c->life->stage != STOP_DRAINING || !own ||
        (drain_is_done(c) && membership_others_drain(c))) {
        return false;
    }
    if (drain_needs_replicas(c, own)) {
        membership_request_own(c, CHANGE_DRAINED, RING_REPLACED, now);
        return true;
    }
    if (drain_is_done(c) &&
        (membership_barrier_is_open(c) || c->out.view_stale || !membership_others_ready(c)) &&
        transfer_awaits(c, UNFINISHED_COPY, now)) {
        return true;
    }
    is_copied = own->state == RING_LEAVING && !membership_barrier_is_open(c) &&
                !c->out.view_stale && membership_others_ready(c) && !membership_others_join(c) &&
                !membership_heirs_are_undecided(c) && !membership_heirs_are_out(c) &&
                !membership_takeover_heir_is_back(c, now);
    if (own->state == RING_LEAVING && !is_copied && transfer_awaits(c, UNFINISHED_COPY, now)) {
        return true;
    }
    if (own->state == RING_LEAVING && c->change->kind == CHANGE_NONE && drain_yields(c, now)) {
        return true;
    }
    if (!is_copied && quorum_keys_need_entry(c)) {
        return false;
    }
    if (own->state == RING_LEAVING && membership_others_drain(c)) {
        membership_request_own(c, CHANGE_DRAINED, RING_REPLACED, now);
    } else {
        membership_request_own(c, CHANGE_REMOVE, (enum ring_state)own->state, now);
    }
    return true;
}

/* True while it gives up its vote: it has learned too late that other nodes stop too. */
static bool
entry_retires(struct membership *c, usec_t now)
{
    const struct ring_entry *own = membership_self_entry(c);

    if (c->life->stage != STOP_KEEPING || !own || own->state != RING_SYNCING ||
        (membership_barrier_is_open(c) && c->is_routine) || !membership_heirs_can_take_place(c) ||
        membership_majority_remains(c) || membership_stopped_awaited(c) != AWAITED_BY_NONE) {
        return false;
    }
    membership_request_own(c, CHANGE_RETIRE, RING_REPLACED, now);
    return true;
}

/* True while its workers may still serve, or replicas keep acknowledging their last writes. The
 * wait for a silent replica outlasts peer_timeout, at which the workers act on the silence. */
static bool
last_writes_are_due(struct membership *c, usec_t now)
{
    usec_t last =
        c->deadline->acked_at > c->ring->changed_at ? c->deadline->acked_at : c->ring->changed_at;
    usec_t until = last + SETTINGS_LIVE(c->settings->cluster.peer_timeout) + ACK_WAIT;

    return membership_barrier_is_open(c) ||
           (c->ring->applied_digest != c->digest && !membership_is_due(c, until, now));
}

/* True while another part of the node has last changes to pass on. */
static bool
stop_is_held(struct membership *c, usec_t now)
{
    if (!c->work.holds_stop || membership_is_due(c, c->ring->changed_at + HOLD_WAIT, now)) {
        return false;
    }
    membership_wake_by(c, now + REPLY_WAIT);
    return true;
}

/* Does the first unfinished step of the handover. Returns false once all are done or given up. */
static bool
hand_over_goes_on(struct membership *c, usec_t now)
{
    if ((!drain_is_done(c) && entry_is_needed(c, now)) || earlier_nodes_give_way(c, now)) {
        return true;
    }
    if (entry_give_up(c, now) && c->change->kind != CHANGE_NONE) {
        return true;
    }
    if (entry_retires(c, now) || last_offers_are_due(c, now) || drain_goes_on(c, now) ||
        last_writes_are_due(c, now) || stop_is_held(c, now)) {
        return true;
    }
    /* Offers cannot reach a replica that acknowledges nothing. */
    return (c->ring->applied_digest == c->digest && dropped_offers_are_due(c, now)) ||
           !membership_is_due(c, c->ring->changed_at + REPLY_WAIT, now);
}

bool
membership_leave_has_handed_over(const struct membership *c)
{
    const struct view *v = c->view;

    /* Two nodes that stop at once must not each count on the other. With one replica, a dead node
     * stays the successor of some keys. */
    for (const struct view_node *n = v->node; n < v->node + v->count; n++) {
        bool is_successor = n->in_ring && (n->place == RING_UP || n->place == RING_LEAVING);
        bool takes_keys = (n->serving || is_successor) && n->info.weight > 0;

        if (takes_keys && (n->state != MEMBER_ALIVE || !membership_heirs_node_stays(c, n))) {
            return false;
        }
    }
    bool has_finished = c->life->stage > STOP_ANNOUNCED && c->deadline->noted == 0;
    bool is_current = !v->has_missed && !c->anti_entropy->misses_some;
    /* A later ring gives keys that had no serving owner to nodes that have not copied them. */
    bool has_new_owners = c->leave->orphaned_ring != 0 && c->leave->orphaned_ring != v->ring_id;

    if (!has_finished || !is_current || has_new_owners) {
        return false;
    }
    return membership_others_serve(c) && !membership_heirs_still_copy(c);
}

static void
leave_end(struct membership *c, usec_t now)
{
    assert(c->life->stage != STOP_NONE && !c->life->has_left);
    if (c->change->kind != CHANGE_NONE && c->change->last_at == now) {
        MEMBERSHIP_NOTE(c, MEMBERSHIP_UNFINISHED, .change = UNFINISHED_RING); /* as in a crash */
    }
    if (c->work.unacked > 0 && (membership_replicas(c) > 2 || c->life->stage == STOP_DRAINING)) {
        membership_anti_entropy_request(c, REASON_STOP_UNACKED, now);
    }
    if (c->view->parting.lacks_room) {
        MEMBERSHIP_NOTE(c, MEMBERSHIP_UNFINISHED, .change = UNFINISHED_ROOM);
    }
    membership_life_end(c, now);
    if (quorum_keys_need_entry(c)) { /* the others would give up a node that has left */
        MEMBERSHIP_NOTE(c, MEMBERSHIP_UNFINISHED, .change = UNFINISHED_QUORUM);
    } else if (c->life->stops_early && c->saved->has_records &&
               write_level_uses_quorum(c->settings)) {
        MEMBERSHIP_NOTE(c, MEMBERSHIP_UNFINISHED, .change = UNFINISHED_JOIN);
    } else if (c->work.unacked > 0 && membership_replicas(c) > 2) {
        /* No link may reach the replica that lacks them. It compares when it sees this death. */
        MEMBERSHIP_NOTE(c, MEMBERSHIP_UNFINISHED, .change = UNFINISHED_WRITES);
    } else {
        membership_swim_step(c, &(struct swim_event){ .kind = SWIM_LEAVE }, now);
    }
}

/* -- both cases -------------------------------------------------------------------------------- */

void
membership_leave_begin(struct membership *c, bool for_good, usec_t now)
{
    if (c->life->stage == STOP_NONE) {
        membership_takeover_begin(c, now);
        membership_deadline_begin(c, now);
        c->self.features |= for_good ? 0 : membership_stopped_restart_bits(c);
    }
    c->out.view_stale = true; /* the workers list keys for the nodes that take over */
    if (!for_good && c->self.phase == PHASE_UP && (keeps_records(c) || c->view->replicas > 1)) {
        membership_life_on(c, LIFE_ON_ANNOUNCE);
        membership_deadline_limit(c, now + membership_scale(c, STOP_WAIT));
        membership_announce_ring(c, now);
    } else {
        hand_over(c, for_good || stop_is_for_good(c), now);
    }
}

/* Polls the nodes that have not announced a stop. Gossip can miss a node, which would leave the
 * saved rings different. There is little time: a node exits once it has all announcements. */
static void
poll_send(struct membership *c)
{
    c->leave->unanswered = 0;
    memset(c->leave->polled, 0, sizeof c->leave->polled);
    for (struct swim_member m = SWIM_OTHERS; swim_member_next(c->swim, &m);) {
        if (m.state != MEMBER_ALIVE || membership_member_stops(c, &m)) {
            continue;
        }
        membership_call(c, &m.info->addr);
        if (c->leave->unanswered < MEMBERSHIP_POLLED_MAX) { /* the limit counted only key owners */
            c->leave->polled[c->leave->unanswered++] = m.info->addr;
        }
    }
}

/* One member may answer several calls; that does not make up for another's answer. */
void
membership_leave_answered(struct membership *c, const struct addr *from)
{
    for (unsigned i = 0; i < MEMBERSHIP_POLLED_MAX && c->leave->unanswered > 0; i++) {
        if (membership_addr_is(&c->leave->polled[i], from)) {
            c->leave->polled[i].port = 0;
            c->leave->unanswered--;
        }
    }
}

/* Returns the time of the next poll. */
static usec_t
poll_time(const struct membership *c)
{
    usec_t first = keeps_records(c) ? STOP_WAIT - POLL_LEAD : STOP_WAIT;

    return c->deadline->until - membership_scale(c, c->leave->polls == 0 ? first : POLL_LEAD);
}

/* Runs while this node has announced its stop and still serves. */
static void
announced_step(struct membership *c, usec_t now)
{
    const struct ring_entry *own = membership_self_entry(c);
    unsigned all, stopping = membership_others_stopping(c, &all);
    bool answered = stopping == all || (c->leave->polls > 0 && c->leave->unanswered == 0);

    if (keeps_records(c) && own && own->state == RING_UP && stopping == all) {
        membership_life_end(c, now); /* no SWIM_LEAVE: it serves until the process ends */
        return;
    }
    if (keeps_records(c) && stopping > c->leave->others) { /* the next one may follow */
        membership_deadline_limit(c, now + membership_scale(c, STOP_WAIT));
        c->leave->polls = 0;
    }
    c->leave->others = stopping;
    if (!own || own->state != RING_UP || now >= c->deadline->until ||
        (answered && !keeps_records(c))) {
        hand_over(c, stop_is_for_good(c), now);
        return;
    }
    if (c->leave->polls < POLLS_MAX && now >= poll_time(c)) {
        c->leave->polls++;
        c->leave->unanswered = all;
        if (all - stopping <= MEMBERSHIP_POLLED_MAX) {
            poll_send(c);
        }
    }
    membership_wake_by(c, c->leave->polls < POLLS_MAX ? poll_time(c) : c->deadline->until);
}

/* True if the voters have not decided the change that this step has requested again. */
static bool
voters_are_silent(const struct membership *c, usec_t now)
{
    return c->change->kind != CHANGE_NONE && c->change->last_at == now &&
           now - c->change->first_at > membership_scale_up(c, CHANGE_WAIT);
}

void
membership_leave_step(struct membership *c, usec_t now)
{
    bool goes_on = true;

    if (c->life->has_left) {
        return;
    }
    assert(c->life->stage != STOP_NONE);
    if (c->view->orphans && c->leave->orphaned_ring == 0) {
        c->leave->orphaned_ring = c->view->ring_id;
    }
    if (c->life->stage == STOP_ANNOUNCED) {
        announced_step(c, now);
    } else {
        goes_on = hand_over_goes_on(c, now);
    }
    if (c->life->has_left) {
        return;
    }
    if (!goes_on || voters_are_silent(c, now) || membership_is_due(c, c->deadline->at, now)) {
        leave_end(c, now);
    }
}
