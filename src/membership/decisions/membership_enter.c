#include "membership/decisions/membership_enter.h"
#include "cluster/view_quorum.h"
#include "membership/agreement/membership_facts.h"
#include "membership/agreement/membership_majority.h"
#include "membership/agreement/membership_quorum.h"
#include "membership/agreement/membership_votes.h"
#include "membership/gossip/membership_members.h"
#include "membership/knowledge/membership_life.h"
#include "membership/knowledge/membership_others.h"
#include "membership/knowledge/membership_ring.h"
#include "membership/knowledge/membership_rival.h"
#include "membership/knowledge/membership_saved.h"
#include "membership/knowledge/membership_start.h"
#include "membership/repair/membership_anti_entropy.h"
#include "membership/repair/membership_coverage.h"
#include "membership/repair/membership_former_keys.h"

#define ASK_EVERY (USEC_PER_SEC / 2) /* for the profile "lan"; see membership_scale() */

static void
note_once(struct membership *c, enum membership_event_kind kind, bool on)
{
    if ((c->enter->noted >> kind & 1) == 0 && MEMBERSHIP_NOTE(c, kind, .on = on)) {
        c->enter->noted |= 1U << kind;
    }
}

/* Uses the saved ring if it is the later one, and tells the other nodes. */
static void
ring_tell(struct membership *c, usec_t now)
{
    bool is_first = c->start->told_at == 0;

    if (!membership_facts_heard(c, &c->saved->rings, true, now)) {
        membership_votes_learn(c, &c->saved->rings, now);
    }
    for (struct swim_member m = SWIM_OTHERS; is_first && swim_member_next(c->swim, &m);) {
        if (m.state == MEMBER_ALIVE && m.info->ring_digest != c->digest) {
            membership_call(c, &m.info->addr);
        }
    }
    membership_start_on_action(c, START_TELL, now);
    membership_majority_step(c, now);
}

void
membership_enter_on_ring(struct membership *c, const struct membership_rings *heard, usec_t now)
{
    if (c->self.phase == PHASE_JOINING && membership_rival_meet(c, heard, now) == START_TELL) {
        ring_tell(c, now);
    }
}

/* Requests a node's ring, which may arrive later than its member info. */
static void
ring_ask(struct membership *c, usec_t now)
{
    const struct member_info *peer = membership_start_find_ring(c, now);

    if (peer == NULL) {
        note_once(c, MEMBERSHIP_AWAITS, true);
    }
    if (now >= c->enter->ask_at) {
        c->enter->ask_at = now + membership_scale(c, ASK_EVERY);
        if (peer != NULL) {
            membership_call(c, &peer->addr);
        }
    }
    membership_wake_by(c, c->enter->ask_at);
}

/* Makes this a node without a last run. The driver then removes the records. */
static void
records_discard(struct membership *c, enum start_reason reason, usec_t now)
{
    if (membership_saved_forget(c)) {
        membership_data_is_damaged(c);
        membership_former_keys_forget(c);
        membership_coverage_on_records(c, 0, now, now);
        membership_start_on_action(c, START_DISCARD, now);
        note_once(c, MEMBERSHIP_DISCARDS, reason == START_NOT_IN_RING);
        c->out.view_next = now;
    }
}

void
membership_log_is_damaged(struct membership *c, usec_t now)
{
    c->self.first_run = c->self.nonce;
    membership_announce(c, now);
}

static void
bit_announce(struct membership *c, uint32_t bit, bool on)
{
    if (on != ((c->self.ring_ops & bit) != 0)) {
        c->self.ring_ops ^= bit;
        c->out.tell_ready = c->out.view_stale = true;
    }
}

/* True if this node serves beside most owners of each quorum key. After an outage, the ring may
 * still name owners that have not run since. */
static bool
serves_with_majority(const struct view *v)
{
    for (const struct view_node *n = v->node; n < v->node + v->count; n++) {
        if (n->serving && n->state >= MEMBER_DEAD) {
            return false;
        }
    }
    return view_is_serving(v) && !view_quorum_lacks_majority(v);
}

static bool
emptiness_ends(const struct view *v)
{
    bool has_all_writes = v->quorum.complete_until == INT64_MAX;

    return view_quorum_orphaned_count(v) == 0 &&
           (!v->quorum.is_used || has_all_writes || serves_with_majority(v));
}

/* A node without files or without a place has none of the quorum keys at first. Meanwhile it must
 * not make up a majority with a node that may lack the latest writes. */
static void
empty_follow(struct membership *c)
{
    const struct view *v = c->view;
    const struct ring_entry *own = membership_self_entry(c);
    struct membership_enter *s = c->enter;

    if (s->cluster != c->ring->agreed.cluster) { /* what it has seen in another one says nothing */
        s->cluster = c->ring->agreed.cluster;
        s->quorum = ENTER_UNKNOWN;
    }
    bool view_has_this_run = own && own->run == c->self.nonce && !c->out.view_stale;

    if (s->quorum != ENTER_FILLED && view_has_this_run) {
        bool has_none = c->self.first_run >= c->self.nonce || own->state == RING_JOINING;

        s->quorum = (has_none || s->quorum == ENTER_EMPTY) && !emptiness_ends(v) ? ENTER_EMPTY
                                                                                 : ENTER_FILLED;
    }
    bit_announce(c, CLUSTER_EMPTY, s->quorum == ENTER_EMPTY && v->has_hider);
}

