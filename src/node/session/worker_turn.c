#include "node/session/worker_turn.h"
#include "base/hash.h"
#include "cluster/view.h"
#include "node/flash/flash_admit.h"
#include "node/forward/link_handlers.h"
#include "node/peer/peers.h"
#include "node/replication/copies/copy_keep.h"
#include "store/store_census.h"
#include "store/store_replication.h"
#include "types/tracepoints.h"

/* Returns a seed that differs by node, process start and thread. */
static uint64_t
worker_seed(const struct worker *w, const struct view *v)
{
    const struct member_info *self = v->self != VIEW_NO_NODE ? &v->node[v->self].info : NULL;
    uint64_t part[3] = { self ? self->id : 0, self ? self->nonce : 0, w->index };

    return hash_bytes(part, sizeof part);
}

/* Adopts the newest view. An older view is freed once view_seen of all workers has passed it. */
static inline void
worker_adopt(struct worker *w)
{
    const struct view *v = atomic_load_explicit(&w->node->view, memory_order_acquire);

    if (__builtin_expect(v == w->view, 1)) {
        return;
    }
    if (!w->peers) {
        const struct link_ops *ops = v->is_gateway ? &link_handlers_of_gateway : &link_handlers;

        w->peers = peers_new(w, w->key_prefix.len > 0 ? &link_handlers_with_prefix : ops,
                             worker_seed(w, v));
        if (!w->peers) {
            metric_add(&w->metrics, M_MALLOC_FAILS, 1);
            return; /* the next loop iteration retries */
        }
    }
    if (w->now < w->slept_until && v->paused < w->paused) {
        w->slept_view = v->number; /* it was made before the pause */
    }
    if (!node_config_follow(w->node, v->number, &v->config)) {
        metric_add(&w->metrics, M_MALLOC_FAILS, 1);
        return;
    }
    node_rights_follow(w->node, v);
    if (w->index == 0 && v->is_reshaping && !(w->view && w->view->is_reshaping)) {
        w->node->copied_before_move = node_copied_bytes(w->node);
    }
    if (view_is_serving(v) && (v->orphans || (w->view && w->view->orphans))) {
        store_note_lost_removals(w->node->store, w->now);
    }
    const struct view *before = w->view; /* valid until view_seen moves on */

    w->view = v;
    w->replicates = w->admits = true;
    if (w->flash && view_is_serving(v) && v->copies == 0) {
        flash_admit_end_leftovers(w);
    }
    copy_keep_attach(w, v);
    atomic_store_explicit(&w->copied, 0, memory_order_relaxed); /* until resync has checked this
                                                                   view */
    peers_view(w->peers, v, before, w->now);
    PROBE(view, w->index, v->number, v->count);
    atomic_store_explicit(&w->view_seen, v->number, memory_order_release);
}

/* The loop runs at least once a second, so a longer gap is a stall. A clock paused by
 * "debugtime" is exempt, because it would never reach the end of the wait. */
#define SLEPT_MIN (1500 * USEC_PER_MSEC)
/* Time to learn whether this node was declared dead during the stall. */
#define SLEPT_WAIT (500 * USEC_PER_MSEC)

/* Suspends serving after a stall of this thread or a pause of the process. */
static inline void
worker_notice_stall(struct worker *w, usec_t now)
{
    usec_t paused = heartbeat_beat(&w->node->heartbeat, now);

    if (__builtin_expect(paused == w->paused && now - w->now < LINK_STALL, 1)) {
        return;
    }
    if (now - peers_due(w->peers) >= LINK_STALL / 2) { /* it has not just been idle */
        w->fair.stalled_at = now;
    }
    if ((paused != w->paused || now - w->now > SLEPT_MIN) && w->view->replicas > 1 &&
        atomic_load_explicit(&w->node->clock_held, memory_order_relaxed) == 0) {
        w->slept_view = w->view->number;
        w->slept_until = now + SLEPT_WAIT;
    }
    w->paused = paused;
}

static __attribute__((cold, noinline)) void
worker_review_samplers(struct worker *w)
{
    struct worker_samplers *s = &w->samplers;

    sampler_review(&s->commands, w->now);
    sampler_review(&s->large_commands, w->now);
    sampler_review(&s->misses, w->now);
    sampler_review(&s->requests, w->now);
    sampler_review(&s->transfers, w->now);
    sampler_review(&s->large_transfers, w->now);
    store_review_sampler(w->ctx);
    s->review_at = w->now + SAMPLER_REVIEW / 2;
}

void
worker_turn(struct worker *w, usec_t now)
{
    if (__builtin_expect(w->view != NULL, 0)) {
        worker_notice_stall(w, now);
    }
    w->now = now;
    store_turn(w->ctx, now);
    if (__builtin_expect(now >= w->samplers.review_at, 0)) {
        worker_review_samplers(w);
    }
    worker_adopt(w);
    if (w->buffers.seen != atomic_load_explicit(&w->node->buffers.changes, memory_order_relaxed)) {
        buffer_budget_update(w);
    }
    if (__builtin_expect(w->view != NULL, 0)) {
        peers_count_buffers(w->peers);
        w->unverified = view_has_past(w->view) || store_unverified(w->node->store) > 0;
        w->uses_quorum = write_level_uses_quorum(w->node->settings);
    }
}
