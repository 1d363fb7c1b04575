#include "membership/agreement/membership_quorum.h"
#include "base/hash.h"
#include "cluster/consensus.h"
#include "cluster/quorum_status.h"
#include "cluster/view_quorum.h"
#include "membership/agreement/membership_majority.h"
#include "membership/gossip/membership_barrier.h"
#include "membership/knowledge/membership_life.h"
#include "membership/knowledge/membership_others.h"
#include "membership/knowledge/membership_ring.h"
#include "membership/repair/membership_anti_entropy.h"
#include "membership/repair/membership_complete.h"
#include "node/core/node.h"
#include "store/store_replication.h"
#include <string.h>

/* Commands wait this long, and are refused afterwards. */
#define LEASE_WAIT (400 * USEC_PER_MSEC)
#define EPOCH_WAIT USEC_PER_SEC /* longer than the lease of a node that has vanished */

/* A node that has resynced waits for a settled ring, so that it can serve quorum keys at once. It
 * waits until the primaries have compared, and then for this long: their last offers may in turn
 * wait for its takeover. */
#define SETTLE_WAIT  USEC_PER_SEC
#define SETTLE_EVERY (20 * USEC_PER_MSEC)

#define MEMBERS_EVERY USEC_PER_SEC /* without a lease: checks for unknown voters */
#define UNKNOWN_WAIT  (30 * USEC_PER_SEC)

/* -- members ----------------------------------------------------------------------------------- */

/* A refused connection proves no end: a firewall may have sent the reset. */
static enum plan_state
node_state(const struct view_node *n)
{
    return n->state < MEMBER_DEAD ? PLAN_LIVE : n->state == MEMBER_LEFT ? PLAN_ENDED : PLAN_ABSENT;
}

/* True if the node may vote, and its release knows no witness. An unknown node has no features. */
static bool
node_is_old(const struct view_node *n)
{
    return n->info.weight > 0 && (n->state < MEMBER_DEAD || n->in_ring) && n->info.features != 0 &&
           (n->info.features & CLUSTER_WITNESSES) == 0;
}

/* False while an older release may vote: it would choose a retired node again. */
static bool
voters_may_retire(const struct view *v)
{
    for (const struct view_node *n = v->node; n < v->node + v->count; n++) {
        if (n->state < MEMBER_DEAD && !member_can(&n->info, CAN_RETIRE)) {
            return false;
        }
    }
    return true;
}

/* Returns view_quorum.owners_max. */
static uint16_t
owners_max_of(const struct membership *c, const struct view *v)
{
    bool has_witness = false;
    unsigned count = 0;

    for (const struct view_node *n = v->node; n < v->node + v->count; n++) {
        if (node_is_old(n)) {
            return 0;
        }
        has_witness |= cluster_member_is_witness(&n->info);
    }
    for (const struct ring_entry *op = NULL; has_witness && ring_entries_next(c->ops, &op);) {
        count += op->kind == RING_ENTRY_MEMBER && op->weight > 0 && op->state != RING_JOINING;
    }
    return (uint16_t)count;
}

/* Adds the voters that have left and are in no view any more, keeping the order of ids. Voters that
 * stay unknown count too: they are of another cluster, and an operator could not forget them. */
static size_t
former_voters_add(const struct membership *c, struct plan_member *all, size_t count, usec_t now)
{
    bool gives_up = c->quorum->lapsed_at != 0 && now - c->quorum->lapsed_at > UNKNOWN_WAIT;
    const struct vote_ring *r = &consensus_status(c->consensus)->ring;

    for (unsigned i = 0; i < r->voter_count; i++) {
        node_id id = r->voter[i].id;
        size_t at = count;

        if ((!gives_up && !ring_entries_find(c->ops, id)) ||
            ring_plan_find((struct plan_members){ all, count }, id)) {
            continue;
        }
        for (; at > 0 && all[at - 1].id > id; at--) {
            all[at] = all[at - 1];
        }
        all[at] = (struct plan_member){ .id = id, .state = PLAN_ENDED };
        count++;
    }
    return count;
}

