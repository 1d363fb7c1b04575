#include "node/replication/quorum.h"
#include "cluster/isolation.h"
#include "cluster/view_quorum.h"
#include "node/peer/peers.h"
#include "store/store_replication.h"

#define HANDOVER_WAIT (2 * USEC_PER_SEC) /* after the ring change; then the key misses */

/* A write can be acknowledged without a replica that has ceased to answer. It was then executed at
 * most peer_timeout and this time before that replica's lease ended. */
#define ACK_DELAY (3 * USEC_PER_SEC)

#define REPLACEMENT_WAIT USEC_PER_SEC /* after the loss or the return of a replica */

static usec_t
lease_until(const struct worker *w)
{
    return atomic_load_explicit(&w->node->lease_until, memory_order_acquire);
}

/* Reads the clock anew: the process may have been paused since the loop iteration began. A step
 * of the time of day ends the lease too, since steady time stands still in a suspended machine. */
static bool
lease_lasts(const struct worker *w, usec_t until)
{
    const struct node *n = w->node;
    usec_t step = n->facts.clock_step ? n->facts.clock_step() : 0;

    return (n->facts.clock ? n->facts.clock() : w->now) < until &&
           step == atomic_load_explicit(&n->lease_step, memory_order_relaxed);
}

/* True if most of the key's replicas are reachable, and all that serve have a link. */
static bool
replicas_suffice(const struct worker *w, const struct command *c)
{
    uint16_t target[VIEW_REPLICAS_MAX];
    unsigned count = view_replicas(w->view, c->key, c->hash, target), reached = 0;
    bool is_unlinked = false;

    for (unsigned i = 0; i < count; i++) {
        const struct view_node *n = &w->view->node[target[i]];
        const struct link *l = peers_at(w->peers, target[i]);

        if (target[i] == w->view->self) {
            reached++;
            continue;
        }
        /* The link to a machine without power stays up for a while. */
        reached += l && l->state == LINK_UP && n->state != MEMBER_DEAD &&
                   n->place != RING_SYNCING_DISPUTED;
        is_unlinked |= n->serving && !l;
    }
    return 2 * reached > view_quorum_replicas(w->view) && !is_unlinked;
}

/* Returns since when a replica has been out of reach; 0: it is not. One that returns counts in the
 * ring before its link is up, so its time begins again. */
static usec_t
replica_missed_since(const struct view_node *n, const struct link *l)
{
    if (n->state == MEMBER_DEAD) {
        return n->since;
    }
    if (l == NULL || l->state == LINK_UP) {
        return 0;
    }
    return n->state < MEMBER_DEAD && n->live_since > l->lost ? n->live_since : l->lost;
}

/* True if the key has just lost or regained a replica, and enough nodes live for a majority. With
 * a witness, the ring may shrink instead. */
static bool
replacement_is_near(const struct worker *w, const struct command *c)
{
    const struct view *v = w->view;
    uint16_t target[VIEW_REPLICAS_MAX];
    unsigned count = view_replicas(v, c->key, c->hash, target), live = 0;
    bool is_recent = false;

    for (unsigned i = 0; i < count; i++) {
        const struct view_node *n = &v->node[target[i]];
        const struct link *l = target[i] != v->self ? peers_at(w->peers, target[i]) : NULL;
        usec_t lost = replica_missed_since(n, l);

        is_recent |= lost != 0 && w->now - lost < REPLACEMENT_WAIT;
    }
    for (unsigned i = 0; is_recent && i < v->count; i++) {
        live += v->node[i].serving && v->node[i].state < MEMBER_DEAD;
    }
    return 2 * live > v->replicas || (is_recent && v->quorum.owners_max != 0);
}

/* Returns the verdict on a command that has waited its time for a lease or a replica. */
static enum quorum_verdict
overdue_verdict(const struct worker *w)
{
    return network_pause_holds(w->peers) ? QUORUM_WAIT : QUORUM_REFUSE;
}

enum quorum_verdict
quorum_check(const struct worker *w, const struct command *c)
{
    const struct view_quorum *q = &w->view->quorum;
    bool has_replicas = replicas_suffice(w, c);
    unsigned group;

    if (isolation_lacks_seeds(w->view)) {
        return QUORUM_REFUSE;
    }
    if (!has_replicas && (!q->has_leases || !replacement_is_near(w, c))) {
        return overdue_verdict(w);
    }
    if (!q->has_leases) {
        return w->view->minority && w->view->replicas > 1 ? QUORUM_REFUSE : QUORUM_SERVE;
    }
    group = view_quorum_group(w->view, c->key, c->hash);
    if (q->ring.generation != 0 && view_quorum_has(q->orphaned, group)) {
        return QUORUM_REFUSE;
    }
    if (!lease_lasts(w, lease_until(w))) {
        return q->lacks_lease || q->is_overdue ? overdue_verdict(w) : QUORUM_WAIT;
    }
    if (!view_quorum_has(q->agreed, group)) {
        return q->is_overdue ? overdue_verdict(w) : QUORUM_WAIT;
    }
    return has_replicas ? QUORUM_SERVE : QUORUM_WAIT;
}

