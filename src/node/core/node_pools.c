#include "node/core/node_pools.h"
#include "node/core/node.h"
#include "node/core/node_pools_table.h"
#include "node/core/worker.h"
#include "settings/settings_cluster.h"

#include <stdlib.h>

uint64_t
node_pools_sum(const struct node *n, unsigned id, enum pool_count which)
{
    uint64_t sum = 0;

    for (unsigned i = 0; i < n->worker_count; i++) {
        sum += pool_counts_get(n->workers[i]->pool_counts, id, which);
    }
    return sum;
}

uint64_t
node_pools_count(const struct node *n, unsigned id, enum pool_count which)
{
    uint64_t base = pool_counts_get(n->pools.base, id, which), sum = node_pools_sum(n, id, which);

    return sum > base ? sum - base : 0;
}

static void
id_reset(struct node *n, unsigned id)
{
    for (enum pool_count i = 0; i < POOL_COUNTS; i++) {
        n->pools.base->of[i][id] = node_pools_sum(n, id, i);
    }
}

void
node_pools_reset(struct node *n)
{
    const struct pools *p = settings_pools(n->settings);

    for (unsigned id = 0; p != NULL && id < p->id_count; id++) {
        id_reset(n, id);
    }
}

static bool
id_has_same_name(const struct pools *a, const struct pools *b, unsigned id)
{
    return strcmp(a != NULL && id < a->id_count ? a->pool[id].name : "",
                  b != NULL && id < b->id_count ? b->pool[id].name : "") == 0;
}

bool
node_pools_adopt_locked(struct node *n, const struct cluster_config *values)
{
    const struct pools *before = settings_pools(n->settings);
    const struct node_pools_table *t = node_pools_table_get(&n->pools.tables, n->settings, values);

    if (t == NULL) {
        return false;
    }
    for (unsigned id = 0; t->pools != before && t->pools != NULL && id < POOLS_IDS; id++) {
        if (!id_has_same_name(before, t->pools, id)) {
            id_reset(n, id);
        }
    }
    settings_cluster_publish(n->settings, values, t->of.write_levels, t->pools);
    if (t->pools != before) {
        node_tune(n);
    }
    return true;
}

bool
node_pools_ask_locked(struct node *n, const struct cluster_config *values)
{
    const struct node_pools_table *t = node_pools_table_get(&n->pools.tables, n->settings, values);

    if (n->pools.base == NULL) { /* only at the start */
        n->pools.base = calloc(1, sizeof(struct pool_counts));
    }
    if (t == NULL || n->pools.base == NULL) {
        return false;
    }
    n->pools.asked = t->pools;
    return true;
}

void
node_pools_fini(struct node *n)
{
    for (struct node_pools_table *t; (t = n->pools.tables) != NULL; free(t)) {
        if (n->settings->new_levels == t->of.write_levels) {
            n->settings->new_levels = NULL;
            n->settings->pools = NULL;
        }
        n->pools.tables = t->next;
        pools_free(t->pools);
    }
    free(n->pools.base);
}
