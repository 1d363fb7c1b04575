#include "membership/decisions/membership_slow.h"
#include "cluster/slow_judge.h"
#include "cluster/view_quorum.h"
#include "membership/agreement/membership_change.h"
#include "membership/agreement/membership_majority.h"
#include "membership/agreement/membership_request.h"
#include "membership/decisions/membership_takeover.h"
#include "membership/gossip/membership_members.h"
#include "membership/knowledge/membership_life.h"
#include "membership/knowledge/membership_others.h"
#include "membership/knowledge/membership_ring.h"
#include "membership/repair/membership_anti_entropy.h"
#include "node/core/node.h"

#define SERIES_GAP (SLOW_JUDGE_TIME / 2) /* between two stalls of a series, at most */

/* -- the log ----------------------------------------------------------------------------------- */

static void
slow_note(struct membership *c, enum membership_slow_change change, node_id id, usec_t time)
{
    const struct member_info *m = membership_find(c, id);

    if (m) {
        MEMBERSHIP_NOTE(c, MEMBERSHIP_SLOW, .change = (int)change, .info = *m, .ahead = time);
    }
}

/* Reports the peers that have become slow or have recovered. A death has its own event. */
static void
peers_note(struct membership *c, const struct slow_nodes *s)
{
    for (unsigned i = 0; i < SLOW_NODES_MAX; i++) {
        node_id was = c->slow->noted[i], is = atomic_load(&s->peer[i].id);
        struct swim_member m;

        if (was != is && was != 0 && membership_find_live(c, was, &m)) {
            slow_note(c, SLOW_PEER_RECOVERED, was, 0);
        }
        if (was != is && is != 0) {
            slow_note(c, SLOW_PEER, is, atomic_load(&s->peer[i].round_trip));
        }
        c->slow->noted[i] = is;
    }
}

/* -- the other nodes --------------------------------------------------------------------------- */

/* Counts the other nodes that are demoted without an entry. */
static unsigned
outsiders_count(const struct membership *c)
{
    const struct view *v = c->view;
    unsigned count = 0;

    for (uint16_t i = 0; i < v->count; i++) {
        const struct view_node *n = &v->node[i];

        count += i != v->self && n->is_demoted && !n->in_ring && !n->in_next;
    }
    return count;
}

/* Describes the ring. *ret_is_calm: no other node joins, compares, or is away unless demoted. */
static struct slow_judge_ring
ring_survey(const struct membership *c, bool *ret_is_calm)
{
    struct slow_judge_ring r = { .replicas = membership_replicas(c),
                                 .uses_quorum = c->view->quorum.is_used };

    *ret_is_calm = true;
    r.away = outsiders_count(c);
    r.nodes = r.away + (membership_self_entry(c) == NULL);
    for (const struct ring_entry *op = NULL; ring_entries_next(c->ops, &op);) {
        struct swim_member m;
        bool runs, serves;

        if (op->kind != RING_ENTRY_MEMBER || op->weight == 0) {
            continue;
        }
        r.nodes += op->state != RING_JOINING;
        if (op->node == c->self.id) {
            continue;
        }
        runs = membership_find_live(c, op->node, &m) && m.info->nonce <= op->run &&
               m.info->phase < PHASE_DRAINING;
        serves = runs && op->state == RING_UP;
        r.away += !serves && op->state != RING_JOINING;
        *ret_is_calm &= serves ? (m.info->ready != 0 || c->view->is_reshaping)
                               : runs && cluster_entry_is_demoted(op);
    }
    return r;
}

/* Without voters, two nodes could step down at the same moment. */
static bool
ring_is_agreed(const struct membership *c)
{
    return membership_is_voted(c) && c->ring->draft == 0 && c->majority->state != MAJORITY_NO;
}

static bool
ring_can_spare(const struct membership *c)
{
    bool is_calm;

    return ring_is_agreed(c) && slow_judge_can_spare(ring_survey(c, &is_calm));
}

/* True if each key keeps a serving owner without this node. A replaced node that joins again gives
 * its place to nodes that may still be copying its keys. Until they have them, it counts as away.
 */
