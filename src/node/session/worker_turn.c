#include "node/session/worker_turn.h"
#include "base/hash.h"
#include "cluster/view.h"
#include "node/forward/link_handlers.h"
#include "node/peer/peers.h"
#include "types/tracepoints.h"

/* Another for each thread of each run of each node. */
static uint64_t
worker_seed(const struct worker *w, const struct view *v)
{
    const struct member_info *self = v->self != VIEW_NOBODY ? &v->node[v->self].info : NULL;
    uint64_t part[3] = { self ? self->id : 0, self ? self->nonce : 0, w->index };

    return hash_bytes(part, sizeof part);
}

/*
 * Takes the node's newest view.  Whoever made it frees an older one when all workers have said that
 * they are past it.
 */
static inline void
worker_adopt(struct worker *w)
{
    const struct view *v = atomic_load_explicit(&w->node->view, memory_order_acquire);

    if (__builtin_expect(v == w->view, 1)) {
        return;
    }
    if (!w->peers) {
        w->peers = peers_new(w, &link_handlers, worker_seed(w, v));
        if (!w->peers) {
            metric_add(&w->metrics, M_MALLOC_FAILS, 1);
            return; /* the next turn tries again */
        }
    }
    w->view = v;
    w->tells = true;
    atomic_store_explicit(&w->copied, 0, memory_order_relaxed); /* until it is gone through anew */
    peers_view(w->peers, v, w->now);
    PROBE(view, w->index, v->number, v->count);
    atomic_store_explicit(&w->view_seen, v->number, memory_order_release);
}

/* The loop runs a turn every second at least: after more than this it was stopped.  A clock that
 * "debugtime" holds moves by its word alone, and would not go on to the end of the wait. */
#define SLEPT_MIN (1500 * USEC_PER_MSEC)
/* As long as it may take to hear whether others went on without this node. */
#define SLEPT_WAIT (500 * USEC_PER_MSEC)

void
worker_turn(struct worker *w, usec_t now)
{
    if (__builtin_expect(w->view != NULL, 0) && now - w->now > SLEPT_MIN &&
        w->view->replicas > 1 &&
        atomic_load_explicit(&w->node->clock_held, memory_order_relaxed) == 0) {
        w->slept_view = w->view->number;
        w->slept_until = now + SLEPT_WAIT;
    }
    w->now = now;
    store_turn(w->ctx, now);
    worker_adopt(w);
    if (__builtin_expect(w->view != NULL, 0)) {
        w->unverified = view_has_past(w->view) || store_unverified(w->node->store) > 0;
    }
}
