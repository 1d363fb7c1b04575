#include "settings/pools_regions.h"
#include "base/hash.h"
#include "types/region.h"

/* Other regions get the result, so the formula must not change. */
static uint64_t
digest_add(uint64_t digest, struct slice prefix, const struct pool *pool)
{
    uint64_t parts[] = { digest, hash_bytes(prefix.ptr, prefix.len), pool->regions,
                         (uint64_t)pool->lag };

    return hash_bytes(parts, sizeof parts) | 1;
}

void
pools_regions_finish(struct pools *t)
{
    t->region.name = SLICE(REGION_LOGIN);
    for (unsigned id = 0; id < t->id_count; id++) {
        bool travels = t->pool[id].regions != POOL_REGIONS_NONE;

        t->has_regions |= travels;
        t->region.right[id] = travels ? POOL_RIGHT_WRITE : POOL_RIGHT_NONE;
    }
    if (t->pool[POOLS_DEFAULT].regions != POOL_REGIONS_NONE) {
        t->regions_digest = digest_add(0, SLICE(""), &t->pool[POOLS_DEFAULT]);
    }
    /* A prefix counts if its keys travel, or would without it. */
    for (const struct pool_prefix *p = t->prefix; p < t->prefix + t->prefix_count; p++) {
        struct slice shorter = slice_of(p->bytes.ptr, p->bytes.len - 1);
        unsigned outer = shorter.len > 0 ? pools_id_of(t, shorter) : POOLS_DEFAULT;

        if (t->pool[p->pool].regions != POOL_REGIONS_NONE ||
            t->pool[outer].regions != POOL_REGIONS_NONE) {
            t->regions_digest = digest_add(t->regions_digest, p->bytes, &t->pool[p->pool]);
        }
    }
}
