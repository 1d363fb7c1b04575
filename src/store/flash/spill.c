/*
 * spill.c - keeps a reserve of free memory by choosing values for the flash file.
 *
 * A survey ranks a random sample of the values that may go there.  The pages of its lowest eighth
 * are then swept for values of no higher rank, as evict.c does within one class.
 *
 * Stubs and small items cannot go.  Once they have most of the memory, the lowest of them compete
 * with the values, and are evicted if they are worth less.  So new and hot values keep their room.
 */
#include "store/evict/evict_rank.h"
#include "store/evict/pool_limits.h"
#include "store/flash/stub.h"
#include "store/item_lock.h"

#define RESERVE_SHARE 32u        /* of the memory limit, */
#define RESERVE_MIN   (3u << 19) /* bytes, */
#define RESERVE_PAGES 6u         /* and pages at least; */
#define RESERVE_MAX   (64u << 20)
#define RESERVE_WAITS 3 /* writers wait for the last of so many parts */

#define SAMPLES       64u
#define DRAWS_MAX     2048u /* chunks that are looked at for those */
#define PICKS         (SAMPLES / 8)
#define SURVEYS_MAX   32u  /* for one call */
#define PAGES_MAX     64u  /* that are swept from one pick on */
#define COMPETE_SHARE 8u   /* of the memory: values with less compete with small items, */
#define LEAST_SHARE   64u  /* and with less than this the usual eviction runs */
#define SMALL_CHUNK   512u /* bytes; no stub is larger */
#define RECLAIM_STEPS 64u
#define IDLE_BYTES    (32u << 20) /* of pages that one call of store_spill_idle() sweeps */

struct sample {
    uint64_t rank;
    uint32_t page;
};

struct survey {
    struct sample lowest[PICKS]; /* in order */
    unsigned count, found;       /* of lowest[], and of all samples */
    uint64_t classes;            /* in which they were */
    size_t bytes;                /* of all values that may go; an estimate */
    size_t transient;            /* of uploads, and of values that are being sent or logged */
};

/* What all threads of a pass have done. */
struct harvest {
    _Atomic uint32_t count; /* of the entries of `offered` */
    _Atomic size_t bytes;   /* that were offered or freed */
    _Atomic bool is_full;
};

/* One call of store_spill() or store_spill_idle(). Each helper has a copy. */
struct pass {
    struct store_ctx *ctx;
    const struct store_spill *spill;
    uint32_t idle; /* seconds without an access that a value needs */
    uint32_t mask; /* of the part of `offered` in use */
    struct harvest *all;
};

struct sweep {
    const struct pass *pass;
    const struct survey *survey;
    _Atomic unsigned pick; /* the next that no thread has */
};

size_t
spill_reserve_bytes(const struct store *s)
{
    size_t limit = atomic_load_explicit(&s->slab.limit, memory_order_relaxed);
    size_t bytes = limit / RESERVE_SHARE, pages = (size_t)RESERVE_PAGES << s->slab.page_shift;

    bytes = bytes < RESERVE_MIN ? RESERVE_MIN : bytes < RESERVE_MAX ? bytes : RESERVE_MAX;
    bytes = bytes > pages ? bytes : pages;
    return bytes < limit / 4 ? bytes : limit / 4;
}

size_t
store_flash_reserve_bytes(const struct store *s)
{
    return s->flash != NULL ? spill_reserve_bytes(s) : 0;
}

void
store_flash_rely_on(struct store *s, const _Atomic bool *makes_room)
{
    s->flash->makes_room = makes_room;
}

bool
spill_makes_room(const struct store *s)
{
    return s->flash != NULL && s->flash->makes_room != NULL && atomic_load(s->flash->makes_room);
}

enum store_room
store_room(struct store *s, size_t bytes)
{
    size_t most = atomic_load_explicit(&s->slab.limit, memory_order_relaxed) / 4;
    int64_t left = slab_free_bytes(&s->slab) - (int64_t)(bytes < most ? bytes : most);
    int64_t reserve = (int64_t)spill_reserve_bytes(s);

    return left >= reserve                   ? STORE_ROOM_AMPLE
           : left >= reserve / RESERVE_WAITS ? STORE_ROOM_LOW
                                             : STORE_ROOM_NONE;
}

bool
store_may_spill(const struct store *s, const struct store_record *r)
{
    return r->place == 0 && !r->tombstone && !r->stale && !r->win_sent &&
           r->value.len >= s->flash->value_min;
}