/* Returns false if out of memory. */
static bool
members_tell(struct membership *c, const struct view *v, usec_t now)
{
    struct plan_member *all = malloc((v->count + (size_t)VOTERS_MAX) * sizeof *all);
    size_t count = 0;
    bool ok, may_retire = voters_may_retire(v);

    if (!all) {
        return false;
    }
    for (const struct view_node *n = v->node; n < v->node + v->count; n++) {
        all[count++] = (struct plan_member){
            .id = n->info.id,
            .run = n->info.nonce,
            .voter_run = n->info.voter_run,
            .zone = hash_bytes(n->info.zone, strlen(n->info.zone)),
            .state = node_state(n),
            .is_placed = n->in_ring && n->info.weight > 0 && n->place != RING_REPLACED,
            .is_given_up = n->state == MEMBER_LEFT && (!n->in_ring || n->place == RING_REPLACED),
            .is_retired = may_retire && n->state == MEMBER_LEFT && n->info.voter_run == 0,
            .is_stopping = n->info.phase >= PHASE_DRAINING,
            .serves = n->serving,
            .is_witness = cluster_member_is_witness(&n->info),
            .is_old = node_is_old(n),
        };
    }
    count = former_voters_add(c, all, count, now);
    ok = consensus_set_members(c->consensus, (struct plan_members){ all, count },
                               v->ring_digest) == ERR_OK;
    free(all);
    c->quorum->members_next = now + MEMBERS_EVERY;
    return ok;
}

/* -- version clocks ---------------------------------------------------------------------------- */

/* Follows the clock of an earlier message. The time of the call that received it may be older than
 * the message, which would make every clock seem ahead. */
static void
clock_follow(struct membership *c, usec_t now)
{
    struct membership_quorum *q = c->quorum;

    if (q->version != 0 && now > q->version_at) {
        store_follow(c->node->store, q->version, now);
        q->version = 0;
    }
    if (q->version != 0) {
        membership_wake_by(c, now + 1);
    }
}

void
membership_quorum_on_version(struct membership *c, uint64_t version, usec_t now)
{
    struct membership_quorum *q = c->quorum;

    clock_follow(c, now);
    if (c->view->quorum.is_used && c->node && version > q->version &&
        store_is_ahead(c->node->store, version, now)) {
        q->version = version;
        q->version_at = now;
    }
}

/* -- views ------------------------------------------------------------------------------------- */

void
membership_quorum_on_uncopied(struct membership *c, struct view *v)
{
    /* No quorum write is acknowledged without an owner that serves. So only a new or returned owner
     * may lack one. It then waits for the offers, but only for those of serving nodes. */
    if (!c->quorum->tracks || view_quorum_has_any(v->quorum.moved)) {
        consensus_doubt(c->consensus);
    }
    if (c->quorum->tracks) {
        view_quorum_orphan_gains(v, c->view);
    }
}

static void
since_update(usec_t *since, bool holds, usec_t now)
{
    *since = !holds ? 0 : *since != 0 ? *since : now;
}

/* Brings the state for the workers up to date. */
static void
state_update(struct membership *c, struct view_quorum *state, usec_t now)
{
    const struct consensus_status *s = consensus_status(c->consensus);
    struct membership_quorum *q = c->quorum;
    bool is_needed = state->is_used && state->has_leases && c->self.phase != PHASE_JOINING;
    bool is_pending;

    state->is_agreed = s->is_agreed && s->is_verified;
    if (state->is_agreed || !s->is_verified || s->doubts != state->doubts) {
        memset(state->agreed, state->is_agreed ? 0xff : 0, sizeof state->agreed);
    }
    state->is_waiting &= !state->is_agreed;
    if (s->is_settled) {
        memset(state->moved, 0, sizeof state->moved);
    }
    state->is_settled = s->is_settled;
    state->doubts = s->doubts;
    state->ring = state->has_leases ? s->ring : (struct vote_ring){ .generation = 0 };
    since_update(&q->lapsed_at, is_needed && now >= s->lease_until, now);
    is_pending = !state->is_agreed || q->lapsed_at != 0 || membership_barrier_is_open(c);
    since_update(&q->pending_at, is_needed && is_pending, now);
    state->lacks_lease = q->lapsed_at != 0 && now - q->lapsed_at >= LEASE_WAIT;
    state->is_overdue = q->pending_at != 0 && now - q->pending_at >= EPOCH_WAIT;
    if (is_needed && !state->lacks_lease) {
        membership_wake_by(c, q->lapsed_at != 0 ? q->lapsed_at + LEASE_WAIT : s->lease_until);
    }
    if (q->pending_at != 0 && !state->is_overdue) {
        membership_wake_by(c, q->pending_at + EPOCH_WAIT);
    }
}

