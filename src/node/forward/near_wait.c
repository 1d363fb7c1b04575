#include "node/forward/near_wait.h"
#include "node/core/near_table.h"
#include "node/peer/peers.h"

static void
deadline_plan(struct peers *p, uint64_t claim)
{
    usec_t deadline = near_table_deadline(claim);

    peers_wake_by(p, deadline);
}

bool
near_wait_begin(struct client *d, uint64_t claim)
{
    struct worker *w = d->worker;

    if (!near_table_await(w->node->near, claim, w->index)) {
        return false;
    }
    d->near_claim = claim;
    d->begun = BEGUN_NEAR;
    d->active = w->now;
    blocked_begin(d, BLOCKED_NEAR);
    deadline_plan(w->peers, claim);
    return true;
}

static bool
wait_is_over(struct client *d)
{
    const struct worker *w = d->worker;

    if (w->now >= near_table_deadline(d->near_claim) ||
        !near_table_is_awaited(w->node->near, d->near_claim)) {
        return true;
    }
    deadline_plan(w->peers, d->near_claim);
    return false;
}

void
near_wait_poll(struct worker *w)
{
    blocked_end_if(w, BLOCKED_NEAR, wait_is_over);
    if (!worker_first_blocked(w, BLOCKED_NEAR)) {
        near_table_leave(w->node->near, w->index);
    }
}

void
near_wait_wake(struct worker *w, uint64_t workers)
{
    uint64_t self = UINT64_C(1) << w->index;

    w->wakes |= workers & ~self;
    if (workers & self) {
        near_wait_poll(w);
    }
}

void
near_wait_release(struct worker *w, uint64_t hash)
{
    near_wait_wake(w, near_table_release(w->node->near, near_table_stripe(hash)));
}
