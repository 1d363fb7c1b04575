/*
 * start_wait.h - holds the commands of keys that have no primary just after a member has started.
 *
 * Nodes that serve while most others are down use a ring of their own. When a further node starts,
 * they return to the voters' last ring. Its primaries may be absent, or still starting, so the ring
 * changes several times within a few seconds. A command waits for that instead of failing, unless
 * the operator has set peer_timeout.
 *
 * All calls: the worker's thread. Tested in t/unit/node/forward/forward_retry.c, and by the outages
 * of t/sim/promises.
 */
#pragma once
#include "node/peer/peers.h"

/* True while a retry waits beyond its deadline. p may be NULL. */
static inline bool
start_wait_lasts(const struct peers *p)
{
    return p != NULL && __builtin_expect(p->worker->now < p->start_wait_until, 0) &&
           peers_expect_failover(p) &&
           !SETTINGS_LIVE(p->worker->node->settings->chosen[SETTING_peer_timeout]);
}

/* True if that node starts, and has not entered the ring. Gossip may lag behind its entry. */
static inline bool
start_wait_is_for(const struct view *v, uint16_t node)
{
    const struct member_info *m = &v->node[node].info;

    if (m->phase != PHASE_JOINING) {
        return false;
    }
    const struct ring_entry *entry = v->entries ? ring_entries_find(v->entries, m->id) : NULL;

    return entry == NULL || entry->run != m->nonce;
}

/* True if, besides, a command with this route has to wait. node: as in node/core/route.h. */
static inline bool
start_wait_holds(const struct peers *p, uint16_t node)
{
    if (!start_wait_lasts(p)) {
        return false;
    }
    const struct link *l = peers_at(p, node);

    return l == NULL || l->state != LINK_UP || start_wait_is_for(p->worker->view, node);
}
