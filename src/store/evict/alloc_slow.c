/*
 * alloc_slow.c - makes room for a write when its class has no free chunk and the pool has no page.
 *
 * In this order, the writer
 *
 *   1. takes a page from a class that has a page's worth of free chunks,
 *   2. frees dead items, in any class (reclaim.c),
 *   3. takes a page from a class with items worth less than those it would have to evict,
 *   4. evicts an item of its own class (evict.c),
 *   5. takes a page from any class,
 *   6. if all else is reserved for pools, takes a page beyond the limit, or else a reserved item.
 *
 * An item within the window (evict_rank.h) goes only if no class can give a page without one.
 * Optional work stops before that.
 *
 * So memory follows a change of sizes as fast as the writes come.  While that lasts, the
 * maintenance thread empties pages ahead of the writers (slab_automove.c).
 */
#include "store/evict/evict_rank.h"
#include "store/evict/pool_limits.h"
#include "store/evict/slab_mover.h"

#define PRICE_RATIO   0.8f /* as memcached's slab_automove_ratio */
#define READS_RATIO   0.3f /* a further margin beyond the window, where one read makes a factor 4 */
#define RECLAIM_STEPS 16   /* that free nothing, for one write */
#define DONOR_SURVEYS 6    /* of other classes, for one decision */
#define SHORT_EPOCHS  16u  /* after which a class that has needed no room is idle */
#define PAGE_TRIES    3
#define FORCED_TRIES  8
#define EXTRA_BYTES   (4u << 20) /* beyond the limit, before a reserve is broken */

static float
page_price(const struct slab_class *k)
{
    return atomic_load_explicit(&k->survey.page_price, memory_order_relaxed);
}

static float
chunk_price(const struct slab_class *k)
{
    return atomic_load_explicit(&k->survey.chunk_price, memory_order_relaxed);
}

struct slab_class *
alloc_cheapest_class(struct store *s, uint64_t excluded)
{
    uint64_t classes = atomic_load_explicit(&s->slab.with_pages, memory_order_relaxed) & ~excluded;
    struct slab_class *best = NULL;

    for (; classes != 0; classes &= classes - 1) {
        struct slab_class *k = &s->slab.classes[__builtin_ctzll(classes)];
        if (best == NULL || page_price(k) < page_price(best)) {
            best = k;
        }
    }
    return best;
}

void
alloc_survey_next(struct store_ctx *c)
{
    struct store *s = c->store;
    uint64_t classes = atomic_load_explicit(&s->slab.with_pages, memory_order_relaxed);

    for (unsigned i = 0; i < s->slab.table.count; i++) {
        c->surveyed = c->surveyed % s->slab.table.count + 1;
        struct slab_class *k = &s->slab.classes[c->surveyed];
        if ((classes & slab_class_bit(k)) && evict_survey_is_old(s, k)) {
            evict_survey(c, k);
            return;
        }
    }
}

static bool
class_is_idle(const struct store *s, const struct slab_class *k)
{
    return atomic_load_explicit(&k->short_until, memory_order_relaxed) - store_written_epochs(s) >
           SHORT_EPOCHS;
}

/* Returns true if a page of `from` costs clearly less than the chunks that `to` would evict. */
static bool
move_pays(const struct store *s, const struct slab_class *from, const struct slab_class *to)
{
    float ratio = TUNED(s, move_ratio) > 0 ? (float)TUNED(s, move_ratio) : PRICE_RATIO;
    float price = chunk_price(to);

    /* The margin keeps pages from going back and forth.  An idle class takes none back. */
    if (TUNED(s, moves_eager) || class_is_idle(s, from)) {
        ratio = 1;
    } else if (!evict_rank_is_promised(price) && !evict_rank_goes_by_age(s) &&
               !evict_rank_is_excess(price)) {
        ratio *= READS_RATIO;
    }
    return page_price(from) < ratio * price && !evict_rank_is_reserved(page_price(from));
}

/* Returns true once the class has wanted a page for tuning.move_window seconds in a row. */
static bool
window_has_passed(const struct store_ctx *c, struct slab_class *k, bool wants)
{
    unsigned window = TUNED(c->store, move_window);

    if (window == 0 || c->recovers) {
        return wants;
    }
    spin_lock(&k->lock);
    k->wants_since = !wants ? 0 : k->wants_since != 0 ? k->wants_since : c->sec;
    bool passed = wants && c->sec >= k->wants_since + window;
    spin_unlock(&k->lock);
    return passed;
}

struct slab_class *
alloc_donor_class(struct store_ctx *c, struct slab_class *to)
{
    struct store *s = c->store;
    struct slab_class *from = NULL;
    bool pays = false;
    /* A pool that crosses a limit makes the surveys of all its classes old. */
    int surveys = pool_limits_table(s) != NULL ? SLAB_CLASS_MAX : DONOR_SURVEYS;

    if (evict_survey_is_old(s, to)) {
        evict_survey(c, to);
    }
    for (int i = 0; i <= surveys && !pays; i++) {
        from = alloc_cheapest_class(s, slab_class_bit(to));
        if (from != NULL && evict_survey_is_old(s, from)) {
            evict_survey(c, from);
        } else if (from != NULL && move_pays(s, from, to)) {
            pays = !evict_price_last_page(c, from); /* else another class may be cheaper */
        } else {
            break;
        }
    }
    return window_has_passed(c, to, pays) ? from : NULL;
}

