/*
 * slab_mover.c - drains a slab page.
 *
 * The page leaves its class's lists, and its items are moved to other chunks (rescue) or evicted.
 * The class loses its items of lowest rank, not those that happen to be in the page. The empty page
 * goes to the pool or another class. A page with a pinned value, a private chunk or an item that
 * must stay returns to its class, and is not chosen again at that moment (store_moment()).
 */
#include "store/evict/slab_mover.h"
#include "store/evict/evict_rank.h"
#include "store/evict/pool_limits.h"
#include "store/item_lock.h"

#include <assert.h>

#define PAGE_LOOKS   32u /* pages that are considered for one move */
#define RESCUE_TRIES 4
#define FREED_MAX    64u

/* Freed chunks of the page, which return to it under one lock. */
struct move_batch {
    const struct move *move;
    unsigned count;
    struct item *chunk[FREED_MAX];
};

static void
chunk_copy(struct item *to, const struct item *from, uint32_t bytes)
{
    for (uint32_t at = 0; at < bytes; at += 8) {
        item_store_word(to, at, item_load_word(from, at));
    }
}

static void
moved_count(struct store_ctx *c, enum metric what)
{
    metric_add(c->metrics, what, 1);
}

static void
batch_flush(struct slab *s, struct move_batch *b)
{
    struct slab_class *k = &s->classes[b->move->class_id];

    spin_lock(&k->lock);
    for (unsigned i = 0; i < b->count; i++) {
        slab_give_locked(s, k, b->chunk[i]);
    }
    spin_unlock(&k->lock);
    b->count = 0;
}

bool
slab_mover_collect(struct store_ctx *c, struct item *chunk)
{
    struct slab *s = &c->store->slab;
    struct move_batch *b = c->move_batch;

    if (slab_page_of(s, chunk) != b->move->page) {
        return false;
    }
    if (b->count == FREED_MAX) {
        batch_flush(s, b);
    }
    b->chunk[b->count++] = chunk;
    return true;
}

static void
pieces_set_owner(struct store *s, struct item *it)
{
    if (!(item_meta(it) & ITEM_IS_BIG)) {
        return;
    }
    uint64_t owner = slab_handle(&s->slab, it);
    uint64_t h = atomic_load_explicit(&item_big(it)->piece, memory_order_relaxed);
    while (h != 0) {
        struct item *piece = slab_item(&s->slab, h);
        item_store_word(piece, 16, owner);
        h = item_load_version(piece);
    }
}

/*
 * Returns a free chunk for an item, or one of its pieces, in a page that is being cleared.  An item
 * above the cutoff gets the chunk of a victim.  Returns NULL if the item should be evicted.
 */
static struct item *
rescue_chunk(struct store_ctx *c, struct slab_class *k, const struct move *m,
             const struct item_lock *g)
{
    struct item *to = chunk_take_free(c, k->id, false);
    bool stays = to == NULL && m->kind != MOVE_SPARE &&
                 (evict_rank_of(c, g->it) > m->cutoff || standing_keeps(c, g));
    bool (*evict)(struct store_ctx *, struct slab_class *) =
        m->kind == MOVE_EXCESS ? evict_excess : m->kind == MOVE_OLD ? evict_old : evict_one;

    /* The victim's chunk may be in this page, or another thread may take it. */
    for (int i = 0; i < RESCUE_TRIES && to == NULL && stays && evict(c, k); i++) {
        to = chunk_take_free(c, k->id, false);
    }
    return to;
}

/* True if the move may evict an item that it cannot rescue. With -M, none may. */
static bool
move_may_evict(struct store_ctx *c, struct move *m, const struct item *it)
{
    if (pool_limits_table(c->store) != NULL &&
        evict_rank_worth(evict_rank_of(c, it)) >=
            (m->kind == MOVE_EXCESS ? EVICT_RANK_EXCESS_WORTH : EVICT_RANK_RESERVED_WORTH)) {
        /* The page stays, so the pass ends: each further item would search the class in vain. */
        m->next_chunk = c->store->slab.classes[m->class_id].per_page;
        return false;
    }
    return c->store->config.evict && m->kind != MOVE_SPARE &&
           (m->kind != MOVE_OLD || !evict_rank_is_promised(evict_rank_worth(evict_rank_of(c, it))));
}

