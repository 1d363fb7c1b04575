/*
 * reclaim.c - frees expired and flushed items as soon as they are dead.
 *
 * Every page knows the second in which its first item expires, and so does every group of pages.
 * Once a second a pass sweeps the pages that are due; after a flush it sweeps all pages.  The
 * maintenance thread drives the pass, and so does a writer that would otherwise have to evict.
 * Each takes a slice of a page under the pass's lock, and sweeps it without any.  The helpers join
 * a pass that takes more than one tick.
 *
 * A page that yields little rests for twice as long each time, up to REST_MAX.  Otherwise scattered
 * expiry times would have the whole memory swept every second.  Eviction still takes the dead items
 * of resting pages first, as far as its survey meets them.
 * Tested in t/unit/store/memory.c and corners.c.
 */
#include "store/item_lock.h"

#define SLICE_CHUNKS   256u
#define SEEK_STEPS     512u /* pages and groups that are skipped per hold of the lock */
#define HELPER_TICKS   4u   /* budgets that a helper spends at a time */
#define YIELD_SHARE    32u  /* a sweep paid if it freed one in so many items */
#define REST_MAX       63u  /* seconds */
#define REVIEW_SECONDS (STAMP_SECONDS / 8) /* between two passes over all pages: 9 hours */

static bool
is_due(const _Atomic uint32_t *due, uint32_t now)
{
    return atomic_load_explicit(due, memory_order_relaxed) - 1 < now;
}

/* 0 means never in both. */
static void
due_lower(_Atomic uint32_t *due, uint32_t to)
{
    uint32_t have = atomic_load_explicit(due, memory_order_relaxed);

    while (to - 1 < have - 1 && !atomic_compare_exchange_weak(due, &have, to)) {
    }
}

static _Atomic uint32_t *
group_due(const struct slab *s, uint32_t page)
{
    return &s->group_due[page / SLAB_GROUP];
}

void
reclaim_note(struct store *s, const struct item *it, uint32_t expires)
{
    uint32_t page = slab_page_of(&s->slab, it);

    due_lower(&s->slab.pages[page].due, expires);
    due_lower(group_due(&s->slab, page), expires);
}

/* Starts a pass if one is due.  Returns false if there is nothing to do. */
static bool
pass_prepare(struct store_ctx *c, struct reclaim *r)
{
    struct store *s = c->store;
    uint64_t floor = atomic_load_explicit(&s->floor, memory_order_relaxed);
    bool flushed = floor != atomic_load_explicit(&r->floor, memory_order_relaxed);

    if (!flushed && (r->page < r->end || c->sec <= r->began)) {
        return r->page < r->end;
    }
    r->review = !flushed && c->sec - r->reviewed >= REVIEW_SECONDS;
    r->all_pages = flushed || r->review;
    r->reviewed = r->all_pages ? c->sec : r->reviewed;
    r->began = c->sec;
    r->page = r->chunk = 0;
    spin_lock(&s->slab.lock);
    r->end = s->slab.page_max - s->slab.fresh > SLAB_GROUP /* whole groups */
                 ? (s->slab.fresh | (SLAB_GROUP - 1)) + 1
                 : s->slab.page_max;
    spin_unlock(&s->slab.lock);
    atomic_store_explicit(&r->done, 0, memory_order_relaxed);
    atomic_store_explicit(&r->floor, floor, memory_order_relaxed);
    return true;
}

/* Moves on to a page that must be swept.  Returns false if it has found none yet. */
static bool
pass_seek(const struct store_ctx *c, struct reclaim *r)
{
    const struct slab *s = &c->store->slab;

    for (unsigned i = 0; i < SEEK_STEPS && r->page < r->end; i++) {
        struct page *p = &s->pages[r->page];

        if (r->page % SLAB_GROUP == 0) {
            if (!r->all_pages && !is_due(group_due(s, r->page), c->sec)) {
                r->page += SLAB_GROUP;
                continue;
            }
            atomic_store(group_due(s, r->page), 0); /* its pages lower it again */
        }
        if (r->all_pages || (is_due(&p->due, c->sec) && c->sec - p->swept > p->rest)) {
            r->class_id = atomic_load_explicit(&p->class_id, memory_order_relaxed);
            r->items = r->freed = 0;
            atomic_store(&p->due, 0);
            return true;
        }
        due_lower(group_due(s, r->page++), atomic_load(&p->due));
    }
    return false;
}

/* Returns true if it has unlinked the item.  The chunk may be in reuse. */
static bool
item_sweep(struct store_ctx *c, struct slab_class *k, struct item *it, enum removal why)
{
    uint32_t meta = item_meta(it);

    if (meta_value_at(meta) > slab_room(&c->store->slab, it)) {
        return false;
    }
    uint32_t seen = item_age_seen(&c->store->age, it, meta);
    bool dead = item_is_dead(c, it);
    /* Without the crawler, a background pass only renews the age stamps. */
    bool frees = why != REMOVE_DEAD_CRAWLER || TUNED(c->store, crawler);
    struct item_lock g;

    if (dead && frees && evict_dead(c, k, it, why)) {
        return true;
    }
    reclaim_note(c->store, it, dead ? c->sec : item_ext(it, meta).expires);
    if (!(meta & ITEM_SHORT) && (seen & STAMP_PRECISE) &&
        item_age_idle_seconds(seen, c->sec) >= REVIEW_SECONDS && item_lock_try(c->store, it, &g)) {
        seen = item_age_seen(&c->store->age, it, g.meta);
        item_age_set_seen(&c->store->age, it, g.meta, item_age_plain(seen, c->sec));
        item_unlock(&g);
    }
    return false;
}

