#include "node/stats/totals.h"
#include "node/peer/peers.h"
#include "node/stats/survival.h"
#include "store/store_admin.h"
#include "store/store_census.h"

#define SAMPLE_STEPS 64u  /* of a census, after which it ends with its round */
#define SAMPLE_MAX   512u /* steps; they bound the time if most chunks are empty */
#define SAMPLE_REUSE USEC_PER_SEC

/* -- a node ------------------------------------------------------------------------------------ */

struct sample {
    const struct view *view;
    double items, own;
};

static void
sample_add(void *arg, const struct store_sample *item)
{
    struct sample *s = arg;

    if (!item->is_piece) {
        bool is_own = view_primary(s->view, item->key, store_hash(item->key)) == s->view->self;

        s->items += item->weight;
        s->own += is_own ? item->weight : 0;
    }
}

/* Estimates the live items, and those for which this node is the primary. */
static struct sample
sample_take(struct worker *w)
{
    struct sample s = { .view = w->view };
    struct store_census census = { 0 };

    for (unsigned step = 0; step < SAMPLE_MAX; step++) {
        unsigned round = census.round;

        if (store_census_step(w->ctx, &census, sample_add, &s) ||
            (s.items > 0 && step >= SAMPLE_STEPS && census.round != round)) {
            break;
        }
    }
    double progress = store_census_progress(&census);

    if (progress > 0) {
        s.items /= progress;
        s.own /= progress;
    }
    return s;
}

static double
primary_share(struct worker *w)
{
    struct peers_gateways *g = &w->peers->gateways;

    if (g->sampled_view != w->view->number || w->now - g->sampled_at >= SAMPLE_REUSE) {
        struct sample s = sample_take(w);

        g->sampled_view = w->view->number;
        g->sampled_at = w->now;
        g->primary_share = s.items > 0 ? s.own / s.items : 0;
    }
    return g->primary_share;
}

/* Returns on how many nodes each key is; 0 if that differs between keys. */
static unsigned
copies_of_each(const struct view *v)
{
    unsigned holders = 0;

    for (const struct view_node *n = v->node; n < v->node + v->count; n++) {
        if (n->in_ring && n->info.weight > 0) {
            if (!n->serving || n->state >= MEMBER_DEAD) {
                return 0;
            }
            holders++;
        }
    }
    if (v->next_ring_id != v->ring_id ||
        (v->replicas > 1 && survival_cluster_copies(v) != SURVIVAL_COPIES_COMPLETE)) {
        return 0;
    }
    return holders < v->replicas ? holders : v->replicas;
}

/* Returns this node's part of the cluster's distinct keys. */
static double
keys_part(struct worker *w, double items, bool has_flushed)
{
    unsigned copies = copies_of_each(w->view);

    if (has_flushed) {
        struct sample s = sample_take(w);

        return copies > 0 ? s.items / copies : s.own;
    }
    return copies > 0 ? items / copies : items * primary_share(w);
}

/* The threads' rows are read one after the other, so a gauge may be slightly below zero. */
static uint64_t
figure(const struct metrics_sum *m, enum metric id)
{
    return m->value[id] > 0 ? (uint64_t)m->value[id] : 0;
}

struct cache_totals
totals_report(struct worker *w)
{
    bool has_flushed = store_counts_flushed(w->node->store); /* read before the items */
    struct store_stats store;
    struct metrics_sum m;

    node_metrics(w->node, &m);
    store_get_stats(w->node->store, &store);
    struct cache_totals t = { {
        [TOTAL_ITEMS] = figure(&m, M_CURR_ITEMS),
        [TOTAL_BYTES] = figure(&m, M_CURR_BYTES),
        [TOTAL_LIMIT] = store.limit,
        [TOTAL_EVICTIONS] = figure(&m, M_EVICTIONS),
        [TOTAL_HITS] = figure(&m, M_GET_HITS),
        [TOTAL_MISSES] = figure(&m, M_GET_MISSES),
        [TOTAL_SETS] = figure(&m, M_CMD_SET),
        [TOTAL_COMPRESSIONS] = figure(&m, M_COMPRESSIONS),
    } };

    if (w->view && w->peers && t.of[TOTAL_ITEMS] > 0) {
        t.of[TOTAL_KEYS] =
            (uint64_t)(keys_part(w, (double)t.of[TOTAL_ITEMS], has_flushed) * CACHE_TOTALS_KEY);
    }
    return t;
}

/* -- a gateway --------------------------------------------------------------------------------- */

struct totals_sum
totals_sum(const struct worker *w)
{
    struct totals_sum sum = { 0 };
    uint64_t *keys = &sum.totals.of[TOTAL_KEYS], heard = 0, unheard = 0; /* weights of primaries */

    for (uint16_t i = 0; w->view && w->peers && i < w->view->count; i++) {
        const struct view_node *n = &w->view->node[i];
        const struct link *l = peers_at(w->peers, i);

        if (!l || n->state >= MEMBER_DEAD || n->info.weight == 0) {
            continue;
        }
        *(l->has_totals ? &heard : &unheard) += n->serving ? n->info.weight : 0;
        sum.nodes += l->has_totals;
        for (unsigned k = 0; l->has_totals && k < TOTALS; k++) {
            sum.totals.of[k] += l->totals.of[k];
        }
    }
    *keys += heard > 0 ? *keys / heard * unheard : 0; /* keys are spread by weight */
    *keys = (*keys + CACHE_TOTALS_KEY / 2) / CACHE_TOTALS_KEY;
    return sum;
}

void
totals_forwarded(const struct node *n, struct metrics_sum *ret)
{
    *ret = (struct metrics_sum){ { 0 } };
    for (unsigned i = 0; i < n->worker_count; i++) {
        metrics_collect(ret, &n->workers[i]->forwarded);
    }
    ret->value[M_CMD_GET] = ret->value[M_GET_HITS] + ret->value[M_GET_MISSES];
    ret->value[M_CMD_TOUCH] = ret->value[M_TOUCH_HITS] + ret->value[M_TOUCH_MISSES];
}

void
totals_show(const struct worker *w, struct metrics_sum *counts, size_t *limit)
{
    struct metrics_sum forwarded;

    if (!settings_is_gateway(w->node->settings)) {
        return;
    }
    totals_forwarded(w->node, &forwarded);
    for (unsigned id = 0; id < METRICS; id++) {
        counts->value[id] += forwarded.value[id];
    }
    struct totals_sum sum = totals_sum(w);

    counts->value[M_CURR_ITEMS] = (int64_t)sum.totals.of[TOTAL_KEYS];
    counts->value[M_CURR_BYTES] = (int64_t)sum.totals.of[TOTAL_BYTES];
    counts->value[M_EVICTIONS] = (int64_t)sum.totals.of[TOTAL_EVICTIONS];
    *limit = sum.nodes > 0 ? (size_t)sum.totals.of[TOTAL_LIMIT] : *limit; /* pages divide by it */
}
