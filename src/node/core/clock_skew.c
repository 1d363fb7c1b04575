#include "node/core/clock_skew.h"
#include "node/core/worker.h"
#include "store/store.h"
#include "store/store_replication.h"
#include "types/record.h"

bool
clock_skew_admits(struct worker *w, const struct record *r, int64_t sender_ms, bool asked)
{
    struct node *n = w->node;
    int64_t own_ms = worker_wall_ms(w), max_ms = INT64_MAX / USEC_PER_MSEC;
    usec_t ahead = 0;

    if (sender_ms > own_ms) {
        ahead = ((sender_ms < max_ms ? sender_ms : max_ms) - own_ms) * USEC_PER_MSEC;
    }
    if (asked || ahead <= n->settings->cluster.max_clock_ahead) {
        store_accept(n->store, r->version, w->now);
    }
    if (r->version <= store_version_limit(w->ctx)) {
        return true;
    }
    (void)store_drop_foreign(w->ctx, r->key, store_hash(r->key), r->version);
    metric_add(&w->metrics, M_VERSIONS_REFUSED, 1);
    atomic_store(&n->skew.refused_ahead, ahead > 0 ? ahead : 1);
    atomic_store(&n->skew.refused_at, w->now);
    return false;
}

bool
clock_skew_lacks_replicas(const struct clock_skew *k)
{
    return atomic_load(&k->refused_at) != 0 || atomic_load(&k->is_refused);
}