/* A dead node of the ring counts: it may hold a lease behind a partition. Invariant: a node's own
 * stop does not end the use. The last nodes of a shutdown would erase their saved votes. */
static bool
quorum_is_used(const struct membership *c, const struct view *v)
{
    if (c->life->has_left) {
        return c->view->quorum.is_used;
    }
    for (const struct view_node *n = v->node; n < v->node + v->count; n++) {
        if ((n->state < MEMBER_DEAD || (n->state == MEMBER_DEAD && n->in_ring)) &&
            (n->info.features & CLUSTER_QUORUM) != 0) {
            return true;
        }
    }
    return false;
}

static bool
self_is_settled(const struct membership *c)
{
    return c->self.phase != PHASE_JOINING && !membership_anti_entropy_may_lack_writes(c);
}

/* True if this node takes over in v, and has copied all its keys from nodes that have every
 * acknowledged write. It then has them too, even if it never saw most of their owners serve. */
static bool
self_inherits(const struct membership *c, const struct view *v)
{
    const struct view *before = c->view;
    bool takes_over = v->quorum.follows && !view_is_serving(before) && view_is_serving(v);
    bool has_copied = c->anti_entropy->copied && c->anti_entropy->caught_up && self_is_settled(c);

    for (const struct view_node *n = before->node; n < before->node + before->count; n++) {
        /* Until gossip shows a restarted node as up, it cannot have said that it refuses keys. */
        bool is_unknown = cluster_member_hides(&n->info) && n->info.phase < PHASE_UP;

        if (n->serving && (is_unknown || (n->info.ring_ops & CLUSTER_EMPTY) != 0)) {
            return false;
        }
    }
    return takes_over && has_copied && !view_quorum_may_be_refused(before);
}

bool
membership_quorum_on_view(struct membership *c, struct view *v, usec_t now)
{
    const struct consensus_status *s = consensus_status(c->consensus);
    struct membership_quorum *q = c->quorum;

    v->quorum = c->view->quorum;
    v->quorum.has_leases = !c->ring->uses_facts;
    v->quorum.owners_max = v->quorum.has_leases ? owners_max_of(c, v) : 0;
    v->quorum.is_used = quorum_is_used(c, v);
    if (!members_tell(c, v, now)) {
        return false;
    }
    if (v->quorum.is_used && !c->view->quorum.is_used && c->self.phase != PHASE_JOINING) {
        membership_majority_poll(c, now); /* a partition may not have been noticed yet */
        membership_wake_by(c, now + 1);
    }
    if (v->ring_digest != c->view->ring_digest) {
        v->quorum.follows = s->follows == c->view->ring_digest && v->ring_digest == s->ring.digest;
    }
    if (v->quorum.is_used && (!q->tracks || c->view->quorum.ring.generation == 0)) {
        memset(v->quorum.orphaned, 0xff, sizeof v->quorum.orphaned); /* its past is unknown */
        q->tracks = true;
    } else if (self_inherits(c, v)) {
        memset(v->quorum.orphaned, 0, sizeof v->quorum.orphaned);
    }
    if (q->tracks && view_quorum_follow(v, c->view)) {
        consensus_doubt(c->consensus); /* a returning owner may have to offer its records */
    }
    q->holds_ring = v->quorum.is_used && v->quorum.has_leases &&
                    view_quorum_awaits(v, c->settings->disk.data_dir[0] != '\0');
    q->pending_at = view_is_serving(c->view) ? q->pending_at : 0;
    state_update(c, &v->quorum, now);
    membership_complete_on_view(c, v);
    return true;
}

