/*
 * split_watch.c - records the splits that the nodes' views show, and keys without a serving owner.
 */
#include "cluster/isolation.h"
#include "cluster/view_quorum.h"
#include "exemptions.h"
#include "run_impl.h"

/* True if keys without a serving owner may lose writes at level quorum: their owners are soon given
 * up, or one of them has lost its records and not resynced them yet. */
static bool
orphans_lose_writes(const struct run *r)
{
    bool loses = r->plan.forgets || r->plan.auto_forget > 0;

    for (unsigned i = 0; i < r->host_count; i++) {
        const struct host *h = &r->host[i];

        loses |= h->runs > 0 && (h->running ? h->runs > 1 && !r->place[i].served : !h->has_disk);
    }
    return loses;
}

/* True if v has the process of view `of` as a live member. A frozen node has an earlier one. */
static bool
run_is_known(const struct view *v, const struct view *of)
{
    const struct member_info *self = &of->node[of->self].info;
    uint16_t at = view_find(v, self->id);

    return at != VIEW_NO_NODE && v->node[at].state < MEMBER_DEAD &&
           v->node[at].info.nonce == self->nonce;
}

static bool
rings_share_a_node(const struct view *a, const struct view *b)
{
    for (unsigned i = 0; i < a->count; i++) {
        uint16_t at = view_find(b, a->node[i].info.id);

        if (a->node[i].in_ring && at != VIEW_NO_NODE && b->node[at].in_ring) {
            return true;
        }
    }
    return false;
}

/* Returns for how long the host stays stalled. Its last stall outlasts the fault. */
static usec_t
stall_left(const struct run *r, unsigned host)
{
    usec_t rest = r->stall_ends_at[host] - r->world.now, wait = host_quota_wait(&r->host[host]);

    return rest > wait ? rest : wait;
}

static bool
view_lacks_voters(const struct view *v)
{
    const struct vote_ring *ring = &v->quorum.ring;
    unsigned alive = 0;

    for (unsigned i = 0; i < ring->voter_count; i++) {
        const struct view_node *n = view_find_node(v, ring->voter[i].id);

        alive += n != NULL && n->state < MEMBER_DEAD;
    }
    return v->quorum.has_leases && 2 * alive <= ring->voter_count;
}

/* True if a stall of the host has left the nodes of this view without a majority of the ring or of
 * the voters. That splits the cluster like any other pause. */
static bool
stall_splits(const struct run *r, const struct view *v, unsigned host)
{
    unsigned all = 0, alive = 0;

    for (const struct view_node *n = v->node; n < v->node + v->count; n++) {
        all += n->in_ring;
        alive += n->in_ring && n->state < MEMBER_DEAD;
    }
    return stall_left(r, host) > 0 && ((v->minority && 2 * alive <= all) || view_lacks_voters(v));
}

/* Records serving nodes that do not know each other: a node that starts while all others are down
 * forms its own cluster. So does one that gets no answer, although the others have heard it. A
 * cluster also counts as unsettled while all owners of a key are down. */
void
run_look_for_splits(struct run *r)
{
    for (unsigned i = 0; r->talking && i < r->host_count; i++) {
        const struct view *v = run_view(r, i);

        if (v && v->orphans) {
            key_probe_orphans(r, i, v, exempts(EXEMPT_ORPHANS, orphans_lose_writes(r)));
        }
        if (v && view_is_serving(v) && v->orphans && v->replicas > 1) {
            partition_log_unsettle(&r->history.sides, r->world.now);
        }
        for (unsigned j = 0; v && view_is_serving(v) && j < r->host_count; j++) {
            const struct view *other = run_view(r, j);
            bool is_unknown, is_alone;

            if (!other || !view_is_serving(other) || run_sees_host(v, j)) {
                continue;
            }
            if (exempts(EXEMPT_STALL_SPLITS, stall_splits(r, v, j))) {
                times_add(&r->history.cut, r->world.now, r->world.now + stall_left(r, j));
            }
            is_unknown = view_find(v, host_id(j)) == VIEW_NO_NODE;
            is_alone = is_unknown && !rings_share_a_node(v, other);
            if (is_alone || !run_sees_host(other, i) || stall_splits(r, v, j)) {
                partition_log_part(&r->history.sides, r->world.now, i, j);
            }
            if (is_unknown && !run_is_known(other, v) && !isolation_lacks_seeds(v) &&
                !isolation_lacks_seeds(other) &&
                exempts(EXEMPT_TWO_CLUSTERS, r->world.now < r->history.exact_until)) {
                r->history.exact_until = r->world.now;
            }
        }
    }
}
