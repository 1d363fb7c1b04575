#include "membership/knowledge/membership_others.h"
#include "membership/knowledge/membership_life.h"
#include "membership/knowledge/membership_ring.h"

/* A node of the ring that is unknown to gossip. */
struct absent {
    node_id id;
    usec_t since;
    bool seen; /* since the last membership_others_sweep() */
};

/* True if the entry is of a running process of another node. */
static bool
other_runs(const struct membership *c, const struct ring_entry *op)
{
    struct swim_member m;

    return op->node != c->self.id && membership_find_live(c, op->node, &m) &&
           m.info->nonce <= op->run;
}

/* True if such an entry has that state, and at least that weight. */
static bool
others_are(const struct membership *c, enum ring_state state, unsigned weight)
{
    for (const struct ring_entry *op = NULL; ring_entries_next(c->ops, &op);) {
        if (op->kind == RING_ENTRY_MEMBER && op->state == state && op->weight >= weight &&
            other_runs(c, op)) {
            return true;
        }
    }
    return false;
}

bool
membership_others_serve(const struct membership *c)
{
    return others_are(c, RING_UP, 1) || others_are(c, RING_LEAVING, 1);
}

bool
membership_others_drain(const struct membership *c)
{
    return others_are(c, RING_LEAVING, 0);
}

bool
membership_others_join(const struct membership *c)
{
    return !c->view->minority && others_are(c, RING_JOINING, 1);
}

bool
membership_others_compare(const struct membership *c)
{
    for (struct swim_member m = SWIM_OTHERS; swim_member_next(c->swim, &m);) {
        if (m.state < MEMBER_DEAD && m.info->weight > 0 && m.info->ready == 0 &&
            cluster_entry_is_serving(membership_entry(c, m.info->id))) {
            return true;
        }
    }
    return false;
}

bool
membership_others_hide(const struct membership *c)
{
    for (struct swim_member m = SWIM_OTHERS; swim_member_next(c->swim, &m);) {
        const struct ring_entry *op = membership_entry(c, m.info->id);

        if (cluster_member_hides(m.info) && cluster_entry_is_serving(op) && other_runs(c, op)) {
            return true;
        }
    }
    return false;
}

bool
membership_others_lead(const struct membership *c, uint32_t bit)
{
    for (struct swim_member m = SWIM_OTHERS; swim_member_next(c->swim, &m);) {
        if (m.state < MEMBER_DEAD && (m.info->ring_ops & bit) != 0) {
            return true;
        }
    }
    return false;
}

bool
membership_others_may_resume(const struct membership *c)
{
    for (const struct ring_entry *op = NULL; ring_entries_next(c->ops, &op);) {
        if (op->node != c->self.id && membership_entry_is_held(op) && !other_runs(c, op)) {
            return true;
        }
    }
    return false;
}

bool
membership_others_ready(const struct membership *c)
{
    if (c->view->next_ring_id == c->view->ring_id) {
        return true;
    }
    for (struct swim_member m = SWIM_OTHERS; swim_member_next(c->swim, &m);) {
        const struct ring_entry *op = membership_entry(c, m.info->id);

        if (m.state < MEMBER_DEAD && op && op->state != RING_LEAVING && op->weight > 0 &&
            m.info->ready != c->view->next_ring_id &&
            (m.info->phase != PHASE_JOINING || cluster_entry_is_serving(op))) {
            return false;
        }
    }
    for (const struct view_node *n = c->view->node; n < c->view->node + c->view->count; n++) {
        if (n->serving && n->state == MEMBER_DEAD) {
            return false; /* its failover is due, and may leave keys without an owner */
        }
    }
    return true;
}

const struct member_info *
membership_others_with_pools(const struct membership *c)
{
    for (struct swim_member m = SWIM_OTHERS; swim_member_next(c->swim, &m);) {
        if (m.state < MEMBER_DEAD && m.info->weight > 0 && cluster_config_is_known(&m.info->asks) &&
            m.info->asks.of[CLUSTER_SET_POOLS] != 0) {
            return m.info;
        }
    }
    return NULL;
}

bool
membership_self_is_lowest(const struct membership *c)
{
    for (struct swim_member m = SWIM_ALL; swim_member_next(c->swim, &m);) {
        bool waits = cluster_member_is_witness(m.info) && m.info->phase == PHASE_JOINING;

        if (m.state < MEMBER_DEAD && m.info->id < c->self.id && !waits) {
            return false;
        }
    }
    return true;
}