void
membership_quorum_on_handover(struct membership *c, struct view *v)
{
    const struct consensus_status *s = consensus_status(c->consensus);

    if (v->quorum.follows && !view_is_serving(c->view->before) && self_is_settled(c)) {
        consensus_vouch(c->consensus);
    }
    if (v->quorum.follows && s->is_verified && s->doubts == v->quorum.doubts) {
        memset(v->quorum.agreed, 0xff, sizeof v->quorum.agreed);
    }
}

bool
membership_quorum_delays_takeover(struct membership *c, usec_t now)
{
    const struct view_quorum *state = &c->view->quorum;
    struct membership_quorum *q = c->quorum;

    if (!state->is_used || !state->has_leases || state->is_settled) {
        return false;
    }
    if (!c->view->orphans && membership_ring_leaves_orphans(c)) {
        return false; /* the failover waits for this node, and no ring settles before that */
    }
    /* With orphans, some keys have no owner that serves. */
    if (!c->view->orphans && membership_others_compare(c)) {
        q->compared_at = now;
    }
    bool delays = now < c->barrier->since + SETTLE_WAIT || now < q->compared_at + SETTLE_WAIT;

    if (delays) {
        membership_wake_by(c, now + SETTLE_EVERY);
    }
    return delays;
}

void
membership_quorum_publish(struct membership *c, struct view *v, bool is_built)
{
    static const enum metric of_keys[] = {
        [QUORUM_STATUS_UNUSED] = M_QUORUM_UNUSED,   [QUORUM_STATUS_MIXED] = M_QUORUM_MIXED,
        [QUORUM_STATUS_SERVED] = M_QUORUM_SERVED,   [QUORUM_STATUS_WAITING] = M_QUORUM_WAITING,
        [QUORUM_STATUS_REFUSED] = M_QUORUM_REFUSED,
    };
    struct quorum_status s = quorum_status_of(v);

    membership_ring_set_view(c, v, is_built);
    metric_set(c->metrics, M_CLUSTER_VIEW, (int64_t)v->number);
    for (size_t i = 0; i < sizeof of_keys / sizeof *of_keys; i++) {
        metric_set(c->metrics, of_keys[i], i == s.keys);
    }
    metric_set(c->metrics, M_CLUSTER_EPOCH, (int64_t)s.ring.epoch);
    metric_set(c->metrics, M_CLUSTER_GENERATION, (int64_t)s.ring.generation);
    metric_set(c->metrics, M_CLUSTER_VOTERS, s.ring.voter_count);
    metric_set(c->metrics, M_CLUSTER_VOTER, quorum_status_is_voter(v, c->self.id));
    metric_set(c->metrics, M_CLUSTER_LEASE, s.has_lease);
    metric_set(c->metrics, M_CLUSTER_ORPHANED, s.orphaned);
    metric_set(c->metrics, M_CLUSTER_MINORITY,
               c->majority->is_noted || quorum_status_lacks_majority(v));
}

static bool
state_is_same(const struct view_quorum *a, const struct view_quorum *b)
{
    return a->is_agreed == b->is_agreed && a->lacks_lease == b->lacks_lease &&
           a->is_overdue == b->is_overdue && a->doubts == b->doubts &&
           a->is_settled == b->is_settled && ring_plan_order(&a->ring, &b->ring) == 0 &&
           a->complete_until == b->complete_until &&
           memcmp(a->changed, b->changed, sizeof a->changed) == 0;
}

/* Replaces the view by a copy with this state. Returns false if out of memory. */
static bool
view_replace(struct membership *c, const struct view_quorum *state)
{
    struct view *v = view_copy(c->view, c->view->number + 1);

    if (!v) {
        metric_add(c->metrics, M_MALLOC_FAILS, 1);
        return false;
    }
    v->before = c->view->before ? view_copy(c->view->before, c->view->before->number) : NULL;
    v->quorum = *state;
    membership_quorum_publish(c, v, false);
    return true;
}

