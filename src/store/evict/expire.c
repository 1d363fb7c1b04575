/*
 * expire.c - the crawler: walks whole classes and frees their dead items.
 *
 * It walks the classes that store_crawl() names, and all classes when it is switched on.  A walk
 * goes as far as the class went when it began.  Between walks it drives reclaim.c.
 */
#include "store/item_lock.h"

#define HOLD_MAX 1024u /* chunks per hold of a class */

static void
class_start_walk(const struct store_ctx *c, struct slab_class *k, enum walk_kind why)
{
    spin_lock(&k->lock);
    k->walk = why;
    k->crawl_page = k->crawl_chunk = 0;
    k->crawl_end = k->page_count;
    k->crawl_since = c->sec;
    k->crawl_seen = k->crawl_dead = 0;
    spin_unlock(&k->lock);
    metric_add(c->metrics, M_CRAWLER_STARTS, k->crawl_end > 0);
}

/* -- walking ------------------------------------------------------------------------------------
 */

/* One hold of the class's lock. */
struct step {
    struct item *dead[64]; /* released after unlocking */
    unsigned count, looked, items;
};

/* Looks at the next chunk. Class locked. */
static void
step_look(struct store_ctx *c, struct slab_class *k, struct step *step)
{
    char *page = slab_page_start(&c->store->slab, k->pages[k->crawl_page]);
    struct item *chunk = (struct item *)(void *)(page + (size_t)k->crawl_chunk * k->chunk);
    struct item *it = item_lock_item(&c->store->slab, chunk);

    step->looked++;
    if (++k->crawl_chunk >= k->per_page) {
        k->crawl_chunk = 0;
        k->crawl_page++;
    }
    if (it == NULL) {
        return;
    }
    step->items++;
    if (item_is_dead(c, it) && evict_dead(c, k, it, REMOVE_DEAD_CRAWLER)) {
        step->dead[step->count++] = it;
    }
}

/* True if the walk has ended. Class locked. */
static bool
class_is_walked(const struct store *s, const struct slab_class *k)
{
    uint32_t end = k->crawl_end < k->page_count ? k->crawl_end : k->page_count;
    uint32_t max = TUNED(s, crawler_max);

    return k->crawl_page >= end || (max != 0 && k->crawl_seen >= max);
}

static void
class_end_walk(struct store_ctx *c, struct slab_class *k, enum walk_kind why)
{
    struct store *s = c->store;
    uint64_t others = ~(UINT64_C(1) << k->id);

    if (why == WALK_ASKED) {
        s->tick_asked &= others;
        atomic_fetch_and_explicit(&s->asked_crawl, others, memory_order_release);
    }
    if (k->crawl_end > 0) {
        event_crawled(c, k->id, k->crawl_seen, k->crawl_dead, c->sec - k->crawl_since);
    }
}

/* Looks at some chunks of a class that is walked; returns how many. */
static unsigned
class_walk(struct store_ctx *c, struct slab_class *k, unsigned budget)
{
    struct step step = { .count = 0 };
    enum walk_kind why = k->walk;

    spin_lock(&k->lock);
    bool over = class_is_walked(c->store, k);
    budget = budget < HOLD_MAX ? budget : HOLD_MAX;
    while (!over && step.looked < budget && step.count < sizeof step.dead / sizeof step.dead[0]) {
        unsigned items = step.items;
        step_look(c, k, &step);
        k->crawl_seen += step.items - items;
        over = class_is_walked(c->store, k);
    }
    k->crawl_dead += step.count;
    tally_add(&c->sweeps[k->id].crawler_checked, step.items);
    k->walk = over ? WALK_NONE : why;
    spin_unlock(&k->lock);
    while (step.count > 0) {
        item_release(c, step.dead[--step.count]);
    }
    metric_add(c->metrics, M_CRAWLER_CHECKED, step.items);
    if (over) {
        class_end_walk(c, k, why);
    }
    return step.looked + 1;
}

/* Advances the walks, starting at the class that got no budget last time. True if work remains. */
static bool
walk_step(struct store_ctx *c, unsigned budget)
{
    struct store *s = c->store;
    unsigned classes = s->slab.table.count, spent = 0;
    bool walking = false;

    for (unsigned i = 0; i < classes; i++) {
        struct slab_class *k = &s->slab.classes[(s->tick_class + i) % classes + 1];
        while (k->walk != WALK_NONE && spent < budget) {
            spent += class_walk(c, k, budget - spent);
        }
        if (k->walk != WALK_NONE) {
            s->tick_class = (s->tick_class + i) % classes;
            walking = true;
            break;
        }
    }
    return walking;
}

/* -- scheduling -------------------------------------------------------------------------------- */

/* Starts or stops the walks when tuning.crawler changes. */
static void
walks_due(struct store_ctx *c)
{
    struct store *s = c->store;
    bool on = TUNED(s, crawler);

    for (unsigned id = 1; id <= s->slab.table.count; id++) {
        struct slab_class *k = &s->slab.classes[id];
        if (!on && k->walk == WALK_DUE) {
            k->walk = WALK_NONE;
        } else if (on && !s->tick_crawler && k->walk == WALK_NONE) {
            class_start_walk(c, k, WALK_DUE);
        }
    }
    s->tick_crawler = on;
}

/* Starts the walks that store_crawl() requested. */
static void
walks_asked(struct store_ctx *c)
{
    struct store *s = c->store;
    uint64_t asked = atomic_load_explicit(&s->asked_crawl, memory_order_acquire);

    if (s->tick_asked != 0 || asked == 0) {
        return; /* already running, or no request */
    }
    for (unsigned id = 1; id <= s->slab.table.count; id++) {
        if (asked >> id & 1) {
            class_start_walk(c, &s->slab.classes[id], WALK_ASKED);
        }
    }
    s->tick_asked = asked;
}

usec_t
expire_tick(struct store_ctx *c, unsigned budget)
{
    struct store *s = c->store;
    usec_t sleep = TUNED(s, crawler_sleep), since = c->now - s->crawled;
    bool was = atomic_load_explicit(&s->crawling, memory_order_relaxed);

    walks_due(c);
    walks_asked(c);
    if (was && since > 0 && since < sleep) { /* woken early for other work */
        return sleep - since;
    }
    s->crawled = c->now;
    bool walking = walk_step(c, budget) || reclaim_tick(c, budget);
    atomic_store_explicit(&s->crawling, walking, memory_order_relaxed);
    return walking ? sleep : USEC_PER_SEC;
}

/* -- requests ---------------------------------------------------------------------------------- */

enum store_asked
store_crawl(struct store *s, uint64_t classes)
{
    uint64_t none = 0, known = ~UINT64_C(0) >> (63 - s->slab.table.count) & ~UINT64_C(1);
    bool any = false;

    if (!TUNED(s, crawler)) {
        return STORE_ASKED_OFF;
    }
    if (classes == 0 || (classes & ~known) != 0) {
        return STORE_ASKED_BADCLASS;
    }
    for (unsigned id = 1; id <= s->slab.table.count && !any; id++) {
        any = (classes >> id & 1) != 0 && store_class_in_use(s, (uint8_t)id);
    }
    if (atomic_load_explicit(&s->asked_crawl, memory_order_relaxed) != 0) {
        return STORE_ASKED_BUSY;
    }
    if (!any) {
        return STORE_ASKED_NOTHING;
    }
    if (!atomic_compare_exchange_strong(&s->asked_crawl, &none, classes)) {
        return STORE_ASKED_BUSY;
    }
    atomic_store_explicit(&s->asked, true, memory_order_release);
    return STORE_ASKED_OK;
}
