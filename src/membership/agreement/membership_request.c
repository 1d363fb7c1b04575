#include "membership/agreement/membership_request.h"
#include "membership/agreement/membership_facts.h"
#include "membership/agreement/membership_majority.h"
#include "membership/agreement/membership_votes.h"
#include "membership/knowledge/membership_others.h"
#include "membership/knowledge/membership_ring.h"

#include <string.h>

/*
 * The stamp of an entry proposed without input from other nodes. It is below every regular stamp,
 * and the older of two wins. So a cluster keeps its placement when it meets a node that started
 * alone with another.
 */
#define STAMP_UNASKED(now) ((now) < YEAR_2100 ? (YEAR_2100 - (now)) / 1024 : 0)
#define YEAR_2100          (4102444800 * USEC_PER_SEC)

/* Requests an entry that replaces the current one. */
static void
ring_request(struct membership *c, const struct ring_entry *op, usec_t now)
{
    if (c->ring->uses_facts) {
        membership_facts_take(c, op, now);
    } else {
        membership_votes_request(c, op, now);
    }
}

void
membership_request_entry(struct membership *c, struct ring_entry op, usec_t now)
{
    const struct ring_entry *old = ring_entries_find(c->ops, op.node);

    op.proposer = op.proposer != 0 ? op.proposer : c->self.id;
    if (old && old->stamp >= op.stamp) {
        op.stamp = old->stamp + 1;
    }
    ring_request(c, &op, now);
}

void
membership_request_removal(struct membership *c, node_id id, usec_t stamp, usec_t now)
{
    struct ring_entry op = { .kind = RING_ENTRY_REMOVED, .node = id, .stamp = stamp };

    membership_request_entry(c, op, now);
}

void
membership_request_verdict(struct membership *c, const struct ring_entry *was,
                           enum ring_state state, usec_t now)
{
    struct ring_entry op = *was;

    op.state = (uint8_t)state;
    op.stamp += MEMBERSHIP_VERDICT_STEP;
    op.proposer = op.node;
    ring_request(c, &op, now);
}

/* -- this node's entry ------------------------------------------------------------------------- */

/* A node without a majority, or one that starts a cluster, uses the lowest possible stamp. The
 * majority's entry for it then wins, and it rejoins when they meet. A drain must not undo a
 * failover of which the node has not heard, but it outranks the doubts of a minority of 0.1.0. */
static usec_t
entry_stamp(const struct membership *c, enum ring_state state, usec_t now)
{
    usec_t wall = membership_clock_wall(c, now);

    if (c->majority->state == MAJORITY_NO) {
        return 0;
    }
    if (state == RING_LEAVING) {
        return membership_self_entry(c)->stamp + MEMBERSHIP_VERDICT_STEP / 2;
    }
    return state == RING_UP && !membership_others_serve(c) ? STAMP_UNASKED(wall) : wall;
}

/*
 * Returns the zone for this node's next entry. Zones choose the replicas of a key, and so the node
 * that replaces an absent primary. A node that returns in another zone therefore keeps its former
 * zone until all nodes serve. Its first zone also waits until half of the nodes have one: the
 * others count as one zone, so the few would store a replica of every key.
 */
static const char *
entry_zone(const struct membership *c, enum ring_state state)
{
    const struct ring_entry *own = membership_self_entry(c);
    unsigned nodes = 0, zoned = 0;
    struct swim_member m;

    if (!own || state == RING_JOINING || strcmp(own->zone, c->self.zone) == 0) {
        return c->self.zone;
    }
    if (state != RING_UP) {
        return own->zone;
    }
    for (const struct ring_entry *op = NULL; ring_entries_next(c->ops, &op);) {
        if (op->kind != RING_ENTRY_MEMBER || op->weight == 0 || op->state == RING_REPLACED) {
            continue;
        }
        if (op->state != RING_UP || !membership_find_live(c, op->node, &m) ||
            m.info->nonce != op->run || m.info->phase != PHASE_UP) {
            return own->zone;
        }
        nodes++;
        zoned += m.info->zone[0] != '\0';
    }
    return own->zone[0] == '\0' && 2 * zoned < nodes ? own->zone : c->self.zone;
}

static struct ring_entry
entry_make(const struct membership *c, enum ring_state state, usec_t now)
{
    struct ring_entry op = {
        .kind = RING_ENTRY_MEMBER,
        .node = c->self.id,
        .stamp = entry_stamp(c, state, now),
        .client_port = c->self.client_port,
        .weight = c->self.weight,
        .state = (uint8_t)state,
        .run = c->self.nonce,
    };

    memcpy(op.host, c->self.host, sizeof op.host);
    memcpy(op.zone, entry_zone(c, state), sizeof op.zone);
    return op;
}

void
membership_request_own(struct membership *c, enum change_kind change, enum ring_state state,
                       usec_t now)
{
    membership_change_begin(c, change, state, true, now);
    if (change == CHANGE_REMOVE) {
        membership_request_removal(c, c->self.id, membership_clock_wall(c, now), now);
    } else {
        struct ring_entry op = entry_make(c, state, now);

        op.proposer = change == CHANGE_DEMOTE ? ~op.node : op.node; /* cluster_entry_is_demoted() */
        membership_request_entry(c, op, now);
    }
}

bool
membership_request_fits(const struct membership *c, const struct ring_entry *own)
{
    return own->client_port == c->self.client_port && own->weight == c->self.weight &&
           strcmp(own->host, c->self.host) == 0 && strcmp(own->zone, entry_zone(c, RING_UP)) == 0;
}

void
membership_request_placement(struct membership *c, struct ring_entry op, usec_t now)
{
    op.stamp = STAMP_UNASKED(membership_clock_wall(c, now));
    membership_request_entry(c, op, now);
}
