#include "findings/pools_rules.h"

static bool
pool_has_tenant(const struct pools *p, unsigned id)
{
    bool has = false;

    for (unsigned i = 0; i < p->tenant_count; i++) {
        has |= p->tenant[i].right[id] != POOL_RIGHT_NONE;
    }
    return has;
}

static bool
pool_travels(const struct pools *p, unsigned id)
{
    return p->pool[id].regions != POOL_REGIONS_NONE;
}

static bool
pool_lags_long(const struct pools *p, unsigned id)
{
    return p->pool[id].lag > POOLS_LAG;
}

/* Finds a pool that passes the test, and from which the pool with this id takes keys. */
static bool
outer_find(const struct pools *p, unsigned id, bool (*test)(const struct pools *, unsigned),
           unsigned *ret_outer)
{
    for (const struct pool_prefix *at = p->prefix; at < p->prefix + p->prefix_count; at++) {
        if (at->pool != id) {
            continue;
        }
        struct slice shorter = slice_of(at->bytes.ptr, at->bytes.len - 1);

        *ret_outer = shorter.len > 0 ? pools_id_of(p, shorter) : POOLS_DEFAULT;
        if (test(p, *ret_outer)) {
            return true;
        }
    }
    return false;
}

void
pools_rules_check(struct finding_list *l, const struct pools *p)
{
    for (unsigned id = 0; p != NULL && id < p->id_count; id++) {
        const struct pool *pool = &p->pool[id];
        enum write_level level = pool->has_level ? pool->level : p->write_level;
        unsigned outer;

        if (!pool_has_tenant(p, id) && outer_find(p, id, pool_has_tenant, &outer)) {
            finding_list_add(l, FINDING_pool_without_tenants, 0, "%s\t%s", pool->name,
                             p->pool[outer].name);
        }
        if (!pool->names_regions && level != WRITE_LEVEL_QUORUM &&
            outer_find(p, id, pool_travels, &outer)) {
            finding_list_add(l, FINDING_pool_without_regions, 0, "%s\t%s", pool->name,
                             p->pool[outer].name);
        }
        if (pool->lag > 0 && !pool->names_lag && outer_find(p, id, pool_lags_long, &outer)) {
            finding_list_add(l, FINDING_pool_without_lag, 0, "%s\t%s", pool->name,
                             p->pool[outer].name);
        }
    }
}

/* True if the tenant of asked has a greater right to some key than the same tenant of in_force. */
static bool
tenant_gains(const struct pools *in_force, const struct pool_tenant *now, const struct pools *asked,
             const struct pool_tenant *then)
{
    const struct pools *both[] = { in_force, asked };
    bool gains = then->right[POOLS_DEFAULT] > now->right[POOLS_DEFAULT];

    /* A right changes only at a prefix of one of the tables. */
    for (unsigned k = 0; k < 2; k++) {
        for (unsigned i = 0; !gains && i < both[k]->prefix_count; i++) {
            struct slice key = both[k]->prefix[i].bytes;

            gains = then->right[pools_id_of(asked, key)] > now->right[pools_id_of(in_force, key)];
        }
    }
    return gains;
}

void
pools_rules_check_grants(struct finding_list *l, const struct pools *in_force,
                         const struct pools *asked, const char *cause)
{
    for (unsigned i = 0; asked != NULL && i < asked->tenant_count; i++) {
        const struct pool_tenant *then = &asked->tenant[i];
        const struct pool_tenant *now = pools_find_tenant(in_force, then->name);

        if (now == NULL || tenant_gains(in_force, now, asked, then)) {
            finding_list_add(l, FINDING_tenant_waits, 0, "%.*s\t%s\t%s",
                             FINDING_LIST_ARG(then->name), now ? "its new keys" : "all keys",
                             cause);
        }
    }
}
