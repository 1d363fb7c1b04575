/*
 * slab_automove.c - moves pages in the background, one at a time.
 *
 * In this order, it
 *
 *   1. moves the page that an operator asked for (store_move_page),
 *   2. gives pages back while the limit is exceeded, after cache_memlimit or growth of the table,
 *   3. keeps some empty pages in the pool while a class grows at the cost of others (alloc_slow.c),
 *   4. returns pages to the pool from classes that have long had many free chunks.
 */
#include "store/evict/slab_mover.h"
#include "store/evict/pool_count.h"

#define HOPE_SECONDS   64u /* between retries on a full file system */
#define STALLED_ROUNDS 8   /* passes without progress before a page is given back */
#define FAILED_MAX     4u  /* pages given back before the rest waits for the next second */
#define SPARE_WAIT     10u /* seconds that chunks must be free, unless there is a move_window */
#define RESERVE_SHARE  64u /* of the memory is emptied ahead of need, */
#define RESERVE_MAX    (8u << 20) /* up to so many bytes, */
#define RESERVE_ITEMS  64u /* of pages that hold at least so many items */

static uint32_t
class_pages(struct slab_class *k)
{
    spin_lock(&k->lock);
    uint32_t n = k->page_count;
    spin_unlock(&k->lock);
    return n;
}

/* -- requests ---------------------------------------------------------------------------------- */

#define ASKED       (UINT32_C(1) << 31) /* then source + 1 and destination */
#define ASKED_SHIFT 8

/* The class with most pages but dst, 0: none has two. */
static int
source_any(struct store *s, int dst)
{
    uint32_t most = 1;
    int best = 0;

    for (int id = 1; id <= (int)s->slab.table.count; id++) {
        uint32_t n = id != dst ? class_pages(&s->slab.classes[id]) : 0;
        if (n > most) {
            most = n;
            best = id;
        }
    }
    return best;
}

static bool
source_can_spare(struct store *s, int src, int dst)
{
    if (src == 0) {
        return atomic_load_explicit(&s->slab.spare_count, memory_order_relaxed) > 0;
    }
    return src > 0 ? class_pages(&s->slab.classes[src]) > 1 : source_any(s, dst) != 0;
}

enum store_asked
store_move_page(struct store *s, int src, int dst)
{
    int classes = (int)s->slab.table.count;
    uint32_t none = 0, want = ASKED | (uint32_t)(src + 1) << ASKED_SHIFT | (uint32_t)dst;

    if (atomic_load_explicit(&s->moving, memory_order_relaxed) ||
        atomic_load_explicit(&s->asked_move, memory_order_relaxed) != 0) {
        return STORE_ASKED_BUSY;
    }
    if (src == dst) {
        return STORE_ASKED_SAME;
    }
    if (src < -1 || src > classes || dst < 0 || dst > classes) {
        return STORE_ASKED_BADCLASS;
    }
    if (!source_can_spare(s, src, dst)) {
        return STORE_ASKED_NOSPARE;
    }
    if (!atomic_compare_exchange_strong(&s->asked_move, &none, want)) {
        return STORE_ASKED_BUSY;
    }
    atomic_store_explicit(&s->asked, true, memory_order_release);
    return STORE_ASKED_OK;
}

/* -- moving -------------------------------------------------------------------------------------
 */

/* Starts to give back a page, because the limit is exceeded. */
static bool
excess_begin(struct store_ctx *c)
{
    struct store *s = c->store;
    uint64_t spare = atomic_load_explicit(&s->slab.with_spare, memory_order_relaxed);

    for (; spare != 0; spare &= spare - 1) {
        if (slab_mover_begin(c, &s->move, &s->slab.classes[__builtin_ctzll(spare)], 0,
                             MOVE_SPARE)) {
            return true;
        }
    }
    if (spill_makes_room(s)) {
        return false;
    }
    alloc_survey_next(c);
    uint64_t excluded = 0;
    for (struct slab_class *k; (k = alloc_cheapest_class(s, excluded)) != NULL;) {
        if (evict_survey_is_old(s, k)) {
            evict_survey(c, k);
        } else if (class_pages(k) > 1) {
            return slab_mover_begin(c, &s->move, k, 0, MOVE_CHEAPEST);
        } else {
            excluded |= slab_class_bit(k);
        }
    }
    return false;
}

bool
slab_automove_wants_reserve(const struct store *s)
{
    size_t bytes = atomic_load_explicit(&s->slab.limit, memory_order_relaxed) / RESERVE_SHARE;

    return atomic_load_explicit(&s->growing_class, memory_order_relaxed) != 0 &&
           atomic_load_explicit(&s->slab.spare_count, memory_order_relaxed) <
               (bytes < RESERVE_MAX ? bytes : RESERVE_MAX) >> s->slab.page_shift;
}

