#include "membership/decisions/membership_self.h"
#include "cluster/view_quorum.h"
#include "membership/agreement/membership_change.h"
#include "membership/agreement/membership_majority.h"
#include "membership/agreement/membership_quorum.h"
#include "membership/agreement/membership_request.h"
#include "membership/decisions/membership_config.h"
#include "membership/decisions/membership_enter.h"
#include "membership/decisions/membership_group.h"
#include "membership/decisions/membership_leave.h"
#include "membership/decisions/membership_slow.h"
#include "membership/gossip/membership_barrier.h"
#include "membership/knowledge/membership_life.h"
#include "membership/knowledge/membership_others.h"
#include "membership/knowledge/membership_ring.h"
#include "membership/knowledge/membership_saved.h"
#include "membership/knowledge/membership_start.h"
#include "membership/repair/membership_anti_entropy.h"
#include "membership/repair/membership_coverage.h"

#define REST_WAIT USEC_PER_SEC /* a small cache is copied whole in that time */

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

/* Enters the ring as the start has decided. */
static void
join_step(struct membership *c, enum start_action action, usec_t now)
{
    const struct ring_entry *own = membership_self_entry(c);
    /* With one replica, no node has a copy of the keys that it has lost. */
    bool has_no_source = own && own->state != RING_JOINING && own->state != RING_LEAVING &&
                         membership_replicas(c) == 1 && !c->saved->has_records;

    if (action == START_WAIT || !membership_is_due(c, c->life->taken_until, now)) {
        return; /* another live node may have this id */
    }
    if (action != START_RESUME && !ring_entries_find(c->ops, 0)) {
        if (c->settings->cluster.witness) {
            return; /* a node with keys starts the cluster, with its settings */
        }
        membership_request_placement(c, membership_config_first(c), now);
    }
    if (action != START_RESYNC || c->self.weight == 0 || has_no_source) {
        entry_serve(c, now);
    } else {
        entry_resync(c, now);
    }
}

/* -- resync ------------------------------------------------------------------------------------ */

/* True if keys are refused or hidden until this node serves, and it has those above level one. It
 * then compares the others while it serves, so that no lock waits for the whole cache. */
static bool
takeover_is_urgent(struct membership *c, const struct ring_entry *own, usec_t now)
{
    usec_t since = c->anti_entropy->has_priority_at;

    if (c->anti_entropy->copied || c->anti_entropy->part != VIEW_PART_REST ||
        own->state != RING_SYNCING) {
        return false;
    }
    return view_quorum_is_urgent(c->view) &&
           membership_is_due(c, since + REST_WAIT, now);
}

static void
takeover_step(struct membership *c, const struct ring_entry *own, usec_t now)
{
    bool is_urgent = takeover_is_urgent(c, own, now);
    bool has_copied = c->anti_entropy->copied && membership_others_ready(c);

    if (!(has_copied || is_urgent) || membership_barrier_is_open(c) ||
        c->ring->applied_digest != c->digest || c->out.view_stale ||
        (own->state == RING_JOINING &&
         (c->majority->state != MAJORITY_YES ||
          (c->quorum->holds_ring && view_quorum_may_be_refused(c->view))))) {
        return;
    }
    if (!c->anti_entropy->caught_up) {
        /* One more barrier: a node that confirms it has replicated all earlier writes. */
        membership_request_own(c, CHANGE_CATCH_UP, (enum ring_state)own->state, now);
    } else if (is_urgent ||
               !(membership_quorum_delays_takeover(c, now) || membership_group_take_over(c, now))) {
        membership_request_own(c, CHANGE_TAKE_OVER, RING_UP, now);
    }
}

static void
sync_step(struct membership *c, enum start_action action, usec_t now)
{
    const struct ring_entry *own = membership_self_entry(c);

    if (now < c->life->taken_until) {
        return;
    }
    if (!own || own->run != c->self.nonce ||
        (own->state != RING_JOINING && own->state != RING_SYNCING)) {
        entry_resync(c, now); /* other nodes changed its entry meanwhile */
    } else if (!membership_others_serve(c)) {
        if (action == START_FOUND) {
            entry_serve(c, now);
        }
    } else if (membership_slow_stays_out(c, now)) {
        return;
    } else if (membership_slow_needs_resync(c)) {
        entry_resync(c, now);
    } else {
        takeover_step(c, own, now);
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

    return c->start->has_resumed && now > c->life->slept_until && own && own->state == RING_UP &&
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
    enum start_action action = c->life->stops_early ? START_WAIT : membership_enter_step(c, now);

    if (membership_slow_step(c, now)) {
        /* no other change of its entry may replace that request */
    } else if (c->life->stage != STOP_NONE) { /* in any phase: a resync may begin meanwhile */
        membership_leave_step(c, now);
    } else if (c->self.phase == PHASE_JOINING) {
        join_step(c, action, now);
    } else if (c->life->reach != UNREACHABLE_NO) {
        if (c->self.phase == PHASE_UP) {
            entry_resync(c, now); /* it takes over again only after its return */
        }
    } else if (c->self.phase == PHASE_SYNCING) {
        sync_step(c, action, now);
    } else {
        keep_step(c, now);
    }
}

void
membership_self_init(struct membership *c, usec_t now)
{
    membership_life_begin(c, now);
    membership_start_begin(c, now);
    membership_anti_entropy_on_start(c, now);
    membership_coverage_on_records(c, 0, now, now);
}
