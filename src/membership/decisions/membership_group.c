#include "membership/decisions/membership_group.h"
#include "membership/agreement/membership_change.h"
#include "membership/agreement/membership_votes.h"
#include "membership/gossip/membership_members.h"
#include "membership/knowledge/membership_others.h"
#include "membership/knowledge/membership_ring.h"

/* For each ten members. Then a node takes over alone: another one may reach no majority. */
#define WAIT_MAX (3 * USEC_PER_SEC)

/* True if the voters decide, and every running node can apply the change. */
static bool
group_is_possible(const struct membership *c)
{
    for (struct swim_member m = SWIM_ALL; swim_member_next(c->swim, &m);) {
        if (m.state < MEMBER_DEAD && !member_can(m.info, CAN_GROUP_JOINS)) {
            return false;
        }
    }
    return membership_is_voted(c) && c->ring->draft == 0;
}

bool
membership_group_is_caught_up(const struct membership *c, const struct member_info *m)
{
    return (m->ring_ops & CLUSTER_CAUGHT_UP) != 0 && m->ring_digest == c->digest;
}

static bool
group_is_caught_up(const struct membership *c)
{
    for (const struct ring_entry *op = NULL; ring_entries_next(c->ops, &op);) {
        struct swim_member m;

        if (membership_entry_is_joining(op) &&
            (!membership_find_live(c, op->node, &m) || m.info->nonce != op->run ||
             !membership_group_is_caught_up(c, m.info))) {
            return false;
        }
    }
    return true;
}

bool
membership_group_take_over(struct membership *c, usec_t now)
{
    usec_t wait = membership_scale_up(c, WAIT_MAX) * (usec_t)(1 + swim_alive(c->swim) / 10);
    struct ring_entry op;

    if (membership_others_joining(c) == 0 || !group_is_possible(c)) {
        return false;
    }
    if (!membership_group_is_caught_up(c, &c->self)) {
        membership_announce_caught_up(c, now);
        membership_change_begin(c, CHANGE_TAKE_OVER, RING_UP, false, now);
    }
    if (!group_is_caught_up(c)) {
        return !membership_is_due(c, c->change->first_at + wait, now);
    }
    op = *membership_self_entry(c);
    op.state = RING_UP;
    op.stamp = membership_clock_wall(c, now);
    op.proposer = RING_PROPOSER_GROUP;
    membership_votes_request(c, &op, now);
    return true;
}