/* Starts to empty a page that the growing class would otherwise have to empty itself. */
static bool
reserve_begin(struct store_ctx *c)
{
    struct store *s = c->store;

    if (!slab_automove_wants_reserve(s)) {
        return false;
    }
    struct slab_class *to =
        &s->slab.classes[atomic_load_explicit(&s->growing_class, memory_order_relaxed)];
    uint32_t pages = class_pages(to);
    /* Two pages for each that the class has gained, so that the reserve ends with the growth. */
    if (to->id != s->reserve_class || pages < s->reserve_pages) {
        s->reserve_credit = 0;
    } else if (pages > s->reserve_pages) {
        s->reserve_credit = s->reserve_credit / 2 + 2 * (pages - s->reserve_pages);
    }
    s->reserve_class = to->id;
    s->reserve_pages = pages;
    /* A pool at its max would take the empty pages, and so grow at the cost of the others. */
    bool may = s->reserve_credit > 0 && TUNED(s, moves) && !slab_may_grow(&s->slab) &&
               !reclaim_is_due(c) && !s->pools->is_near_max;
    struct slab_class *from = may ? alloc_donor_class(c, to) : NULL;
    enum move_kind kind = from != NULL ? alloc_donor_move(from) : MOVE_SPARE;
    /* No write may ever need the page, so it must not cost an item within the window. */
    if (from != NULL && from->per_page >= RESERVE_ITEMS && kind <= MOVE_OLD &&
        slab_mover_begin(c, &s->move, from, 0, kind)) {
        s->reserve_credit--;
        return true;
    }
    if (atomic_load_explicit(&s->slab.spare_count, memory_order_relaxed) == 0) {
        atomic_store_explicit(&s->growing_class, 0, memory_order_relaxed);
    }
    return false;
}

/* Starts to return a page that its class has not needed for a while. */
static bool
spare_begin(struct store_ctx *c)
{
    struct store *s = c->store;
    unsigned wait = TUNED(s, move_window) != 0 ? TUNED(s, move_window) : SPARE_WAIT;
    uint64_t spare = atomic_load_explicit(&s->slab.with_spare, memory_order_relaxed);

    for (unsigned id = 1; id <= s->slab.table.count; id++) {
        struct slab_class *k = &s->slab.classes[id];
        bool has = TUNED(s, moves) && (spare & slab_class_bit(k));

        if (has) {
            spin_lock(&k->lock);
            has = k->free_chunks > 2 * (uint64_t)k->per_page + k->per_page / 2;
            spin_unlock(&k->lock);
        }
        if (!has) {
            k->spare_since = c->sec;
        } else if (c->sec >= k->spare_since + wait &&
                   slab_mover_begin(c, &s->move, k, 0, MOVE_SPARE)) {
            return true;
        }
    }
    return false;
}

/* A page of the pool needs no draining. */
static void
pool_page_move(struct store_ctx *c, uint8_t to)
{
    struct slab *s = &c->store->slab;

    bool moved = slab_page_grant(s, &s->classes[to]);

    metric_add(c->metrics, M_PAGES_MOVED, moved);
    event_moved(c, 0, to, moved);
}

/* Starts the requested move. Returns false if there is none, or it is done or impossible. */
static bool
asked_begin(struct store_ctx *c)
{
    struct store *s = c->store;
    uint32_t want = atomic_load_explicit(&s->asked_move, memory_order_acquire);
    int src = (int)((want & ~ASKED) >> ASKED_SHIFT) - 1, dst = (int)(want & 0xff);

    if (want == 0) {
        return false;
    }
    src = src < 0 ? source_any(s, dst) : src;
    if (src > 0 && s->tick_failed < FAILED_MAX && source_can_spare(s, src, dst) &&
        slab_mover_begin(c, &s->move, &s->slab.classes[src], (uint8_t)dst, MOVE_ASKED)) {
        return true;
    }
    if (src == 0 && dst > 0 && (want & ~ASKED) >> ASKED_SHIFT == 1) {
        pool_page_move(c, (uint8_t)dst);
    }
    s->tick_failed = 0;
    atomic_store_explicit(&s->asked_move, 0, memory_order_release);
    return false;
}

/* Returns true if a move is under way or has been started. */
static bool
slab_automove_has_page(struct store_ctx *c)
{
    struct store *s = c->store;

    if (s->move.page != SLAB_NO_PAGE || asked_begin(c)) {
        return true;
    }
    if (s->tick_failed >= FAILED_MAX) {
        return false;
    }
    return slab_is_over(&s->slab) ? excess_begin(c) : reserve_begin(c) || spare_begin(c);
}

/* Ends a pass over the page.  Returns false if the move waits for another thread. */
static bool
slab_automove_look(struct store_ctx *c)
{
    struct store *s = c->store;
    enum slab_mover_result r = slab_mover_look(c, &s->move, STALLED_ROUNDS);

    atomic_store_explicit(&s->last_busy, (int)s->move.busy, memory_order_relaxed);
    s->tick_failed += r == SLAB_MOVER_GAVE_UP;
    if (r == SLAB_MOVER_DONE && s->move.kind == MOVE_ASKED) {
        atomic_store_explicit(&s->asked_move, 0, memory_order_release);
    }
    slab_trim(&s->slab);
    return r != SLAB_MOVER_GOES_ON;
}

usec_t
slab_automove_tick(struct store_ctx *c, unsigned budget)
{
    struct store *s = c->store;
    unsigned spent = 0;
    bool waits = false;

    slab_trim(&s->slab);
    if (s->tick_balance < c->sec) {
        s->tick_balance = c->sec;
        s->tick_failed = 0;
        if (c->sec % HOPE_SECONDS == 0) {
            arena_hope(&s->slab.arena);
        }
    }
    while (spent < budget && !waits && slab_automove_has_page(c)) {
        spent += slab_mover_walk(c, &s->move, budget - spent) + 1;
        waits = s->move.next_chunk >= s->slab.classes[s->move.class_id].per_page &&
                !slab_automove_look(c);
    }
    atomic_store_explicit(&s->moving, s->move.page != SLAB_NO_PAGE, memory_order_relaxed);
    return waits ? USEC_PER_MSEC : spent >= budget ? 0 : USEC_PER_SEC;
}
