#include "node/stats/memory_used.h"
#include "store/store_admin.h"
#include "store/store_flash.h"

/* Of the limit; a full store may have less than that outside its pages. */
#define RESERVE_SHARE 8u

double
memory_used_share(struct store *s)
{
    struct store_stats all;
    bool evicts = false;

    store_get_stats(s, &all);
    size_t flash_reserve = store_flash_reserve_bytes(s);
    uint64_t used = all.table_bytes, unusable = flash_reserve;

    for (unsigned id = 1; id <= all.classes; id++) {
        struct store_class_stats k;

        store_get_class_counts(s, (uint8_t)id, &k);
        used += k.chunks_used * k.chunk_size;
        /* Flash evicts a whole region at once, which frees pages of stubs. */
        evicts |= flash_reserve > 0 && k.evicted > 0;
        if (k.chunks_free <= k.chunks_per_page) { /* no page can move to another class */
            unusable += k.chunks_free * k.chunk_size;
            evicts |= k.chunks_used > k.chunks_free && k.evicted + k.outofmemory > 0;
        }
    }
    if (used >= all.limit || (evicts && used + unusable >= all.limit - all.limit / RESERVE_SHARE)) {
        return 1;
    }
    return (double)used / (double)all.limit;
}
