#include "node/worker.h"
#include "node/answer.h"
#include "base/hash.h"
#include "cluster/view.h"
#include "node/commits.h"
#include "node/gates.h"
#include "node/hotkeys.h"
#include "node/journal.h"
#include "node/peers.h"
#include "node/pending.h"
#include "node/login.h"
#include "node/request_limit.h"
#include "node/slow.h"
#include "node/watch.h"
#include "vocab/probes.h"
#include <assert.h>
#include <stdlib.h>

/* The kernel copies into and out of these two at every turn: whole cache lines, and the slack
 * behind rx lets a scanner look at words. */
#define RX_SLACK 64u

#define BUFFER_SHARE_MIN 16384u       /* bytes per worker, however small read_buf_mem_limit is */
#define BUFFER_MEMORY    (256u << 20) /* bytes for all workers if it is not set */

size_t
worker_buffer_share(const struct worker *w)
{
    const struct settings *s = w->node->settings;
    size_t all = s->net.read_buf_mem_limit > 0 ? s->net.read_buf_mem_limit : BUFFER_MEMORY;
    size_t share = all / (size_t)s->net.threads;

    return share < BUFFER_SHARE_MIN ? BUFFER_SHARE_MIN : share;
}

struct worker *
worker_new(struct node *n, unsigned index)
{
    struct worker *w = aligned_alloc(_Alignof(struct worker), sizeof *w);

    assert(n);
    if (!w) {
        return NULL;
    }
    memset(w, 0, sizeof *w);
    w->node = n;
    w->index = index;
    w->rx = aligned_alloc(64, WORKER_RX_BYTES + RX_SLACK);
    w->tx = aligned_alloc(64, WORKER_TX_BYTES);
    w->ctx = store_ctx_new(n->store, &w->metrics);
    w->latency = calloc(1, sizeof *w->latency);
    w->hotkeys = hotkeys_new(index);
    w->slow = calloc(1, sizeof *w->slow);
    w->strangers = n->auth ? calloc(1, sizeof *w->strangers) : NULL;
    if (!w->rx || !w->tx || !w->ctx || !w->latency || !w->hotkeys || !w->slow ||
        (n->auth && !w->strangers)) {
        worker_free(w);
        return NULL;
    }
    memset(w->rx + WORKER_RX_BYTES, 0, RX_SLACK);
    txq_pool_init(&w->txq, w->ctx);
    answer_limit(w);
    quantum_init(&w->quantum, n->settings);
    request_limit_init(w);
    w->tells = n->journal != NULL;
    (void)journal_turn_end(w); /* the store notes from now on what it evicts */
    metric_add(&w->metrics, M_READ_BUFS, 1);
    metric_add(&w->metrics, M_READ_BUF_BYTES, WORKER_RX_BYTES);
    return w;
}

void
worker_free(struct worker *w)
{
    if (!w) {
        return;
    }
    assert(!worker_holder(w) && !w->watching);
    peers_free(w->peers);
    pending_fini(w);
    commits_fini(w);
    gates_fini(w);
    txq_pool_fini(&w->txq);
    buf_free(&w->blob);
    if (w->ctx) {
        store_ctx_free(w->ctx);
    }
    free(w->strangers);
    free(w->slow);
    hotkeys_free(w->hotkeys);
    free(w->latency);
    free(w->rx);
    free(w->tx);
    free(w);
}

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
        w->peers = peers_new(w, worker_seed(w, v));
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
        w->unverified = view_has_past(w->view) || store_doubtful(w->node->store) > 0;
    }
}

void
worker_look(struct worker *w)
{
    bool detail = SETTINGS_LIVE(w->node->settings->admin.detail_enabled);

    w->observed = (watches_streams(w->node->watches) & ~(unsigned)WATCH_ASIDE) |
                  (detail ? WORKER_DETAIL : 0);
    w->names = SETTINGS_LIVE(w->node->settings->log.slow_log) != 0;
    if (__builtin_expect(atomic_load_explicit(&w->node->recovering, memory_order_relaxed), 0)) {
        w->observed |= WORKER_RECOVERING;
    }
}
