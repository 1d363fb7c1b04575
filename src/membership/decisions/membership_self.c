#include "membership/decisions/membership_self.h"
#include "membership/agreement/membership_change.h"
#include "membership/agreement/membership_majority.h"
#include "membership/agreement/membership_quorum.h"
#include "membership/agreement/membership_request.h"
#include "membership/decisions/membership_config.h"
#include "membership/decisions/membership_group.h"
#include "membership/decisions/membership_leave.h"
#include "membership/decisions/membership_memfile.h"
#include "membership/decisions/membership_restore.h"
#include "membership/decisions/membership_slow.h"
#include "membership/gossip/membership_barrier.h"
#include "membership/knowledge/membership_life.h"
#include "membership/knowledge/membership_others.h"
#include "membership/knowledge/membership_ring.h"
#include "membership/knowledge/membership_saved.h"
#include "membership/repair/membership_anti_entropy.h"
#include "membership/repair/membership_coverage.h"
#include "membership/repair/membership_first_run.h"
#include "settings/write_level.h"

/* -- others ------------------------------------------------------------------------------------ */

/* True shortly after a ring change if the ring names other primaries: gossip may lag behind. */
static bool
others_may_serve(struct membership *c, usec_t now)
{
    usec_t until = c->ring->changed_at + membership_scale(c, MEMBERSHIP_NEWS_FRESH);

    for (const struct ring_entry *op = NULL; now < until && ring_entries_next(c->ops, &op);) {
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

    for (struct swim_member m = SWIM_OTHERS; swim_member_next(c->swim, &m);) {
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

/* -- proposals --------------------------------------------------------------------------------- */

/* True if this node may have the only copies of quorum keys. A joining node is not in the current
 * ring, so those keys would get other owners before it has offered them. */
static bool
quorum_keys_may_wait(const struct membership *c, const struct ring_entry *own)
{
    return c->view->quorum.is_used && (own->run == c->self.nonce || c->saved->has_records);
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
    membership_request_own(c, CHANGE_SERVE, RING_UP, now);
}

static void
entry_resync(struct membership *c, usec_t now)
{
    const struct ring_entry *own = membership_self_entry(c);

    if (own && own->state == RING_REPLACED && c->ring->view_digest != c->digest) {
        c->out.view_next = now; /* the choice needs the view of this ring */
        membership_wake_by(c, now + 1);
        return;
    }
    membership_request_own(c, CHANGE_RESYNC, state_for_resync(c), now);
}

/* -- joining ----------------------------------------------------------------------------------- */

/* Enters the ring after the first full state, or after JOIN_WAIT. Resyncs first if other nodes
 * already serve. */
static void
join_step(struct membership *c, usec_t now)
{
    bool alone = !settings_has_join(c->settings);

    if (!alone && !c->life->has_met && !membership_is_due(c, c->life->join_until, now)) {
        return;
    }
    if (!membership_is_due(c, c->life->taken_until, now)) {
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
    if (!alone && now < c->life->join_until && membership_self_entry(c) &&
        !membership_others_serve(c)) {
        /* The entry of its last run came from a node that is not known yet and may be serving. */
        membership_wake_by(c, c->life->join_until);
        return;
    }
    if (!membership_memfile_is_settled(c, now)) {
        return;
    }
    if (c->settings->cluster.witness && !ring_entries_find(c->ops, 0)) {
        return; /* a node with keys starts the cluster, with its settings */
    }
    if (!ring_entries_find(c->ops, 0)) {
        membership_request_placement(c, membership_config_first(c), now);
    }
    if (c->self.weight == 0 ||
        (!membership_others_serve(c) && !membership_self_entry(c) &&
         membership_first_run_may_serve(c)) ||
        (node_is_in_ring(c, c->self.id) && membership_self_entry(c)->state != RING_LEAVING &&
         membership_replicas(c) == 1 && !c->saved->has_records)) {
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

    if (now < c->life->taken_until) {
        return;
    }
    if (!own || own->run != c->self.nonce ||
        (own->state != RING_JOINING && own->state != RING_SYNCING)) {
        entry_resync(c, now); /* other nodes changed its entry meanwhile */
    } else if (!membership_others_serve(c)) {
        if (self_is_first(c) && !others_may_serve(c, now) &&
            !membership_restore_holds_back(c, now) && membership_first_run_may_serve(c)) {
            entry_serve(c, now);
        }
    } else if (membership_slow_stays_out(c, now)) {
        return;
    } else if (membership_slow_needs_resync(c)) {
        entry_resync(c, now);
    } else if (!c->anti_entropy->copied || membership_barrier_is_open(c) ||
               c->ring->applied_digest != c->digest || !membership_others_ready(c) ||
               c->out.view_stale ||
               (own->state == RING_JOINING &&
                (c->majority->state != MAJORITY_YES || c->quorum->holds_ring))) {
        return;
    } else if (!c->anti_entropy->caught_up) {
        /* One more barrier: a node that confirms it has replicated all earlier writes. */
        membership_request_own(c, CHANGE_CATCH_UP, (enum ring_state)own->state, now);
    } else if (!membership_quorum_delays_takeover(c, now) &&
               !membership_restore_holds_back(c, now) && !membership_group_take_over(c, now)) {
        membership_request_own(c, CHANGE_TAKE_OVER, RING_UP, now);
    }
}

/* -- serving ----------------------------------------------------------------------------------- */

/* True if a minority declared this node dead while it was running in the majority. */
static bool
entry_is_disputed(const struct membership *c, const struct ring_entry *own, usec_t now)
{
    return membership_entry_is_disputed(own) && own->run == c->self.nonce &&
           now > c->life->slept_until && now >= c->majority->skips_until;
}

/* True if the voters' ring has replaced a draft, and still has the entry of the run that this node
 * has resumed. Its records are still the latest, unless the draft deposed it in a pause. */
static bool
entry_is_resumed(const struct membership *c, const struct ring_entry *own, usec_t now)
{
    const struct ring_entry *was = ring_entries_find(c->saved->rings.used, c->self.id);

    return c->restore->has_resumed && now > c->life->slept_until && own && own->state == RING_UP &&
           own->run == was->run;
}

/* Keeps this node's entry correct. Resyncs if other nodes have removed or deposed it, since they
 * have served its keys meanwhile. */
static void
keep_step(struct membership *c, usec_t now)
{
    const struct ring_entry *own = membership_self_entry(c);
    bool serving = own && own->state == RING_UP && own->run == c->self.nonce;

    if ((serving && membership_request_fits(c, own)) || now < c->life->taken_until) {
        return;
    }
    if (c->self.weight > 0 && !serving && !entry_is_disputed(c, own, now) &&
        !entry_is_resumed(c, own, now) && (!own || own->run <= c->self.nonce)) {
        entry_resync(c, now);
    } else if (membership_is_due(c, c->change->defend_next, now)) {
        entry_serve(c, now);
    }
}

/* -- entry points ------------------------------------------------------------------------------ */

void
membership_self_step(struct membership *c, usec_t now)
{
    if (membership_life_step(c, now)) {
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
    } else if (c->life->stage != STOP_NONE) { /* in any phase: a resync may begin meanwhile */
        membership_leave_step(c, now);
    } else if (c->self.phase == PHASE_JOINING) {
        join_step(c, now);
    } else if (c->life->reach != UNREACHABLE_NO) {
        if (c->self.phase == PHASE_UP) {
            entry_resync(c, now); /* it takes over again only after its return */
        }
    } else if (c->self.phase == PHASE_SYNCING) {
        sync_step(c, now);
    } else {
        keep_step(c, now);
    }
}

void
membership_self_init(struct membership *c, usec_t now)
{
    membership_life_begin(c, now);
    membership_anti_entropy_on_start(c, now);
    membership_coverage_on_records(c, 0, now, now);
}