/* Moves a locked item to another chunk of its class. Returns false if none is free. */
static bool
item_rescue(struct store_ctx *c, struct slab_class *k, struct item_lock *g, const struct move *m)
{
    struct store *s = c->store;
    struct item *to = rescue_chunk(c, k, m, g);

    if (to == NULL) {
        return false;
    }
    chunk_copy(to, g->it, item_chunk_bytes(g->it, g->meta));
    pieces_set_owner(s, to);
    slot_set_handle(g->slot, slab_handle(&s->slab, to));
    reclaim_note(s, to, item_ext(to, g->meta).expires);
    if (!(g->meta & ITEM_COMPRESSED)) {
        slab_note_plain(&s->slab, to, g->meta);
    }
    chunk_give(c, g->it);
    item_unlock(g);
    moved_count(c, M_MOVE_RESCUES);
    return true;
}

/* Records why a chunk cannot be freed. */
static void
move_is_busy(struct store_ctx *c, struct move *m, enum move_busy why)
{
    m->busy = why;
    moved_count(c, why == BUSY_NOMEM ? M_MOVE_BUSY_NOMEM : M_MOVE_BUSY_ITEMS);
}

static void
chunk_clear_item(struct store_ctx *c, struct slab_class *k, struct item *it, struct move *m)
{
    struct item_lock g;

    if (!item_lock_try(c->store, it, &g)) {
        move_is_busy(c, m, BUSY_WRITER);
        return;
    }
    if (item_lock_is_pinned(&g)) {
        item_unlock(&g);
        move_is_busy(c, m, BUSY_READER);
        return;
    }
    if (item_is_dead(c, it)) {
        item_lock_evict(c, k, &g, REMOVE_DEAD_WRITER);
        moved_count(c, M_MOVE_RECLAIMS);
        return;
    }
    if (item_rescue(c, k, &g, m)) {
        return;
    }
    if (!move_may_evict(c, m, it)) {
        item_unlock(&g);
        move_is_busy(c, m, BUSY_NOMEM);
        return;
    }
    item_lock_evict(c, k, &g, REMOVE_EVICT);
    moved_count(c, M_MOVE_BUSY_DELETES);
}

/* Returns the word of a locked item's chain that points to the piece, or NULL. Only the chain
 * proves an owner: while another mover fills a chunk, that may still name an earlier one. */
static _Atomic uint64_t *
piece_find_link(struct store *s, const struct item_lock *owner, const struct item *piece)
{
    uint64_t wanted = slab_handle(&s->slab, piece);
    uint64_t h = item_first_piece(owner->it, owner->meta);
    _Atomic uint64_t *link = h != 0 ? &item_big(owner->it)->piece : NULL;

    while (h != 0 && h != wanted) {
        link = &slab_item(&s->slab, h)->version;
        h = atomic_load_explicit(link, memory_order_relaxed);
    }
    return h != 0 ? link : NULL;
}