static bool
keys_have_other_owners(const struct membership *c)
{
    unsigned away =
        c->self.phase == PHASE_UP && membership_others_join(c) && membership_others_compare(c);

    for (const struct ring_entry *op = NULL; ring_entries_next(c->ops, &op);) {
        struct swim_member m;

        if (op->kind == RING_ENTRY_MEMBER && op->weight > 0 && op->state != RING_JOINING &&
            op->node != c->self.id) {
            away += !cluster_entry_is_serving(op) || !membership_find_live(c, op->node, &m);
        }
    }
    return ring_is_agreed(c) && away + 1 < membership_replicas(c) && membership_others_serve(c);
}

/* -- demotion ---------------------------------------------------------------------------------- */

/* Returns NULL unless the ring has an entry of this process. */
static const struct ring_entry *
entry_of_run(const struct membership *c)
{
    const struct ring_entry *own = membership_self_entry(c);

    return own && own->run == c->self.nonce ? own : NULL;
}

/* A node that is slow enough to be declared dead now and then steps down during its resync. */
static bool
demotion_is_due(const struct membership *c, usec_t now)
{
    const struct ring_entry *own =
        c->work.slow == SLOW_JUDGE_SLOW || c->work.device != CLUSTER_DEVICE_OK ? entry_of_run(c)
                                                                               : NULL;
    bool is_calm;

    if (!own || own->weight == 0 || c->slow->is_demoted || c->life->stage != STOP_NONE ||
        c->life->is_taken || own->state != (c->self.phase == PHASE_UP ? RING_UP : RING_SYNCING) ||
        !membership_majority_decides(c, now)) {
        return false;
    }
    /* A resync that is under way already replaces the damaged values. */
    if (c->work.device > CLUSTER_DEVICE_SLOW) {
        return (c->self.phase == PHASE_UP || c->work.device == CLUSTER_DEVICE_FAILS) &&
               keys_have_other_owners(c);
    }
    /* It would need a resync for the copies that it still fetches, and could not take over if
     * another node died meanwhile. */
    if (c->self.phase == PHASE_UP && c->anti_entropy->fills) {
        return false;
    }
    return (c->slow->returned_at == 0 || now - c->slow->returned_at >= SLOW_JUDGE_TIME) &&
           ring_is_agreed(c) && slow_judge_can_spare(ring_survey(c, &is_calm)) && is_calm;
}

/* True if its device has failed for as long as a dead node keeps its place, and other nodes can
 * take its copies. */
static bool
replacement_is_due(struct membership *c, usec_t now)
{
    usec_t after = SETTINGS_LIVE(c->settings->cluster.rereplicate_after);
    bool is_calm;

    return c->work.device == CLUSTER_DEVICE_FAILS && cluster_entry_is_demoted(entry_of_run(c)) &&
           c->life->stage == STOP_NONE && !c->life->is_taken && after != 0 &&
           membership_is_due(c, c->slow->worked_at + after, now) && keys_have_other_owners(c) &&
           ring_survey(c, &is_calm).nodes > membership_replicas(c) &&
           view_quorum_orphaned_count(c->view) == 0;
}

/* True if this node has been replaced for its stalls or its device, and is not to join yet. */
static bool
join_is_put_off(struct membership *c, usec_t now)
{
    const struct ring_entry *own = membership_self_entry(c);
    struct membership_slow *s = c->slow;
    bool is_calm;

    /* A stall that only restarts its join does not begin a series, but continues one. */
    if (own && own->state == RING_JOINING && s->replaced_at != 0 &&
        c->life->paused - s->replaced_at <= SERIES_GAP) {
        s->replaced_at = c->life->paused;
    }
    if ((own && own->state != RING_REPLACED) || c->self.weight == 0 ||
        c->self.phase == PHASE_JOINING || c->life->stage != STOP_NONE || c->life->is_taken ||
        !(c->view->quorum.is_used || s->is_for_device) || view_quorum_orphaned_count(c->view) > 0 ||
        !membership_others_serve(c)) {
        return false;
    }
    if (s->is_for_device && c->work.device == CLUSTER_DEVICE_FAILS) {
        return true;
    }
    if (s->is_demoted) {
        /* It has no vote meanwhile, and two voters cannot do without either. */
        s->pause = ring_survey(c, &is_calm).nodes > 3 ? s->pause : slow_judge_pause(0, 0);
        return membership_slow_stays_out(c, now);
    }
    if (c->life->paused == 0 || now - c->life->paused > SERIES_GAP) {
        return false;
    }
    s->replaced_since =
        c->life->paused - s->replaced_at > SERIES_GAP ? c->life->paused : s->replaced_since;
    s->replaced_at = c->life->paused;
    return now - s->replaced_since >= SLOW_JUDGE_TIME && c->work.slow != SLOW_JUDGE_BUSY &&
           ring_can_spare(c);
}