/* -- candidates -------------------------------------------------------------------------------- */

/* Returns the class of a page that may have values for flash, else NULL. */
static const struct slab_class *
page_class(const struct store *s, uint32_t page)
{
    const struct slab *slab = &s->slab;

    if (atomic_load_explicit(&slab->pages[page].state, memory_order_acquire) != PAGE_IN_CLASS) {
        return NULL;
    }
    const struct slab_class *k = &slab->classes[slab_class_of(slab, slab_page_start(slab, page))];
    /* The pieces of a large value are smaller than the value, and so is a packed one. */
    return k->chunk > sizeof(struct item) + s->flash->value_min || k->chunk > ITEM_BIG ||
                   atomic_load_explicit(&s->packed_items, memory_order_relaxed) > 0
               ? k
               : NULL;
}

/* Returns the item that has this chunk, or NULL.  Takes no lock, so the item may be any bytes. */
static struct item *
chunk_owner(const struct store *s, const struct slab_class *k, uint32_t page, uint32_t index)
{
    struct item *it =
        (struct item *)(void *)(slab_page_start(&s->slab, page) + (size_t)index * k->chunk);

    return item_kind(it) == ITEM_PIECE ? item_lock_owner(&s->slab, it) : it;
}

/* Returns that item if its value may go to flash, else NULL. */
static struct item *
owner_candidate(const struct pass *p, struct item *it)
{
    const struct store *s = p->ctx->store;
    uint32_t meta = it != NULL ? item_meta(it) : 0, marks = meta & ITEM_MARKS;
    if (meta_kind(meta) != ITEM_LINKED || (meta & ITEM_TEMP) ||
        (marks != 0 && marks != ITEM_UNVERIFIED) || meta_value_at(meta) > slab_room(&s->slab, it)) {
        return NULL;
    }
    uint32_t size = meta_is_packed(meta) ? packed_note(it) : item_size(it, meta);
    return size >= s->flash->value_min && size <= p->spill->value_max ? it : NULL;
}

/* Returns the entry of `offered` that has the hash, or the empty one that would. */
static _Atomic uint32_t *
offered_find(const struct pass *p, uint64_t hash)
{
    _Atomic uint32_t *set = p->ctx->store->flash->offered;
    uint32_t at = (uint32_t)(hash >> 32) & p->mask;

    while (set[at] != 0 && set[at] != ((uint32_t)hash | 1)) {
        at = (at + 1) & p->mask;
    }
    return &set[at];
}

static uint64_t
candidate_hash(const struct pass *p, const struct item *it)
{
    uint32_t meta = item_meta(it);

    return meta_value_at(meta) <= slab_room(&p->ctx->store->slab, it) ? store_hash_key_of(it, meta)
                                                                      : 0;
}

/* -- the survey -------------------------------------------------------------------------------- */

static void
survey_add(struct survey *v, struct sample s)
{
    if (v->count == PICKS && s.rank >= v->lowest[PICKS - 1].rank) {
        return;
    }
    unsigned at = v->count < PICKS ? v->count++ : PICKS - 1;
    for (; at > 0 && s.rank < v->lowest[at - 1].rank; at--) {
        v->lowest[at] = v->lowest[at - 1];
    }
    v->lowest[at] = s;
}

static struct survey
survey_take(const struct pass *p)
{
    struct store_ctx *c = p->ctx;
    struct slab *slab = &c->store->slab;
    uint32_t pages = slab_page_end(slab) - slab->first, draws = 0, transient = 0;
    struct survey v = { .count = 0 };

    for (; pages > 0 && draws < DRAWS_MAX && v.found < SAMPLES; draws++) {
        uint32_t page = slab->first + (uint32_t)rng_below(&c->rng, pages);
        const struct slab_class *k = page_class(c->store, page);
        struct item *owner =
            k ? chunk_owner(c->store, k, page, (uint32_t)rng_below(&c->rng, k->per_page)) : NULL;
        struct item *it = owner_candidate(p, owner);
        uint64_t rank = it ? evict_rank_to_spill(c, it) : EVICT_RANK_NONE;

        transient +=
            owner != NULL &&
            (item_kind(owner) == ITEM_PRIVATE ||
             (item_kind(owner) == ITEM_LINKED && evict_rank_to_spill(c, owner) == EVICT_RANK_NONE));
        if (evict_rank_worth(rank) < EVICT_RANK_RESERVED_WORTH &&
            *offered_find(p, candidate_hash(p, it)) == 0) {
            survey_add(&v, (struct sample){ rank, page });
            v.classes |= slab_class_bit(k);
            v.found++;
        }
    }
    v.count = v.found < SAMPLES ? (v.found * PICKS + SAMPLES - 1) / SAMPLES : v.count;
    size_t drawn = draws > 0 ? ((size_t)pages << slab->page_shift) / draws : 0;
    v.bytes = drawn * v.found;
    v.transient = drawn * transient;
    return v;
}