static void
chunk_clear_piece(struct store_ctx *c, struct slab_class *k, struct item *piece, struct move *m)
{
    struct store *s = c->store;
    struct item *owner = item_lock_owner(&s->slab, piece);
    struct item_lock g;

    if (owner == NULL || !item_lock_try(s, owner, &g)) {
        move_is_busy(c, m, BUSY_WRITER);
        return;
    }
    _Atomic uint64_t *link = piece_find_link(s, &g, piece);

    if (link == NULL || item_lock_is_pinned(&g)) {
        item_unlock(&g);
        move_is_busy(c, m, link != NULL ? BUSY_READER : BUSY_WRITER);
        return;
    }
    if (item_is_dead(c, owner)) {
        item_lock_evict(c, k, &g, REMOVE_DEAD_WRITER);
        moved_count(c, M_MOVE_RECLAIMS);
        return;
    }
    struct item *to = rescue_chunk(c, k, m, &g);
    if (to != NULL) {
        chunk_copy(to, piece, PIECE_HEADER + piece_bytes(piece));
        atomic_store_explicit(link, slab_handle(&s->slab, to), memory_order_relaxed);
        chunk_give(c, piece);
        item_unlock(&g);
        moved_count(c, M_MOVE_CHUNK_RESCUES);
    } else if (move_may_evict(c, m, owner)) {
        uint8_t id = slab_shown_class(&s->slab, owner, g.meta);
        item_lock_evict(c, &s->slab.classes[id], &g, REMOVE_EVICT);
        moved_count(c, M_MOVE_BUSY_DELETES);
    } else {
        item_unlock(&g);
        move_is_busy(c, m, BUSY_NOMEM);
    }
}

unsigned
slab_mover_walk(struct store_ctx *c, struct move *m, unsigned budget)
{
    struct slab *s = &c->store->slab;
    struct slab_class *k = &s->classes[m->class_id];
    struct move_batch batch = { .move = m };
    unsigned n = 0;

    assert(c->move_batch == NULL);
    c->move_batch = &batch;
    for (; m->next_chunk < k->per_page && n < budget; m->next_chunk++, n++) {
        struct item *it =
            (struct item *)(void *)(slab_page_start(s, m->page) + (size_t)m->next_chunk * k->chunk);
        __builtin_prefetch((char *)it + 4 * k->chunk);
        switch (item_kind(it)) {
        case ITEM_LINKED:
            chunk_clear_item(c, k, it, m);
            break;
        case ITEM_PIECE:
            chunk_clear_piece(c, k, it, m);
            break;
        case ITEM_FREE:
        case ITEM_PRIVATE:
            break;
        }
    }
    c->move_batch = NULL;
    batch_flush(s, &batch);
    return n;
}

/* Returns the page with most free chunks among the first that have any, or SLAB_NO_PAGE. */
static uint32_t
page_emptiest_locked(const struct store_ctx *c, const struct slab_class *k)
{
    const struct page *pages = c->store->slab.pages;
    uint32_t best = SLAB_NO_PAGE, most = 0, page = k->partial;

    for (unsigned i = 0; i < PAGE_LOOKS && page != SLAB_NO_PAGE && most < k->per_page; i++) {
        if (pages[page].free_count > most && pages[page].stuck != store_moment(c)) {
            best = page;
            most = pages[page].free_count;
        }
        page = pages[page].next;
    }
    return best;
}

/* Returns the page of the survey's next pick, else any page. */
static uint32_t
page_cheapest_locked(struct store_ctx *c, struct slab_class *k)
{
    struct class_survey *v = &k->survey;

    if (v->next * 2 >= v->count || evict_survey_is_old(c->store, k)) {
        evict_survey_locked(c, k);
    }
    while (v->next < v->count) {
        uint64_t slot = v->pick[v->next++] / k->per_page;
        if (slot < k->page_count &&
            c->store->slab.pages[k->pages[slot]].stuck != store_moment(c)) {
            return k->pages[slot];
        }
    }
    return k->pages[rng_below(&c->rng, k->page_count)];
}

bool
slab_mover_begin(struct store_ctx *c, struct move *m, struct slab_class *from, uint8_t to,
                 enum move_kind kind)
{
    uint32_t page = SLAB_NO_PAGE;