static void
demotion_follow(struct membership *c, bool is_demoted, usec_t now)
{
    struct membership_slow *s = c->slow;

    if (is_demoted && !s->is_demoted) {
        /* A node that was called back has had no chance to prove itself. */
        s->pause = s->is_needed ? s->pause : slow_judge_pause(s->pause, now - s->returned_at);
        s->is_needed = false;
        s->slow_at = now;
        metric_add(c->metrics, M_CLUSTER_DEMOTIONS, 1);
        slow_note(c, SLOW_DEMOTED, c->self.id, s->pause);
    } else if (!is_demoted && s->is_demoted) {
        s->returned_at = now;
        if (s->is_needed) {
            slow_note(c, SLOW_NEEDED, c->self.id, 0);
        }
    }
    s->is_demoted = is_demoted;
    s->is_for_device = is_demoted && (s->is_for_device || c->work.device != CLUSTER_DEVICE_OK);
    if (is_demoted) {
        membership_anti_entropy_on_demoted(c);
    }
}

/* Tells full nodes to fetch the keys that they take over, or that this is over. */
static void
handover_announce(struct membership *c, bool hands_over, usec_t now)
{
    if (hands_over == ((c->self.features & CLUSTER_SLOW) != 0)) {
        return;
    }
    if (hands_over) {
        membership_takeover_begin(c, now);
    }
    if (hands_over && !c->slow->is_demoted && c->work.device != CLUSTER_DEVICE_OK) {
        slow_note(c, SLOW_DEVICE, c->self.id, (usec_t)c->work.device);
    } else if (hands_over && !c->slow->is_demoted) {
        slow_note(c, SLOW_SELF, c->self.id, c->node ? atomic_load(&c->node->slow.round_trip) : 0);
    }
    c->self.features ^= CLUSTER_SLOW;
    c->out.view_stale = true;
    membership_announce(c, now);
}

bool
membership_slow_step(struct membership *c, usec_t now)
{
    bool is_out, is_due;

    if (c->node) {
        peers_note(c, &c->node->slow);
    }
    if (c->work.slow != SLOW_JUDGE_NORMAL || membership_is_late(c, now) ||
        c->work.device == CLUSTER_DEVICE_SLOW || c->work.device == CLUSTER_DEVICE_FAILS) {
        c->slow->slow_at = now;
    }
    c->slow->slow_at = c->life->paused > c->slow->slow_at ? c->life->paused : c->slow->slow_at;
    c->slow->worked_at = c->work.device != CLUSTER_DEVICE_FAILS ? now : c->slow->worked_at;
    is_out = join_is_put_off(c, now);
    if (is_out && !c->slow->is_demoted) {
        slow_note(c, SLOW_STAYS_OUT, c->self.id, 0);
    }
    if (is_out) {
        membership_change_step_down(c, now);
    }
    demotion_follow(c, is_out || cluster_entry_is_demoted(entry_of_run(c)), now);
    is_due = demotion_is_due(c, now);
    handover_announce(c, is_due || is_out, now);
    if (replacement_is_due(c, now)) {
        membership_request_own(c, CHANGE_DEMOTE, RING_REPLACED, now);
        return true;
    }
    if (!is_due || (c->self.phase == PHASE_UP && c->work.device == CLUSTER_DEVICE_OK &&
                    membership_takeover_is_due(c, now))) {
        return is_out;
    }
    membership_request_own(c, CHANGE_DEMOTE, RING_SYNCING, now);
    return true;
}

bool
membership_slow_stays_out(struct membership *c, usec_t now)
{
    if (!c->slow->is_demoted) {
        return false;
    }
    c->slow->is_needed = false;
    if (membership_is_due(c, c->slow->slow_at + c->slow->pause, now)) {
        return false;
    }
    c->slow->is_needed = view_quorum_is_refused(c->view) ||
                         !(c->slow->is_for_device ? keys_have_other_owners(c) : ring_can_spare(c));
    return !c->slow->is_needed;
}

bool
membership_slow_needs_resync(const struct membership *c)
{
    return c->slow->is_for_device ||
           (c->slow->is_demoted && c->view->quorum.is_used && membership_replicas(c) > 2);
}
