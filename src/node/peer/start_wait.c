#include "node/peer/start_wait.h"
#include "cluster/start_plan.h"
#include "node/peer/peers.h"

void
start_wait_begin(struct peers *p, usec_t now)
{
    p->start_wait_until = now + START_SECONDS * USEC_PER_SEC;
}

bool
start_wait_lasts(const struct peers *p)
{
    return p->worker->now < p->start_wait_until && peers_expect_failover(p) &&
           !SETTINGS_LIVE(p->worker->node->settings->chosen[SETTING_peer_timeout]);
}

bool
start_wait_holds(const struct peers *p, uint16_t node)
{
    const struct view *v = p->worker->view;

    return start_wait_lasts(p) && (node >= v->count || v->node[node].state >= MEMBER_DEAD ||
                                   v->node[node].info.phase == PHASE_JOINING);
}