/* The chunks of a page that one thread sweeps. */
struct slice_of_page {
    struct slab_class *k;
    uint32_t page, chunk, end;
    bool is_last;
    uint32_t items, freed; /* the last slice also counts the earlier ones that have ended */
};

/* Returns false if there is none now. */
static bool
slice_take_locked(struct store_ctx *c, struct reclaim *r, struct slice_of_page *ret)
{
    struct slab *s = &c->store->slab;

    if (!pass_prepare(c, r) || (r->chunk == 0 && !pass_seek(c, r))) {
        return false;
    }
    struct slab_class *k = &s->classes[r->class_id];

    *ret = (struct slice_of_page){ k, r->page, r->chunk, r->chunk + SLICE_CHUNKS, false, 0, 0 };
    r->chunk = ret->end;
    if (ret->end >= k->per_page || !slab_page_is_in(s, k, r->page)) {
        ret->end = ret->end < k->per_page ? ret->end : k->per_page;
        ret->is_last = true;
        ret->items = r->items;
        ret->freed = r->freed;
        r->page++;
        r->chunk = 0;
    }
    return true;
}

static void
slice_end_locked(const struct store_ctx *c, struct reclaim *r, const struct slice_of_page *slice)
{
    struct page *p = &c->store->slab.pages[slice->page];
    bool paid = r->all_pages || slice->freed * YIELD_SHARE >= slice->items;
    bool rested = c->sec - p->swept > 2 * REST_MAX;

    if (slice->is_last) {
        p->rest = paid || rested ? 0 : (uint8_t)((2u * p->rest + 1) & REST_MAX);
        p->swept = c->sec;
    } else if (slice->page == r->page) {
        r->items += slice->items;
        r->freed += slice->freed;
    }
}

/* Returns the number of items that it has freed. */
static unsigned
slice_sweep(struct store_ctx *c, struct slice_of_page *slice, enum removal why)
{
    const struct slab *s = &c->store->slab;
    struct slab_class *k = slice->k;
    char *start = slab_page_start(s, slice->page);
    struct item *dead[SLICE_CHUNKS];
    unsigned count = 0, items = 0;

    for (uint32_t i = slice->chunk; i < slice->end && slab_page_is_in(s, k, slice->page); i++) {
        struct item *it = (struct item *)(void *)(start + (size_t)i * k->chunk);

        __builtin_prefetch((char *)it + 8 * k->chunk);
        if (item_kind(it) == ITEM_LINKED) {
            items++;
            dead[count] = it;
            count += item_sweep(c, k, it, why);
        }
    }
    item_release_all(c, k, dead, count);
    tally_add(&c->sweeps[k->id].crawler_checked, items);
    metric_add(c->metrics, M_CRAWLER_CHECKED, items);
    slice->items += items;
    slice->freed += count;
    return count;
}

unsigned
reclaim_step(struct store_ctx *c, enum removal why)
{
    struct reclaim *r = &c->store->reclaim;
    struct slice_of_page slice;
    unsigned count = 0;

    spin_lock(&r->lock);
    if (slice_take_locked(c, r, &slice)) {
        spin_unlock(&r->lock);
        count = slice_sweep(c, &slice, why);
        spin_lock(&r->lock);
        slice_end_locked(c, r, &slice);
    }
    if (r->page >= r->end) {
        atomic_store_explicit(&r->done, r->began, memory_order_relaxed);
    }
    spin_unlock(&r->lock);
    return count;
}

/* arg: the budget, an unsigned. */
static void
steps_run(struct store_ctx *c, void *arg)
{
    unsigned budget = *(const unsigned *)arg;

    for (unsigned spent = 0; spent < budget && reclaim_is_due(c); spent += SLICE_CHUNKS / 4) {
        spent += reclaim_step(c, REMOVE_DEAD_CRAWLER);
    }
}

bool
reclaim_tick(struct store_ctx *c, unsigned budget)
{
    struct reclaim *r = &c->store->reclaim;

    spin_lock(&r->lock);
    bool review = (r->review && r->page < r->end) || c->sec - r->reviewed >= REVIEW_SECONDS;
    spin_unlock(&r->lock);
    if (!TUNED(c->store, crawler) && !review) {
        return false;
    }
    steps_run(c, &budget);
    if (c->helpers.count > 0 && reclaim_is_due(c)) {
        store_run_job(c, c->helpers.count, steps_run, &(unsigned){ HELPER_TICKS * budget });
    }
    return reclaim_is_due(c);
}