    assert(!c->is_optional || kind <= MOVE_OLD);
    spin_lock(&from->lock);
    if (from->free_chunks >= from->per_page) {
        page = page_emptiest_locked(c, from);
    }
    if (page == SLAB_NO_PAGE && kind != MOVE_SPARE && from->page_count > 0) {
        page = page_cheapest_locked(c, from);
    }
    *m = (struct move){ .page = page, .class_id = from->id, .to = to, .kind = kind,
                        .cutoff = from->survey.cutoff };
    if (page != SLAB_NO_PAGE) {
        slab_page_drain_locked(&c->store->slab, from, page);
    }
    spin_unlock(&from->lock);
    return page != SLAB_NO_PAGE;
}

static void
move_finish(struct store_ctx *c, struct move *m, bool empty)
{
    struct slab *s = &c->store->slab;

    if (!empty) { /* reclaim.c skips a page that is being drained */
        reclaim_note(c->store, (struct item *)(void *)slab_page_start(s, m->page), c->sec);
    } else if (m->to == 0) {
        slab_page_put(s, m->page);
    } else {
        (void)slab_page_pass(s, m->page, &s->classes[m->to]);
    }
    metric_add(c->metrics, M_PAGES_MOVED, empty);
    event_moved(c, m->class_id, m->to, empty);
    m->page = SLAB_NO_PAGE;
}

/* Takes the page's chunks out of all stocks.  An idle thread would keep them for ever. */
static void
stocks_recall(struct store *s, const struct move *m)
{
    struct item *found[STORE_CTX_MAX * STOCK_MAX];
    unsigned count = 0;

    spin_lock(&s->ctx_lock);
    for (unsigned x = 0; x < STORE_CTX_MAX; x++) {
        for (unsigned i = 0; s->ctxs[x] != NULL && i < STOCK_MAX; i++) {
            struct item *_Atomic *place = &s->ctxs[x]->stocks[m->class_id].chunk[i];
            struct item *chunk = atomic_load_explicit(place, memory_order_relaxed);

            if (chunk != NULL && slab_page_of(&s->slab, chunk) == m->page &&
                atomic_compare_exchange_strong(place, &chunk, NULL)) {
                found[count++] = chunk;
            }
        }
    }
    spin_unlock(&s->ctx_lock);
    while (count > 0) {
        slab_give(&s->slab, found[--count]);
    }
}

enum slab_mover_result
slab_mover_look(struct store_ctx *c, struct move *m, unsigned rounds_max)
{
    struct slab *s = &c->store->slab;
    struct slab_class *k = &s->classes[m->class_id];
    enum slab_mover_result r = SLAB_MOVER_GOES_ON;

    if (k->chunk <= STOCK_CHUNK_MAX) {
        stocks_recall(c->store, m);
    }
    spin_lock(&k->lock);
    uint32_t free_count = s->pages[m->page].free_count;
    if (free_count == k->per_page) {
        r = SLAB_MOVER_DONE;
    } else {
        m->busy = m->busy == BUSY_NOT ? BUSY_TAKEN : m->busy;
        m->rounds = free_count > m->freed ? 1 : m->rounds + 1;
        if (m->rounds >= rounds_max) {
            slab_page_restore_locked(s, k, m->page);
            s->pages[m->page].stuck = store_moment(c);
            r = SLAB_MOVER_GAVE_UP;
        }
    }
    m->freed = free_count;
    m->next_chunk = 0;
    if (r != SLAB_MOVER_GOES_ON && k->page_count < SURVEY_PICKS * 4) {
        /* one page changes its prices */
        evict_survey_expire(c->store, k);
    }
    spin_unlock(&k->lock);
    if (r != SLAB_MOVER_GOES_ON) {
        move_finish(c, m, r == SLAB_MOVER_DONE);
    }
    return r;
}

bool
slab_mover_now(struct store_ctx *c, struct slab_class *from, struct slab_class *to,
               enum move_kind kind)
{
    struct move m;

    if (!slab_mover_begin(c, &m, from, to->id, kind)) {
        return false;
    }
    (void)slab_mover_walk(c, &m, UINT32_MAX);
    return slab_mover_look(c, &m, 1) == SLAB_MOVER_DONE;
}
