#include "node/core/node_pools.h"
#include "node/core/node.h"
#include "node/core/worker.h"
#include "settings/pools_file.h"
#include "settings/settings_cluster.h"

#include <stdlib.h>

struct node_pools_table {
    struct node_pools_table *next;
    struct cluster_config of;
    struct pools *pools; /* NULL: the values have none */
};

static uint64_t
workers_sum(const struct node *n, unsigned id, enum pool_count which)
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
    uint64_t base = pool_counts_get(n->pools.base, id, which), sum = workers_sum(n, id, which);

    return sum > base ? sum - base : 0;
}

static void
id_reset(struct node *n, unsigned id)
{
    for (enum pool_count i = 0; i < POOL_COUNTS; i++) {
        n->pools.base->of[i][id] = workers_sum(n, id, i);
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

/* True if the table was built from these values, and has the ids of pools. */
static bool
table_fits(const struct node_pools_table *t, const struct cluster_config *values,
           const struct pools *pools)
{
    bool fits =
        t->of.pools == values->pools &&
        t->of.values.of[CLUSTER_SET_WRITE_LEVEL] == values->values.of[CLUSTER_SET_WRITE_LEVEL] &&
        strcmp(t->of.write_levels, values->write_levels) == 0;

    for (unsigned id = 0; fits && t->pools != pools && id < POOLS_IDS; id++) {
        fits = id_has_same_name(t->pools, pools, id);
    }
    return fits;
}

static struct node_pools_table *
table_find(const struct node *n, const struct cluster_config *values, const struct pools *pools)
{
    struct node_pools_table *t = n->pools.tables;

    while (t != NULL && !table_fits(t, values, pools)) {
        t = t->next;
    }
    return t;
}

/* Each member has checked its own values. Their mix, or those of a later release, may still have
 * errors; then the valid part applies. Returns NULL if out of memory. */
static struct node_pools_table *
table_build(struct node *n, const struct cluster_config *values)
{
    struct pools_file f = {
        .text = cluster_config_pools(values),
        .write_levels = values->write_levels,
        .write_level = (enum write_level)values->values.of[CLUSTER_SET_WRITE_LEVEL],
        .previous = settings_pools(n->settings),
    };
    bool has_pools = f.text.len > 0 || f.write_levels[0] != '\0';
    struct pools *pools = has_pools ? pools_file_parse(&f) : NULL;
    struct node_pools_table *t = table_find(n, values, pools);

    if (has_pools && n->pools.base == NULL) {
        n->pools.base = calloc(1, sizeof(struct pool_counts));
    }
    if (t != NULL || (has_pools && (pools == NULL || n->pools.base == NULL)) ||
        (t = malloc(sizeof *t)) == NULL) {
        pools_free(pools);
        return t;
    }
    *t = (struct node_pools_table){ .next = n->pools.tables, .of = *values, .pools = pools };
    n->pools.tables = t;
    return t;
}

bool
node_pools_adopt_locked(struct node *n, const struct cluster_config *values)
{
    const struct pools *before = settings_pools(n->settings);
    struct node_pools_table *t = table_find(n, values, before);

    if (t == NULL && (t = table_build(n, values)) == NULL) {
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
    struct node_pools_table *t = table_find(n, values, n->pools.asked);

    if (t != NULL || (t = table_build(n, values)) != NULL) {
        n->pools.asked = t->pools;
    }
    return t != NULL;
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
