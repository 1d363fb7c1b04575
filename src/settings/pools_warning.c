#include "settings/pools_warning.h"

static bool
pool_has_tenant(const struct pools *p, unsigned id)
{
    bool has = false;

    for (unsigned i = 0; i < p->tenant_count; i++) {
        has |= p->tenant[i].right[id] != POOL_RIGHT_NONE;
    }
    return has;
}

bool
pools_warning_of(const struct pools *p, unsigned id, unsigned *ret_outer)
{
    for (const struct pool_prefix *at = p->prefix; at < p->prefix + p->prefix_count; at++) {
        if (at->pool != id || pool_has_tenant(p, id)) {
            continue;
        }
        struct slice shorter = slice_of(at->bytes.ptr, at->bytes.len - 1);
        unsigned outer = shorter.len > 0 ? pools_id_of(p, shorter) : POOLS_DEFAULT;

        if (pool_has_tenant(p, outer)) {
            *ret_outer = outer;
            return true;
        }
    }
    return false;
}
