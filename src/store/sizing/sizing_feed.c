#include "store/sizing/sizing_feed.h"

bool
sizing_feed_take(struct sizing_feed *f, struct sizing_feed_event *ret)
{
    uint32_t at = atomic_load_explicit(&f->tail, memory_order_relaxed);
    struct sizing_feed_slot *slot = &f->slot[at % SIZING_FEED_EVENTS];
    uint32_t info = atomic_load_explicit(&slot->info, memory_order_acquire);

    if (info == 0) {
        return false;
    }
    *ret = (struct sizing_feed_event){
        .hash = atomic_load_explicit(&slot->hash, memory_order_relaxed),
        .bytes = atomic_load_explicit(&slot->bytes, memory_order_relaxed),
        .second = info / SIZING_FEED_KINDS,
        .kind = (enum sizing_feed_kind)(info % SIZING_FEED_KINDS - 1),
    };
    atomic_store_explicit(&slot->info, 0, memory_order_relaxed);
    atomic_store_explicit(&f->tail, at + 1, memory_order_release);
    return true;
}