/* Announces the writes that this node has taken in a minority, until it has offered them. They
 * leave no trace in the ring, because its draft ends when the other nodes start. */
static void
lead_follow(struct membership *c, usec_t now)
{
    const struct membership_anti_entropy *round = c->anti_entropy;

    /* With one replica, no node serves the keys of another. */
    if (c->ring->draft != 0 && membership_may_serve(c) && c->self.weight > 0 &&
        membership_replicas(c) > 1) {
        bit_announce(c, CLUSTER_LEADS_ONE, true);
        bit_announce(c, CLUSTER_LEADS_ALL, true);
    }
    if ((c->self.ring_ops & CLUSTER_LEADS) == 0 || c->ring->draft != 0 || c->out.view_stale ||
        membership_others_may_resume(c)) {
        return;
    }
    /* Keys without a serving owner get no offer, and this node may be kept from serving them. */
    bool stays_out = !view_is_serving(c->view) &&
                     (c->quorum->holds_ring || (c->self.features & CLUSTER_SLOW) != 0);

    if (!round->has_skipped || stays_out) {
        bool has_ended = c->self.ready != 0;

        bit_announce(c, CLUSTER_LEADS_ONE, !has_ended);
        if (has_ended || round->part == VIEW_PART_REST) {
            bit_announce(c, CLUSTER_LEADS_ALL, false);
        }
    } else if (view_is_serving(c->view)) { /* so every key has a primary now */
        membership_anti_entropy_request(c, REASON_OTHER_LACKS, now);
    }
}

/* A node that drops its records loses writes that earlier nodes count on. */
static void
loss_follow(struct membership *c, const struct start_answer *a)
{
    if (a->worth[START_LAST][WRITE_LEVEL_ALL] == START_IF_CONFIRMED ||
        a->worth[START_EARLIER][WRITE_LEVEL_ALL] == START_IF_CONFIRMED) {
        c->out.tell_ready |= c->self.first_run != c->self.nonce;
        c->self.first_run = c->self.nonce;
        note_once(c, MEMBERSHIP_LOST_WRITES, true);
    }
}

static struct start_answer
answer_get(struct membership *c, usec_t now)
{
    /* The walk for a mere change of the ring waits until this node has entered that. */
    bool walks = c->self.phase == PHASE_JOINING ? c->view->past_lost : view_has_past(c->view);
    struct start_progress progress = {
        .is_marked = !c->anti_entropy->ring_missed && !walks,
        .is_comparing = membership_anti_entropy_may_lack_writes(c),
    };
    struct start_answer a = membership_start_ask(c, progress, now);
    enum write_level revealed = membership_start_take_worth(c, &a);

    if (revealed != WRITE_LEVEL_ONE) {
        membership_anti_entropy_on_revealed(c, revealed, now);
    }
    return a;
}

/* True if this node refuses quorum keys until other nodes have resynced. A starting node cannot
 * tell, because it takes all groups without a majority for orphaned. */
static bool
self_refuses(const struct view *v)
{
    const struct view_quorum *q = &v->quorum;
    /* The voters confirm no epoch while any node has records to offer. */
    bool awaits_offers = q->is_overdue && !q->is_agreed && !q->lacks_lease;

    return q->is_used && view_is_serving(v) && (q->owns_orphans || awaits_offers);
}

static enum start_action
entered_step(struct membership *c, usec_t now)
{
    struct start_answer a = { .action = START_RESYNC };
    bool none_serves = c->self.phase == PHASE_SYNCING && !membership_others_serve(c);

    if (!none_serves) {
        membership_start_needs_no_founder(c, now);
    }
    /* The end of the start has to reach the view too. */
    if (membership_start_is_open(c) || view_restored_has_doubts(&c->view->restored) ||
        none_serves) {
        a = answer_get(c, now);
    }
    bool hides_values = c->saved->was_out && a.worth[START_LAST][WRITE_LEVEL_ALL] == START_HIDDEN;

    if (hides_values && c->start->awaited.count > 0 &&
        membership_gone_since(c, c->start->awaited.id[0], now) != INT64_MAX) {
        note_once(c, MEMBERSHIP_BEHIND, true);
    }
    loss_follow(c, &a);
    empty_follow(c);
    lead_follow(c, now);
    bit_announce(c, CLUSTER_REFUSES, self_refuses(c->view));
    return a.action;
}

enum start_action
membership_enter_step(struct membership *c, usec_t now)
{
    if (c->self.phase != PHASE_JOINING) {
        return entered_step(c, now);
    }
    membership_start_needs_no_founder(c, now);
    struct start_answer a = answer_get(c, now);

    if (a.action == START_TELL) {
        if (a.reason == START_OUTAGE) {
            note_once(c, MEMBERSHIP_OUTAGE, true);
        }
        ring_tell(c, now);
        a = answer_get(c, now); /* its votes may have brought a later ring */
    }
    if (a.action == START_DISCARD) {
        records_discard(c, a.reason, now);
    } else if (a.action == START_MARK && !c->start->has_marked) {
        membership_anti_entropy_on_doubts(c);
    } else if (a.reason == START_NEEDS_RING || a.reason == START_FOLLOWS) {
        ring_ask(c, now);
    }
    if (a.action == START_DISCARD || membership_discards(c)) {
        membership_wake_by(c, now + USEC_PER_MSEC);
        return START_WAIT;
    }
    membership_start_on_action(c, a.action, now);
    return a.action == START_MARK ? START_WAIT : a.action;
}