enum move_kind
alloc_donor_move(const struct slab_class *from)
{
    if (evict_rank_is_excess(page_price(from))) {
        return MOVE_EXCESS;
    }
    /* The donor's price comes from a sample, so it may have fewer old items than it seems. */
    return evict_rank_is_promised(page_price(from)) ? MOVE_CHEAPEST : MOVE_OLD;
}

bool
alloc_spare_page(struct store_ctx *c, struct slab_class *to)
{
    struct slab *s = &c->store->slab;
    uint64_t classes = atomic_load_explicit(&s->with_spare, memory_order_relaxed);

    for (classes &= ~slab_class_bit(to); classes != 0; classes &= classes - 1) {
        struct slab_class *from = &s->classes[__builtin_ctzll(classes)];

        if (atomic_load_explicit(&from->stuck, memory_order_relaxed) == store_moment(c)) {
            continue;
        }
        for (int i = 0; i < PAGE_TRIES; i++) {
            if (slab_mover_now(c, from, to, MOVE_SPARE)) {
                return true;
            }
        }
        if (atomic_load_explicit(&s->with_spare, memory_order_relaxed) & slab_class_bit(from)) {
            atomic_store_explicit(&from->stuck, store_moment(c), memory_order_relaxed);
        }
    }
    return false;
}

/* True unless a page of the class is known to cost items within the window.  A class without any
 * victim may be empty, with some of its chunks in the threads' stocks. */
static bool
class_may_give_old_page(struct store_ctx *c, struct slab_class *k)
{
    if (!evict_rank_is_promised(page_price(k))) {
        (void)evict_price_last_page(c, k);
    }
    return !evict_rank_is_promised(page_price(k)) || isinf(chunk_price(k));
}

/* Tries every class, at its present price.  The usual search trusts old surveys and gives up early,
 * which must not cost an item within the window. */
static bool
take_old_page(struct store_ctx *c, struct slab_class *to)
{
    struct store *s = c->store;
    uint64_t excluded = slab_class_bit(to);
    uint64_t classes = atomic_load_explicit(&s->slab.with_pages, memory_order_relaxed) & ~excluded;

    for (; classes != 0; classes &= classes - 1) {
        struct slab_class *k = &s->slab.classes[__builtin_ctzll(classes)];

        if (evict_survey_is_old(s, k)) {
            evict_survey(c, k);
        }
        if (atomic_load_explicit(&k->stuck, memory_order_relaxed) == store_moment(c) ||
            (evict_rank_is_promised(page_price(k)) && !isinf(chunk_price(k)))) {
            excluded |= slab_class_bit(k);
        }
    }
    for (struct slab_class *from; (from = alloc_cheapest_class(s, excluded)) != NULL;) {
        for (int i = 1; i <= PAGE_TRIES && class_may_give_old_page(c, from); i++) {
            if (slab_mover_now(c, from, to, MOVE_OLD)) {
                return true;
            }
            if (i == PAGE_TRIES) {
                atomic_store_explicit(&from->stuck, store_moment(c), memory_order_relaxed);
            }
        }
        excluded |= slab_class_bit(from);
    }
    return false;
}

/* Likewise tries every class that may have items of a pool above its max. */
static bool
take_excess_page(struct store_ctx *c, struct slab_class *to)
{
    struct store *s = c->store;
    uint64_t left = atomic_load_explicit(&s->pools->excess_classes, memory_order_relaxed);

    left &= chunk_price(to) >= EVICT_RANK_EXCESS_WORTH ? ~slab_class_bit(to) : 0;
    for (unsigned i = 0; i < 2 * SLAB_CLASS_MAX && left != 0; i++) {
        struct slab_class *from = alloc_cheapest_class(s, ~left);

        if (from == NULL) {
            break;
        }
        if (evict_survey_is_old(s, from)) {
            evict_survey(c, from);
        } else if (page_price(from) < EVICT_RANK_EXCESS_WORTH &&
                   slab_mover_now(c, from, to, MOVE_EXCESS)) {
            return true;
        } else {
            left &= ~slab_class_bit(from);
        }
    }
    return false;
}

static bool
take_cheaper_page(struct store_ctx *c, struct slab_class *to, bool spares_window)
{
    struct store *s = c->store;

    atomic_store_explicit(&to->short_until, store_written_epochs(s) + SHORT_EPOCHS,
                          memory_order_relaxed);
    alloc_survey_next(c);
    bool has_page = take_excess_page(c, to) || (evict_rank_is_promised(chunk_price(to)) &&
                                                TUNED(s, move_window) == 0 && take_old_page(c, to));

    for (int i = 0; i < PAGE_TRIES && !has_page; i++) {
        struct slab_class *from = alloc_donor_class(c, to);

        if (from == NULL) {
            break;
        }
        if (spares_window && alloc_donor_move(from) > MOVE_OLD) {
            return false; /* a writer would take that page */
        }
        has_page = slab_mover_now(c, from, to, alloc_donor_move(from));
    }
    if (has_page) {
        atomic_store_explicit(&s->growing_class, to->id, memory_order_relaxed);
    } else {
        atomic_store_explicit(&to->survey.compared, true, memory_order_relaxed);
    }
    return has_page;
}

