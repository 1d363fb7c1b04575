#include "membership/decisions/membership_heirs.h"
#include "membership/agreement/membership_majority.h"
#include "membership/agreement/membership_quorum.h"
#include "membership/knowledge/membership_life.h"
#include "membership/knowledge/membership_others.h"
#include "membership/knowledge/membership_ring.h"
#include "membership/knowledge/membership_stopped.h"

#include <assert.h>

bool
membership_heirs_still_copy(const struct membership *c)
{
    bool others_serve = membership_others_serve(c);
    unsigned copying = 0, suspected = 0;

    for (struct swim_member m = SWIM_OTHERS; swim_member_next(c->swim, &m);) {
        const struct ring_entry *op = ring_entries_find(c->ops, m.info->id);
        bool returns =
            m.info->phase < PHASE_UP && (!others_serve || (op && op->state == RING_SYNCING));
        bool compares =
            m.info->phase == PHASE_UP && m.info->ready == 0 && member_can(m.info, CAN_OFFERS);

        copying += m.state == MEMBER_ALIVE && m.info->weight > 0 && (returns || compares);
        suspected += m.state >= MEMBER_SUSPECT && cluster_entry_is_serving(op) && op->weight > 0;
    }
    return copying > 0 && (!others_serve || copying + suspected + 1 >= membership_replicas(c));
}

bool
membership_heirs_node_stays(const struct membership *c, const struct view_node *n)
{
    node_id id = n->info.id;
    const struct ring_entry *op = ring_entries_find(c->ops, id);
    struct swim_member m;

    return id != c->self.id && cluster_entry_is_serving(op) && op->state == RING_UP &&
           op->weight > 0 && membership_find_live(c, id, &m) && m.info->phase != PHASE_DRAINING &&
           m.info->nonce <= op->run;
}

static bool
node_is_self(const struct membership *c, const struct view_node *n)
{
    return n->info.id == c->self.id;
}

bool
membership_heirs_lack_keys(const struct membership *c)
{
    return c->view->orphans ||
           membership_ring_strands(c, node_is_self, membership_heirs_node_stays);
}

/* True if the ring could not go on without this node's last copies of quorum keys, or its vote. */
static bool
quorum_needs_handover(const struct membership *c)
{
    bool quorum_goes_on =
        c->view->quorum.is_used && !c->view->orphans && membership_stopped_most_go_on(c);

    return quorum_goes_on && (membership_heirs_lack_keys(c) || !membership_majority_remains(c) ||
                              membership_stopped_yields_to_locks(c));
}

bool
membership_heirs_can_take_place(const struct membership *c)
{
    const struct view *v = c->view;

    assert(c->life->stage != STOP_NONE);
    for (uint16_t i = 0; v->replicas > 1 && !v->minority && i < v->count; i++) {
        if (membership_heirs_node_stays(c, &v->node[i])) {
            return c->self.weight > 0
                       ? quorum_needs_handover(c) || !membership_stopped_stays(c, c->self.id, false)
                       : c->settings->cluster.witness;
        }
    }
    return false;
}

bool
membership_heirs_are_undecided(const struct membership *c)
{
    for (struct swim_member m = SWIM_OTHERS; swim_member_next(c->swim, &m);) {
        const struct ring_entry *op = ring_entries_find(c->ops, m.info->id);

        if (m.state == MEMBER_ALIVE && m.info->phase == PHASE_DRAINING && m.info->weight > 0 &&
            cluster_entry_is_serving(op) && op->state == RING_UP) {
            return true;
        }
    }
    return false;
}

bool
membership_heirs_are_out(const struct membership *c)
{
    const struct view *v = c->view;
    bool heir_is_out = false;

    for (const struct view_node *n = v->node; n < v->node + v->count; n++) {
        heir_is_out |= n->in_ring && n->in_next && n->info.weight > 0 && !n->serving;
    }
    return c->quorum->holds_ring || (v->quorum.is_used && v->replicas == 1 && heir_is_out);
}