bool
quorum_has_all_writes(const struct worker *w, struct slice key, uint64_t hash)
{
    const struct view *v = w->view;

    if (!v->quorum.has_leases) {
        return !v->minority && !v->orphans && !v->was_away;
    }
    /* A ring change takes single groups out for a moment. A doubt takes out all. */
    return view_quorum_has_any(v->quorum.agreed) &&
           !view_quorum_has(v->quorum.orphaned, view_quorum_group(v, key, hash));
}

/* True if view_quorum.complete_until applies to the key. */
static bool
key_has_stayed(const struct view *v, struct slice key, uint64_t hash)
{
    return view_lacks_at(v, v->self, ring_position(v->ring, key, hash), true) &&
           !view_quorum_has(v->quorum.changed, view_quorum_group(v, key, hash));
}

bool
quorum_had_write(const struct worker *w, struct slice key, uint64_t hash, uint64_t version)
{
    usec_t until = w->view->quorum.complete_until;
    usec_t delay = SETTINGS_LIVE(w->node->settings->cluster.peer_timeout) + ACK_DELAY;

    /* After a restart the time comes from a version, so it includes the lead of a fast clock. */
    return until > delay && until != INT64_MAX &&
           version < store_version_at(w->node->store, until - delay) &&
           version < store_version_of_time(until - delay) && key_has_stayed(w->view, key, hash);
}

bool
quorum_was_complete(const struct worker *w, struct slice key, uint64_t hash, uint64_t version,
                    usec_t slack)
{
    usec_t until = w->view->quorum.complete_until;

    return until != 0 &&
           (until == INT64_MAX || version < store_version_at(w->node->store, until + slack)) &&
           key_has_stayed(w->view, key, hash);
}

bool
quorum_may_have_rival(const struct worker *w)
{
    const struct view *v = w->view;

    return v && v->quorum.is_used && v->quorum.has_leases && !v->quorum.is_agreed &&
           view_is_serving(v) && view_dead_count(v) > 0;
}

bool
quorum_is_pending(const struct worker *w, const struct command *c)
{
    return c->op != OP_FLUSH_ALL && worker_level_of(w, c->key) == WRITE_LEVEL_QUORUM &&
           quorum_check(w, c) == QUORUM_WAIT;
}

struct quorum_write
quorum_write_begin(const struct worker *w)
{
    return (struct quorum_write){
        .at = w->now, .lease_until = lease_until(w), .doubts = w->view->quorum.doubts
    };
}

enum quorum_verdict
quorum_write_check(const struct worker *w, const struct quorum_write *write)
{
    const struct view_quorum *q = &w->view->quorum;

    if (!q->has_leases || (!write->is_skipped && lease_lasts(w, write->lease_until))) {
        return QUORUM_SERVE;
    }
    if (write->doubts != q->doubts || !q->is_used) {
        return QUORUM_REFUSE; /* another primary may have served meanwhile */
    }
    /* After a pause of the network, the dead replica may think that it has had this write. */
    if (write->is_skipped &&
        w->now - write->at > SETTINGS_LIVE(w->node->settings->cluster.peer_timeout) + ACK_DELAY) {
        return QUORUM_REFUSE;
    }
    if (lease_lasts(w, lease_until(w)) && (!write->is_skipped || q->is_agreed)) {
        return QUORUM_SERVE;
    }
    return q->lacks_lease || q->is_overdue ? overdue_verdict(w) : QUORUM_WAIT;
}

bool
quorum_awaits_handover(const struct worker *w, const struct command *c)
{
    const struct view *v = w->view;
    bool is_parting = false;

    if (c->op == OP_SET || !w->peers || w->now - w->peers->ring_since >= HANDOVER_WAIT ||
        worker_level_of(w, c->key) != WRITE_LEVEL_ALL ||
        view_has_serving_owner(v, ring_position(v->ring, c->key, c->hash))) {
        return false;
    }
    for (const struct view_node *n = v->node; n < v->node + v->count; n++) {
        /* When a stopped node is replaced, the fallback passes the keys on. */
        is_parting |= n->state == MEMBER_LEFT ? n->place == RING_REPLACED
                                              : n->state == MEMBER_ALIVE && !n->serving &&
                                                    n->info.phase == PHASE_DRAINING;
    }
    return is_parting && store_presence_of(w->ctx, c->hash) == STORE_NO_RECORD;
}
