#include "node/core/node.h"
#include "node/core/near_table.h"
#include "node/core/worker.h"
#include "store/store.h"
#include "store/store_pools.h"

#define TOMBSTONE_LIFE 60u /* seconds; the default in a cluster */

unsigned
node_tombstone_life(const struct settings *s)
{
    usec_t life = SETTINGS_LIVE(s->store.tombstone_life);

    return life == 0 && settings_has_cluster(s) ? TOMBSTONE_LIFE : (unsigned)(life / USEC_PER_SEC);
}

struct store_tuning
node_tuning(const struct settings *s)
{
    const struct settings_store *t = &s->store;
    int64_t automove = SETTINGS_LIVE(t->slab_automove);
    double ratio;

    __atomic_load(&t->slab_automove_ratio, &ratio, __ATOMIC_RELAXED);
    return (struct store_tuning){
        .moves = SETTINGS_LIVE(t->slab_reassign) && automove != 0,
        .moves_eager = automove == 2,
        .move_ratio = ratio,
        /* Pages move at once unless a window is given. */
        .move_window = SETTINGS_LIVE(s->chosen[SETTING_slab_automove_window])
                           ? (unsigned)SETTINGS_LIVE(t->slab_automove_window)
                           : 0,
        .crawler = SETTINGS_LIVE(t->lru_crawler),
        .crawler_sleep = SETTINGS_LIVE(t->lru_crawler_sleep),
        .crawler_max = (uint32_t)SETTINGS_LIVE(t->lru_crawler_tocrawl),
        .flat = !SETTINGS_LIVE(t->lru_segmented),
        .window_percent = SETTINGS_LIVE(s->chosen[SETTING_hot_lru_pct])
                              ? (unsigned)SETTINGS_LIVE(t->hot_lru_pct)
                              : 0,
        .compress = SETTINGS_LIVE(t->compression) == SETTINGS_COMPRESSION_AUTO,
        .items_max = (uint64_t)SETTINGS_LIVE(t->max_items),
        .tombstone_life = node_tombstone_life(s),
        .temporary_ttl =
            SETTINGS_LIVE(t->temp_lru) ? (uint32_t)SETTINGS_LIVE(t->temporary_ttl) : 0,
    };
}

void
node_tune(struct node *n)
{
    struct store_tuning t = node_tuning(n->settings);

    store_tune(n->store, &t);
    store_set_pools(n->store, settings_pools(n->settings));
    if (n->near) { /* an idle worker misses a change of the pools that is undone again */
        near_table_invalidate(n->near, NEAR_TABLE_ALL);
    }
}

struct cert_chain_entry
node_set_chain(struct node *n, enum node_chain which, const struct cert_chain *chain)
{
    struct cert_chain_entry e = chain->at[0];
    bool is_tls = which == NODE_CHAIN_TLS;

    for (unsigned i = 1; i < chain->count; i++) {
        e = chain->at[i].ends < e.ends ? chain->at[i] : e;
    }
    spin_lock(&n->chains_lock);
    n->chains[which] = *chain;
    spin_unlock(&n->chains_lock);
    metric_set(&n->shared, is_tls ? M_TLS_CERT_BEGIN : M_PEER_CERT_BEGIN, e.begins);
    metric_set(&n->shared, is_tls ? M_TLS_CERT_END : M_PEER_CERT_END, e.ends);
    return e;
}

bool
node_has_key(const struct node *n, uint64_t id)
{
    bool found = false;

    for (unsigned i = 0; i < KEYRING_MAX; i++) {
        found |= atomic_load_explicit(&n->keys.id[i], memory_order_relaxed) == id;
    }
    return found;
}

int64_t
node_copied_bytes(struct node *n)
{
    struct metrics_sum sum;

    node_metrics(n, &sum);
    return sum.value[M_PULLED_BYTES];
}

void
node_metrics(const struct node *n, struct metrics_sum *ret)
{
    *ret = (struct metrics_sum){ { 0 } };
    metrics_collect(ret, &n->shared);
    metrics_collect(ret, &n->maintenance);
    metrics_collect(ret, &n->disk);
    metrics_collect(ret, &n->snapshots);
    metrics_collect(ret, &n->recovery);
    metrics_collect(ret, &n->flash_metrics);
    for (unsigned i = 0; i < n->worker_count; i++) {
        metrics_collect(ret, &n->workers[i]->metrics);
    }
}
