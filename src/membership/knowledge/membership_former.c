#include "membership/knowledge/membership_former.h"
#include "membership/knowledge/membership_ring.h"
#include "membership/knowledge/membership_saved.h"

const struct member_info *
membership_former_find_running(const struct membership *c)
{
    bool is_known = ring_entries_find(c->ops, c->self.id) != NULL;

    for (struct swim_member m = SWIM_OTHERS; swim_member_next(c->swim, &m);) {
        const struct ring_entry *was = ring_entries_find(c->saved->rings.used, m.info->id);

        if (m.state < MEMBER_DEAD && m.info->phase != PHASE_JOINING && m.info->weight > 0 &&
            (!was || was->run == m.info->nonce ||
             (!membership_entry_is_held(was) && m.info->phase != PHASE_SYNCING) ||
             (!is_known && (membership_is_voted(c) || m.info->ring_digest == c->digest)))) {
            return m.info;
        }
    }
    return NULL;
}

static bool
entry_is_placed(const struct membership *c, const struct ring_entry *op)
{
    return op->kind == RING_ENTRY_MEMBER && op->weight > 0 && op->node != c->self.id &&
           op->node != c->saved->id && op->state != RING_JOINING && op->state != RING_REPLACED;
}

bool
membership_former_has_behind(const struct membership *c)
{
    for (const struct ring_entry *op = NULL; ring_entries_next(c->saved->rings.used, &op);) {
        if (entry_is_placed(c, op) && !membership_entry_is_held(op)) {
            return true;
        }
    }
    return false;
}

/* A dead node may return with its files, even after the ring has given its keys to others. */
static enum start_presence
absence_of(const struct membership *c, node_id id, bool is_replaced)
{
    const struct view_node *shown = view_find_node(c->view, id);
    struct swim_member m;
    bool is_known = swim_member_find(c->swim, id, &m);
    bool is_dead = is_known ? m.state == MEMBER_DEAD : shown && shown->state == MEMBER_DEAD;

    if (is_known && m.info->first_run == 0 && m.info->addr.port != 0) {
        return START_GONE; /* its release will not tell whether it has kept its files */
    }
    return !is_replaced || (is_dead && !(shown && shown->is_superseded)) ? START_ABSENT
                                                                         : START_GONE;
}

/* run: of the node, when it had the writes in question. */
static struct start_member
member_summarize(const struct membership *c, node_id id, uint64_t run)
{
    const struct ring_entry *op = membership_entry(c, id);
    struct swim_member m = { .info = NULL };
    bool is_known = swim_member_find(c->swim, id, &m);
    struct start_member ret = {
        .is_live = is_known && m.state < MEMBER_DEAD,
        .is_replaced = ring_entries_count(c->ops) > 0 && (!op || op->state == RING_REPLACED),
        .has_run_on = is_known && m.info->nonce == run,
    };

    if (is_known && m.info->first_run > run) {
        ret.presence = START_GONE;
    } else if (!ret.is_live) {
        ret.presence = absence_of(c, id, ret.is_replaced);
    } else if (cluster_entry_is_serving(op) && m.info->nonce <= op->run) {
        ret.presence = START_SERVING;
        ret.hides = cluster_member_hides(m.info);
        ret.is_behind = (m.info->ring_ops & CLUSTER_BEHIND) != 0;
        ret.compares = m.info->ready == 0;
    } else {
        ret.presence = m.info->phase == PHASE_JOINING ? START_STARTING : START_SYNCING;
        ret.hides = cluster_member_hides(m.info) || !member_can(m.info, CAN_HIDE);
    }
    return ret;
}

/* Describes whether the former primaries can resume together. */
static void
primaries_describe(const struct membership *c, struct start_question *q)
{
    const struct ring_entries *saved = c->saved->rings.used;
    bool has_entry = ring_entries_find(c->ops, c->self.id) != NULL;

    q->all_are_back = q->with_same_ring = q->all_are_running = true;
    for (const struct ring_entry *op = NULL; ring_entries_next(saved, &op);) {
        struct swim_member m;

        bool is_held = membership_entry_is_held(op) && op->node != c->self.id;

        if (!is_held && !entry_is_placed(c, op)) {
            continue;
        }
        bool runs = membership_find_live(c, op->node, &m);
        bool waits = runs && m.info->phase == PHASE_JOINING;

        /* A node that stopped earlier may have started earlier too, and have served alone. */
        q->all_are_running &= runs;
        q->all_are_back &= runs;
        if (is_held && runs) {
            q->all_are_back &= m.info->nonce != op->run && (waits || has_entry);
            q->with_same_ring &= !waits || m.info->ring_digest == ring_entries_digest(saved);
        }
    }
    q->others_went_on = membership_former_find_running(c) != NULL;
}

/* What membership_former_describe() returns, and what those nodes do. */
struct choice {
    struct view_awaited nodes;
    enum start_presence presence;
};

static void
member_add(struct start_question *q, const struct start_member *m, node_id id, struct choice *best)
{
    struct view_awaited *nodes = &best->nodes;
    bool is_awaited = id != 0 && m->presence != START_GONE && !(m->has_run_on && m->is_live) &&
                      (m->presence != START_SERVING || m->hides);

    start_plan_add(q, m);
    if (is_awaited && (nodes->count == 0 || m->presence < best->presence)) {
        *best = (struct choice){ .nodes = { .id = { id }, .count = 1 }, .presence = m->presence };
    } else if (is_awaited && m->presence == START_ABSENT && nodes->count++ < VIEW_AWAITED_NAMED) {
        nodes->id[nodes->count - 1] = id;
    }
}

/* True if that node of the saved ring may have later writes than this node's last run. */
static bool
entry_is_awaited(const struct membership *c, const struct ring_entry *op, bool was_behind)
{
    return op && entry_is_placed(c, op) && (membership_entry_is_held(op) || !was_behind);
}

struct view_awaited
membership_former_describe(const struct membership *c, struct start_question *q)
{
    const struct saved_run_node *earlier = c->saved->run.awaited.items;
    struct choice best = { .presence = START_GONE };

    primaries_describe(c, q);
    for (const struct ring_entry *op = NULL; ring_entries_next(c->saved->rings.used, &op);) {
        if (entry_is_placed(c, op)) {
            struct start_member m = member_summarize(c, op->node, op->run);

            m.was_placed = true;
            m.has_served[START_LAST] = membership_entry_is_held(op);
            member_add(q, &m, entry_is_awaited(c, op, q->was_behind) ? op->node : 0, &best);
        }
    }
    for (size_t i = 0; i < c->saved->run.awaited.count; i++) {
        struct start_member m = member_summarize(c, earlier[i].id, earlier[i].run);
        const struct ring_entry *op = ring_entries_find(c->saved->rings.used, earlier[i].id);
        bool is_named = m.presence == START_ABSENT && entry_is_awaited(c, op, q->was_behind);

        m.has_served[START_EARLIER] = true;
        member_add(q, &m, is_named ? 0 : earlier[i].id, &best);
    }
    for (const struct view_node *n = c->view->node; n < c->view->node + c->view->count; n++) {
        q->tally.lacks_live |= n->state >= MEMBER_DEAD && !n->is_superseded;
    }
    return best.nodes;
}
