#include "cluster/quorum_status.h"
#include "cluster/isolation.h"
#include "cluster/ring_plan.h"
#include "cluster/view_quorum.h"

#include <string.h>

static bool
node_is_reachable(const struct view_node *n)
{
    return n->state < MEMBER_DEAD && n->place != RING_SYNCING_DISPUTED;
}

/* Counts the reachable owners of a position, in the current and the next ring. */
static unsigned
replicas_count(const struct view *v, uint32_t position)
{
    uint16_t owner[VIEW_REPLICAS_MAX];
    unsigned count = ring_owners_at(v->ring, position, owner), reached = 0;

    count += ring_owners_at(view_next_alike(v), position, owner + count);
    for (unsigned i = 0; i < count; i++) {
        unsigned first = 0;

        while (owner[first] != owner[i]) {
            first++;
        }
        reached += first == i && node_is_reachable(&v->node[owner[i]]);
    }
    return reached;
}

/* True if at most half of the replicas of some key are reachable. */
static bool
replicas_are_few(const struct view *v)
{
    unsigned present = 0, absent = 0, replicas = view_quorum_replicas(v);

    for (const struct view_node *n = v->node; n < v->node + v->count; n++) {
        present += n->in_ring && n->info.weight > 0 && node_is_reachable(n);
        absent += n->in_ring && !node_is_reachable(n);
    }
    if (2 * present > replicas && 2 * absent < replicas) {
        return false;
    }
    for (size_t i = 0; i < ring_points(v->ring); i++) {
        if (2 * replicas_count(v, ring_position_at(v->ring, i)) <= replicas) {
            return true;
        }
    }
    return false;
}

struct quorum_status
quorum_status_of(const struct view *v)
{
    const struct view_quorum *q = &v->quorum;
    struct quorum_status s = { .keys = q->is_used ? QUORUM_STATUS_MIXED : QUORUM_STATUS_UNUSED,
                               .ring = q->ring };

    if (!q->is_used || !q->has_leases) {
        return s;
    }
    if (q->ring.generation != 0) {
        s.has_lease = !q->lacks_lease;
        s.orphaned = view_quorum_orphaned_count(v);
    }
    s.is_pending = !s.has_lease || !q->is_agreed || q->is_overdue;
    /* No key waits for the epoch of a node that resyncs, since it is the primary of none. */
    bool keys_wait = s.is_pending && (!s.has_lease || view_is_serving(v));

    if (q->lacks_lease || (keys_wait && q->is_overdue) || s.orphaned > 0 || replicas_are_few(v) ||
        isolation_lacks_seeds(v)) {
        s.keys = QUORUM_STATUS_REFUSED;
    } else {
        s.keys = keys_wait ? QUORUM_STATUS_WAITING : QUORUM_STATUS_SERVED;
    }
    return s;
}

bool
quorum_status_is_voter(const struct view *v, node_id id)
{
    return ring_plan_voter(&v->quorum.ring, id) >= 0;
}

/* -- zones ------------------------------------------------------------------------------------- */

/* Returns NULL if the i-th voter is unknown. */
static const struct view_node *
voter_at(const struct view *v, unsigned i)
{
    return view_find_node(v, v->quorum.ring.voter[i].id);
}

bool
quorum_status_has_voter_per_zone(const struct view *v)
{
    bool has = v->quorum.ring.voter_count == RING_PLAN_FEW_VOTERS;

    for (unsigned i = 0; has && i < RING_PLAN_FEW_VOTERS; i++) {
        const struct view_node *a = voter_at(v, i);
        const struct view_node *b = voter_at(v, (i + 1) % RING_PLAN_FEW_VOTERS);

        has = a && b && strcmp(a->info.zone, b->info.zone) != 0;
    }
    return has;
}

static bool
zone_is_critical(const struct view *v, const char *zone)
{
    bool has_others = false;
    unsigned left = 0;

    for (const struct view_node *n = v->node; n < v->node + v->count; n++) {
        int voter = ring_plan_voter(&v->quorum.ring, n->info.id);

        if (n->in_ring && strcmp(n->info.zone, zone) != 0) {
            has_others = true;
            left |= voter >= 0 && n->state < MEMBER_DEAD ? 1u << voter : 0;
        }
    }
    return has_others && !ring_plan_is_majority(&v->quorum.ring, left);
}

const char *
quorum_status_critical_zone(const struct view *v)
{
    for (unsigned i = 0; i < v->quorum.ring.voter_count; i++) {
        const struct view_node *n = voter_at(v, i);

        if (n && n->state < MEMBER_DEAD && zone_is_critical(v, n->info.zone)) {
            return n->info.zone;
        }
    }
    return NULL;
}