/* -- steps ------------------------------------------------------------------------------------- */

/* Reports what has changed since the last step. */
static void
changes_note(struct membership *c)
{
    struct membership_quorum *q = c->quorum;
    const struct view_quorum *state = &c->view->quorum;
    /* The first lease takes longer: the voters have yet to hear of the quorum keys. */
    bool is_early = consensus_status(c->consensus)->lease_until == 0 && !q->noted_lack &&
                    !state->is_overdue;
    bool lacks_lease = state->lacks_lease && state->has_leases && !is_early;

    if (ring_plan_order(&state->ring, &q->noted_ring) != 0 && state->ring.generation != 0 &&
        MEMBERSHIP_NOTE(c, MEMBERSHIP_EPOCH)) {
        q->noted_ring = state->ring;
    }
    if (lacks_lease != q->noted_lack && c->life->stage == STOP_NONE &&
        MEMBERSHIP_NOTE(c, MEMBERSHIP_NO_LEASE, .on = lacks_lease)) {
        q->noted_lack = lacks_lease;
    }
    if (q->holds_ring != q->noted_hold &&
        MEMBERSHIP_NOTE(c, MEMBERSHIP_ORPHANED, .on = q->holds_ring)) {
        q->noted_hold = q->holds_ring;
    }
}

/* A lease of a new epoch must not reach a worker that has not learned of a doubt. */
static void
lease_publish(struct membership *c)
{
    struct membership_quorum *q = c->quorum;
    const struct consensus_status *s = consensus_status(c->consensus);

    if (q->doubts != s->doubts && c->view->quorum.doubts == s->doubts) {
        q->doubts = s->doubts;
        q->doubt_view = c->view->number;
    }
    if (c->node && q->doubts == s->doubts && s->lease_until != q->lease_until &&
        (c->work.seen >= q->doubt_view || s->lease_until < q->lease_until)) {
        q->lease_until = s->lease_until;
        atomic_store(&c->node->lease_until, s->lease_until);
        atomic_store(&c->node->lease_step, q->step);
    }
}

void
membership_quorum_report(struct membership *c, struct consensus_report *report, usec_t now)
{
    struct membership_quorum *q = c->quorum;
    const struct view *v = c->view;

    if (q->step != membership_clock_wall(c, 0)) { /* the machine may have been suspended */
        q->step = membership_clock_wall(c, 0);
        consensus_drop_lease(c->consensus);
    }
    if (v->quorum.lacks_lease && now >= q->members_next) {
        (void)members_tell(c, v, now); /* if out of memory, a later step retries */
    }
    report->uses_leases = v->quorum.is_used;
    report->withholds = !membership_majority_allows_leases(c, now);
    report->applied =
        c->work.seen >= v->ring_number && !c->life->has_left ? c->ring->view_digest : 0;
    report->is_settled =
        c->self.phase != PHASE_JOINING && !membership_anti_entropy_may_lack_quorum_writes(c);
    report->is_waiting = v->quorum.is_waiting;
}

/* True if no write of this node's keys can be acknowledged without it, and it has all so far. */
static bool
self_is_complete(const struct membership *c, const struct view_quorum *state)
{
    return state->is_used && state->has_leases && state->is_agreed && c->quorum->lapsed_at == 0 &&
           view_is_serving(c->view) && membership_is_settled(c) && self_is_settled(c) &&
           view_quorum_orphaned_count(c->view) == 0;
}

void
membership_quorum_step(struct membership *c, usec_t now)
{
    const struct view *v = c->view;
    struct view_quorum state;

    clock_follow(c, now);
    state = v->quorum;
    state_update(c, &state, now);
    membership_complete_step(c, &state, self_is_complete(c, &state), now);
    if (state_is_same(&state, &v->quorum) || view_replace(c, &state)) {
        changes_note(c);
        lease_publish(c);
    }
}

bool
membership_quorum_keeps_dead(const struct membership *c)
{
    return c->view->quorum.is_used && c->view->quorum.has_leases &&
           !consensus_status(c->consensus)->has_majority;
}