/* -- the sweep --------------------------------------------------------------------------------- */

static struct pass
pass_begin(struct store_ctx *c, const struct store_spill *spill, struct harvest *all)
{
    struct store_flash *f = c->store->flash;
    struct pass p = { .ctx = c, .spill = spill, .mask = 1023, .all = all };

    while (p.mask < SPILL_OFFERED - 1 && p.mask / 2 < spill->bytes / f->value_min) {
        p.mask = 2 * p.mask + 1;
    }
    memset(f->offered, 0, (p.mask + 1) * sizeof *f->offered);
    return p;
}

static bool
pass_is_over(const struct pass *p)
{
    return p->all->is_full || p->all->bytes >= p->spill->bytes || p->all->count > p->mask / 2;
}

static void
pass_offer(void *arg, const struct store_record *r)
{
    struct pass *p = arg;

    if (store_may_spill(p->ctx->store, r) && r->value.len <= p->spill->value_max) {
        if (!p->spill->take(p->spill->arg, r)) {
            p->all->is_full = true;
        }
        p->all->bytes += r->value.len;
    }
}

/* Removes the item if it is dead, or if it is to be evicted.  Returns false if it has to stay. */
static bool
pass_remove(struct pass *p, struct item *it, bool evicts)
{
    struct store_ctx *c = p->ctx;
    struct item_lock g;

    if (!item_lock_try(c->store, it, &g)) {
        return true;
    }
    struct slice key = slice_of((const char *)it + meta_key_at(g.meta), meta_key_len(g.meta));
    bool is_dead = item_is_dead(c, it);
    bool is_kept =
        evicts && !is_dead && (store_pool_is_reserved(c->store, key) || standing_keeps(c, &g));
    if (item_lock_is_pinned(&g) || !(is_dead || evicts) || is_kept) {
        item_unlock(&g);
        return !is_kept;
    }
    p->all->bytes += item_size(it, g.meta);
    item_lock_evict(c, &c->store->slab.classes[item_class(c->store, it)], &g,
                    is_dead ? REMOVE_DEAD_WRITER : REMOVE_EVICT);
    return true;
}

/* Returns true if the page had a value up to that rank. */
static bool
page_sweep(struct pass *p, uint32_t page, uint64_t cutoff)
{
    const struct slab_class *k = page_class(p->ctx->store, page);
    bool has_found = false;

    for (uint32_t i = 0; k != NULL && i < k->per_page && !pass_is_over(p); i++) {
        struct item *it = owner_candidate(p, chunk_owner(p->ctx->store, k, page, i));
        uint64_t rank = it != NULL ? evict_rank_to_spill(p->ctx, it) : EVICT_RANK_NONE;

        if (rank > cutoff || (p->idle > 0 && (uint32_t)rank > p->ctx->sec - p->idle)) {
            continue;
        }
        uint64_t hash = candidate_hash(p, it);
        uint32_t none = 0;
        if (!atomic_compare_exchange_strong(offered_find(p, hash), &none, (uint32_t)hash | 1)) {
            continue;
        }
        p->all->count++;
        if (stub_is_claimed(p->ctx->store->flash, hash)) {
            continue; /* it would get no stub, and be the first of the next block again */
        }
        has_found = true;
        if (rank == EVICT_RANK_DEAD) {
            (void)pass_remove(p, it, false);
        } else if (!p->spill->is_selective || (item_reads(it) & SEEN_FREQ_MASK) != 0 ||
                   evict_rank_is_promised(evict_rank_worth(rank)) || !pass_remove(p, it, true)) {
            store_show(p->ctx, hash, STORE_ANY, pass_offer, p);
        }
    }
    return has_found;
}