unsigned
membership_others_joining(const struct membership *c)
{
    unsigned count = 0;

    if (!membership_entry_is_joining(membership_self_entry(c))) {
        return 0;
    }
    for (size_t i = 0; i < ring_entries_count(c->ops); i++) {
        count += membership_entry_is_joining(ring_entries_at(c->ops, i));
    }
    return count - 1;
}

size_t
membership_alive(const struct membership *c)
{
    return swim_alive(c->swim);
}

const struct member_info *
membership_find(const struct membership *c, node_id id)
{
    uint16_t i = view_find(c->view, id);
    struct swim_member m;

    if (swim_member_find(c->swim, id, &m)) {
        return m.info;
    }
    return i != VIEW_NO_NODE ? &c->view->node[i].info : NULL;
}

/* -- nodes that stop or are gone --------------------------------------------------------------- */

bool
membership_member_stops(const struct membership *c, const struct swim_member *m)
{
    const struct ring_entry *op = ring_entries_find(c->ops, m->info->id);

    return m->info->phase == PHASE_DRAINING && (!op || op->state != RING_LEAVING);
}

unsigned
membership_others_stopping(const struct membership *c, unsigned *ret_all)
{
    unsigned all = 0, stopping = 0;

    for (struct swim_member m = SWIM_OTHERS; swim_member_next(c->swim, &m);) {
        if (m.state < MEMBER_DEAD && m.info->weight > 0 && m.info->phase != PHASE_JOINING) {
            all++;
            stopping += membership_member_stops(c, &m);
        }
    }
    *ret_all = all;
    return stopping;
}

/* True if the member seems to have stopped with the whole cluster, which needs no failover. */
static bool
member_has_shut_down(const struct membership *c, const struct swim_member *m)
{
    unsigned all;

    return membership_member_stops(c, m) &&
           (c->life->stage == STOP_ANNOUNCED || c->life->stage == STOP_KEEPING ||
            (c->self.weight == 0 && membership_others_stopping(c, &all) == all));
}

/* Returns since when a node has been unknown to gossip. */
static usec_t
absent_since(struct membership *c, node_id id, usec_t now)
{
    struct absent *a = membership_added(c, array_get(&c->others->absent, id, sizeof *a));

    if (a) {
        *a = (struct absent){ .id = id, .since = a->since != 0 ? a->since : now, .seen = true };
    }
    return a ? a->since : now;
}

void
membership_others_sweep(struct membership *c)
{
    struct absent *a = c->others->absent.items;
    size_t kept = 0;

    for (size_t i = 0; i < c->others->absent.count; i++) {
        if (a[i].seen) {
            a[kept] = a[i];
            a[kept++].seen = false;
        }
    }
    c->others->absent.count = kept;
}

usec_t
membership_gone_since(struct membership *c, node_id id, usec_t now)
{
    struct swim_member m;

    if (!swim_member_find(c->swim, id, &m)) {
        return absent_since(c, id, now);
    }
    return m.state == MEMBER_DEAD || m.state == MEMBER_LEFT ? m.since : INT64_MAX;
}

/* True if other nodes vote, and are alive. A joining node sends its request to all of them,
 * while this one may have missed the gossip. */
static bool
voters_know_better(const struct membership *c)
{
    const struct consensus_status *s = consensus_status(c->consensus);

    return membership_is_voted(c) && s->has_majority && ring_plan_voter(&s->ring, c->self.id) < 0;
}

usec_t
membership_dead_since(struct membership *c, const struct ring_entry *op, usec_t now)
{
    struct swim_member m;
    usec_t since;

    if (op->kind != RING_ENTRY_MEMBER || op->node == c->self.id) {
        return INT64_MAX;
    }
    since = membership_gone_since(c, op->node, now);
    if (!swim_member_find(c->swim, op->node, &m)) {
        bool is_new = now - since < membership_scale(c, MEMBERSHIP_NEWS_FRESH);

        return is_new || voters_know_better(c) ? INT64_MAX : since;
    }
    return since == INT64_MAX || member_has_shut_down(c, &m) ? INT64_MAX : since;
}
