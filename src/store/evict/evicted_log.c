/*
 * evicted_log.c - collects the evictions of each thread for the write-ahead log.
 *
 * Only the ctx's thread accesses its list. Tested in t/unit/node/replay.c.
 */
#include "store/store_impl.h"

#include <stdlib.h>

static bool
gone_reserve(struct gone_list *l, uint32_t cap)
{
    struct removal_note *gone = realloc(l->gone, cap * sizeof *gone);

    if (gone == NULL) {
        return false;
    }
    l->gone = gone;
    l->cap = cap;
    return true;
}

void
evicted_log_add(struct store_ctx *c, const struct item *it)
{
    struct gone_list *l = &c->gone;

    if (l->count == l->cap && !(c->recovers && gone_reserve(l, 2 * l->cap))) {
        metric_add(c->metrics, M_GONE_MISSED, 1);
        return;
    }
    l->gone[l->count++] = tombstone_gc_item_note(c->store, it);
}

bool
store_next_evicted(struct store_ctx *c, struct removal_note *ret)
{
    struct gone_list *l = &c->gone;

    if (l->gone == NULL) {
        (void)gone_reserve(l, STORE_GONE_MAX); /* retried at the next call */
    }
    if (l->count == 0) {
        return false;
    }
    *ret = l->gone[--l->count];
    return true;
}

void
store_begin_recovery(struct store_ctx *c)
{
    c->recovers = true;
    if (!gone_reserve(&c->gone, STORE_GONE_MAX)) {
        metric_add(c->metrics, M_GONE_MISSED, 1);
    }
}

void
evicted_log_fini(struct store_ctx *c)
{
    free(c->gone.gone);
    c->gone = (struct gone_list){ 0 };
}

void
evicted_log_flushed(struct store_ctx *c, const struct item *it)
{
    if (item_load_version(it) > atomic_load_explicit(&c->store->floor, memory_order_relaxed)) {
        evicted_log_note(c, it);
    }
}
