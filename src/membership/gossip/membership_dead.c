#include "membership/gossip/membership_dead.h"
#include "membership/gossip/membership_members.h"
#include "membership/gossip/membership_superseded.h"

uint64_t
membership_dead_digest(const struct membership *c)
{
    struct gossip_message former;
    uint64_t sum = 0;

    for (struct swim_member m = SWIM_OTHERS; swim_member_next(c->swim, &m);) {
        if (m.state == MEMBER_DEAD) {
            sum += m.info->id * UINT64_C(0x9e3779b97f4a7c15) + m.incarnation;
        }
        if (membership_superseded_message(c, &m, &former)) {
            sum += (m.info->id * UINT64_C(0xbf58476d1ce4e5b9) | 1) * (former.seq + UINT64_C(1));
        }
    }
    return sum;
}

bool
membership_dead_message(const struct swim_member *m, usec_t now, struct gossip_message *ret)
{
    *ret = (struct gossip_message){
        .kind = GOSSIP_GONE,
        .state = m->state,
        .incarnation = m->incarnation,
        .stamp = now > m->since ? now - m->since : 0,
        .info = m->info,
    };
    return m->state == MEMBER_DEAD || m->state == MEMBER_LEFT;
}

/* Tells swim of a dead node that only the ring may have known.  No effect if swim knows it. */
static void
dead_record(struct membership *c, const struct view_node *n, usec_t now)
{
    struct swim_member m = { .info = &n->info, .state = MEMBER_DEAD, .since = now };
    struct gossip_message gone;

    (void)membership_dead_message(&m, now, &gone);
    membership_swim_step(
        c, &(struct swim_event){ .kind = SWIM_STATE, .message = &gone, .count = 1 }, now);
}

void
membership_dead_keep(struct membership *c, usec_t now)
{
    for (uint16_t i = 0; i < c->view->count; i++) {
        const struct view_node *n = &c->view->node[i];
        const struct ring_entry *op =
            n->state == MEMBER_DEAD && n->in_ring ? ring_entries_find(c->ops, n->info.id) : NULL;

        if (op && op->kind == RING_ENTRY_REMOVED && op->proposer != op->node) {
            dead_record(c, n, now);
        }
    }
}

bool
membership_dead_forget(struct membership *c, node_id id, usec_t now)
{
    uint16_t i = view_find(c->view, id);

    if (i == VIEW_NO_NODE || c->view->node[i].state != MEMBER_DEAD) {
        return false;
    }
    dead_record(c, &c->view->node[i], now);
    membership_swim_step(c, &(struct swim_event){ .kind = SWIM_FORGET, .id = id }, now);
    return true;
}
