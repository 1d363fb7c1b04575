#include "node/core/pool_report.h"
#include "base/hash.h"
#include "node/core/tenant.h"
#include "node/core/worker.h"

static const enum pool_count kinds[APP_POOL_COUNTS] = { POOL_NEAR_HITS, POOL_NEAR_MISSES,
                                                        POOL_REFUSALS };

static uint64_t
name_hash(const struct pool *pool)
{
    return hash_bytes(pool->name, strlen(pool->name));
}

static uint64_t
growth_take(const struct node *n, struct pool_counts *reported, unsigned id, enum pool_count kind)
{
    uint64_t sum = node_pools_sum(n, id, kind), before = pool_counts_get(reported, id, kind);

    pool_counts_add_many(reported, id, kind, sum - before);
    return sum - before;
}

void
pool_report_take(const struct node *n, struct pool_counts *reported, struct app_report *ret)
{
    const struct pools *pools = settings_pools(n->settings);

    ret->pool_count = 0;
    for (unsigned id = 0; pools && id < pools->id_count; id++) {
        struct app_pool *row = &ret->pool[ret->pool_count];
        uint64_t any = 0;

        for (unsigned k = 0; k < APP_POOL_COUNTS; k++) {
            row->count[k] = growth_take(n, reported, id, kinds[k]);
            any |= row->count[k];
        }
        if (any != 0 && pools->pool[id].name[0] != '\0') {
            row->name = name_hash(&pools->pool[id]);
            ret->pool_count++;
        }
    }
}

static bool
pool_is_read(const struct tenant *t, const struct pools *pools, unsigned id)
{
    for (unsigned i = 0; t && i < pools->prefix_count; i++) {
        if (pools->prefix[i].pool == id) {
            return tenant_reads(t, pools->prefix[i].bytes);
        }
    }
    return tenant_reads(t, SLICE(""));
}

void
pool_report_add(struct worker *w, const struct app_report *r, const struct tenant *sender)
{
    const struct pools *pools = settings_pools(w->node->settings);

    for (unsigned id = 0; pools && r->pool_count > 0 && id < pools->id_count; id++) {
        uint64_t name = name_hash(&pools->pool[id]);

        for (const struct app_pool *row = r->pool; row < r->pool + r->pool_count; row++) {
            for (unsigned k = 0; row->name == name && k < APP_POOL_COUNTS; k++) {
                if (kinds[k] == POOL_REFUSALS || pool_is_read(sender, pools, id)) {
                    pool_counts_add_many(w->pool_counts, id, kinds[k], row->count[k]);
                }
            }
        }
    }
}
