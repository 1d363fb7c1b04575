#include "types/pools.h"

#include <stdlib.h>

const struct pool_prefix *
pools_prefix_of(const struct pools *p, struct slice key)
{
    for (unsigned i = p != NULL ? p->prefix_count : 0; i-- > 0;) {
        struct slice bytes = p->prefix[i].bytes;

        if (bytes.len <= key.len && slice_eq(bytes, slice_of(key.ptr, bytes.len))) {
            return &p->prefix[i];
        }
    }
    return NULL;
}

const struct pool *
pools_find(const struct pools *p, struct slice name)
{
    for (unsigned id = 0; p != NULL && name.len > 0 && id < p->id_count; id++) {
        if (slice_is(name, p->pool[id].name)) {
            return &p->pool[id];
        }
    }
    return NULL;
}

const struct pool_tenant *
pools_find_tenant(const struct pools *p, struct slice name)
{
    for (unsigned i = 0; p != NULL && i < p->tenant_count; i++) {
        if (slice_eq(name, p->tenant[i].name)) {
            return &p->tenant[i];
        }
    }
    return p != NULL && p->has_regions && slice_eq(name, p->region.name) ? &p->region : NULL;
}

const char *
pools_level_name(enum write_level level)
{
    static const char *const names[] = { "one", "all", "quorum" };

    return names[level];
}

void
pools_free(struct pools *p)
{
    if (p != NULL) {
        prefix_map_fini(&p->map);
        free(p->pool);
        free(p->prefix);
        free(p->tenant);
        free(p->bytes);
        free(p);
    }
}