static bool
take_any_page(struct store_ctx *c, struct slab_class *to)
{
    uint64_t excluded = slab_class_bit(to);
    int surveys = 0;

    for (int i = 0; i < FORCED_TRIES + surveys && c->store->config.evict; i++) {
        struct slab_class *from = alloc_cheapest_class(c->store, excluded);

        if (from == NULL) {
            excluded = slab_class_bit(to);
        } else if (evict_survey_is_old(c->store, from) && surveys < SLAB_CLASS_MAX) {
            surveys++;
            evict_survey(c, from);
            (void)evict_price_last_page(c, from);
        } else if (!evict_rank_is_reserved(page_price(from)) &&
                   slab_mover_now(c, from, to, MOVE_CHEAPEST)) {
            return true;
        } else {
            excluded |= slab_class_bit(from);
        }
    }
    return false;
}

static bool
free_dead_items(struct store_ctx *c)
{
    for (int i = 0; i < RECLAIM_STEPS && reclaim_is_due(c); i++) {
        if (reclaim_step(c, REMOVE_DEAD_WRITER) > 0) {
            return true;
        }
    }
    return false;
}

static inline __attribute__((always_inline)) bool
make_room_by_eviction(struct store_ctx *c, struct slab_class *k, bool spares_window)
{
    struct store *s = c->store;
    bool moves = TUNED(s, moves);

    /* Each new survey may find only young items, so the class is compared again. */
    for (unsigned surveys = 0; s->config.evict && surveys < (c->lost_picks ? SURVEYS_LOST : 2);
         surveys++) {
        c->lost_picks = false;
        if (surveys > 0 || evict_survey_is_old(s, k)) {
            evict_survey(c, k);
        }
        bool has_old = !evict_rank_is_promised(chunk_price(k)); /* another thread may survey anew */
        bool compared = atomic_load_explicit(&k->survey.compared, memory_order_relaxed);
        if ((moves && !compared && take_cheaper_page(c, k, spares_window)) ||
            evict_next(c, k, spares_window || has_old)) {
            return true;
        }
    }
    return !spares_window && (evict_one(c, k) || alloc_spare_page(c, k) || take_any_page(c, k));
}

/* Tries each class at its present price. */
static bool
take_unreserved_page(struct store_ctx *c, struct slab_class *to)
{
    struct slab *s = &c->store->slab;
    uint64_t classes = atomic_load(&s->with_pages) & ~slab_class_bit(to);

    for (; classes != 0; classes &= classes - 1) {
        struct slab_class *from = &s->classes[__builtin_ctzll(classes)];

        evict_survey(c, from);
        for (int i = 0; i < PAGE_TRIES && !evict_rank_is_reserved(page_price(from)); i++) {
            if (slab_mover_now(c, from, to, MOVE_CHEAPEST)) {
                return true;
            }
        }
    }
    return false;
}

/* In a store with few pages, each may have a reserved item.  Or uploads hold all other memory. */
static __attribute__((noinline)) bool
make_room_beside_reserves(struct store_ctx *c, struct slab_class *k)
{
    struct slab *s = &c->store->slab;
    bool has_page = (atomic_load(&s->with_pages) & slab_class_bit(k)) != 0;

    if (pool_limits_table(c->store) == NULL || !c->store->config.evict) {
        return false;
    }
    if (take_unreserved_page(c, k) ||
        slab_page_grant_extra(s, k, has_page ? EXTRA_BYTES >> s->page_shift : s->table.count)) {
        return true;
    }
    c->waives = WAIVES_RESERVES;
    bool has_freed = evict_one(c, k) || take_unreserved_page(c, k);
    c->waives = WAIVES_NOTHING;
    return has_freed;
}

bool
alloc_by_removal(struct store_ctx *c, struct slab_class *k)
{
    return free_dead_items(c) || make_room_by_eviction(c, k, true);
}

bool
alloc_slow(struct store_ctx *c, struct slab_class *k, bool may_reclaim)
{
    _Atomic bool *overflowed = &c->store->compressor.overflowed;

    if ((TUNED(c->store, moves) || c->store->flash != NULL) && alloc_spare_page(c, k)) {
        return true;
    }
    if (c->is_optional) {
        return alloc_by_removal(c, k);
    }
    if (may_reclaim && free_dead_items(c)) {
        return true;
    }
    if (atomic_load_explicit(&c->store->kept.can_yield, memory_order_relaxed)) {
        kept_values_yield(c);
        return true;
    }
    if (!atomic_load_explicit(overflowed, memory_order_relaxed)) {
        atomic_store_explicit(overflowed, true, memory_order_relaxed);
    }
    return make_room_by_eviction(c, k, false) || make_room_beside_reserves(c, k);
}
