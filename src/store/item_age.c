#include "store/item_age.h"

bool
item_age_advance(struct item_age_clock *a, uint64_t bytes, size_t limit, uint32_t now)
{
    uint64_t epoch_bytes = limit / ITEM_AGE_TURNOVER + 1;

    spin_lock(&a->lock);
    uint32_t epoch = item_age_epoch(a);

    a->bytes += bytes;
    bool ended = a->bytes >= epoch_bytes;
    for (; a->bytes >= epoch_bytes; a->bytes -= epoch_bytes) {
        atomic_store_explicit(&a->began[++epoch % ITEM_AGE_HISTORY], now, memory_order_relaxed);
    }
    if (ended) {
        uint32_t stamp = STAMP_PRECISE | epoch % STAMP_EPOCHS << STAMP_EPOCH_SHIFT |
                         now % STAMP_SECONDS << SEEN_SHIFT;
        atomic_store_explicit(&a->epoch, epoch, memory_order_release);
        atomic_store_explicit(&a->stamp, stamp, memory_order_release);
        atomic_store_explicit(&a->since, now, memory_order_release);
    }
    spin_unlock(&a->lock);
    return ended;
}