/* Neighbours were often stored together, so it goes on while the pages have such values. */
static void
sweep_job(struct store_ctx *c, void *arg)
{
    struct sweep *sweep = arg;
    const struct survey *v = sweep->survey;
    uint32_t end = slab_page_end(&c->store->slab);
    struct pass p = *sweep->pass;

    p.ctx = c;
    for (unsigned i; (i = atomic_fetch_add(&sweep->pick, 1)) < v->count;) {
        uint32_t from = v->lowest[i].page;

        for (uint32_t page = from; page < end && page < from + PAGES_MAX &&
                                   page_sweep(&p, page, v->lowest[v->count - 1].rank);
             page++) {
        }
    }
}

/* -- small items ------------------------------------------------------------------------------- */

/* Evicts a page's worth of stubs or small items, if they are worth less than that.  Those in
 * the window stay. */
static bool
small_items_evict(struct store_ctx *c, const struct survey *v, float worth)
{
    struct store *s = c->store;
    uint64_t excluded = v->classes;
    struct slab_class *k;
    uint32_t count = 0;

    for (unsigned id = 1; id <= s->slab.table.count; id++) {
        excluded |= s->slab.classes[id].chunk > SMALL_CHUNK ? UINT64_C(1) << id : 0;
    }
    for (unsigned i = 0; (k = alloc_cheapest_class(s, excluded)) != NULL &&
                         evict_survey_is_old(s, k) && i < SLAB_CLASS_MAX;
         i++) {
        evict_survey(c, k);
    }
    if (k == NULL || atomic_load_explicit(&k->survey.chunk_price, memory_order_relaxed) >= worth) {
        return false;
    }
    while (count < k->per_page &&
           (worth > EVICT_RANK_EXCESS_WORTH ? evict_old : evict_excess)(c, k)) {
        count++;
    }
    evict_survey_expire(s, k);
    return count > 0;
}

bool
store_spill(struct store_ctx *c, const struct store_spill *spill)
{
    struct store *s = c->store;
    size_t limit = atomic_load_explicit(&s->slab.limit, memory_order_relaxed);
    unsigned freed = 0;

    for (unsigned i = 0; i < RECLAIM_STEPS && reclaim_is_due(c); i++) {
        freed += reclaim_step(c, REMOVE_DEAD_WRITER);
    }
    if (freed > 0 && store_room(s, spill->bytes) == STORE_ROOM_AMPLE) {
        return true;
    }
    struct harvest all = { 0 };
    struct pass p = pass_begin(c, spill, &all);
    struct survey v = survey_take(&p);
    size_t movable = v.bytes + v.transient;
    if (v.count == 0 || movable < limit / LEAST_SHARE) {
        return false;
    }
    float worth = evict_rank_worth(v.lowest[v.count - 1].rank);
    bool competes = movable < limit / COMPETE_SHARE;
    /* A pool is above its max, and has no values that could go instead. */
    bool has_excess = atomic_load(&s->pools->excess_classes) != 0 &&
                      evict_rank_worth(v.lowest[0].rank) >= EVICT_RANK_EXCESS_WORTH;
    if ((competes || has_excess) && s->config.evict &&
        small_items_evict(c, &v, competes ? worth : EVICT_RANK_EXCESS_WORTH)) {
        return true;
    }
    for (unsigned i = 0; i < SURVEYS_MAX && v.count > 0; i++) {
        store_run_job(c, v.count, sweep_job, &(struct sweep){ .pass = &p, .survey = &v });
        if (pass_is_over(&p) || all.bytes > v.bytes) {
            break; /* the second: half of all values are taken */
        }
        v = survey_take(&p);
    }
    return all.bytes > 0;
}

void
store_spill_idle(struct store_ctx *c, const struct store_spill *spill, uint32_t seconds,
                 uint32_t *cursor)
{
    struct slab *slab = &c->store->slab;
    uint32_t end = seconds <= c->sec ? slab_page_end(slab) : 0, page = slab->first + *cursor;
    uint32_t until = page + (IDLE_BYTES >> slab->page_shift);
    struct harvest all = { 0 };
    struct pass p = pass_begin(c, spill, &all);

    p.idle = seconds;
    /* What a full block leaves in its last page waits for the next round. */
    for (; page < end && page < until && !pass_is_over(&p); page++) {
        (void)page_sweep(&p, page, EVICT_RANK_NONE - 1);
    }
    *cursor = page < end ? page - slab->first : 0;
}

bool
store_spill_is_early(struct store_ctx *c)
{
    const struct pass p = { .ctx = c, .spill = &(struct store_spill){ .value_max = 0 } };

    return survey_take(&p).transient >=
           atomic_load_explicit(&c->store->slab.limit, memory_order_relaxed) / COMPETE_SHARE;
}
