/*
 * compressor.c - keeps a reserve of free memory by compressing cold items.
 *
 * Writers take free chunks and never wait for the compressor; without a reserve they evict.  A pass
 * visits the pages that have got plain items since their last visit, and pauses while the reserve
 * is full.  It skips new and hot items.  The compressed items take their pages from the reserve
 * until a whole pass fails to refill it and a writer has had to evict.  From then on they replace
 * the items of lowest rank.
 *
 * BIG items have a pass of their own, which comes first: they free more memory for the same work.
 *
 * One thread decides all that.  It hands a batch of pages or BIG items to the helpers and waits for
 * them, so they find the dictionaries and the state of the passes unchanged.
 */
#include "store/compress/compressor.h"
#include "store/evict/evict_rank.h"

#define RESERVE_SHARE 32 /* of the memory limit: four epochs of writes */
#define RESERVE_MIN   (1 << 20) /* bytes: a first page for each class of compressed items */
#define ROOM_SHARE    3  /* of the memory limit, that the reserve may take for large values */
#define TRAIN_SHARE   5  /* dictionaries are trained when less than this is free */
#define NEW_EPOCHS    2u /* an item that is replaced or deleted soon is not worth the work */
#define HOT_READS     2u
#define HOT_EPOCHS    16u /* without a read, after which an item is cold */
#define HOT_SHARE     32u /* of the memory may stay plain because it is hot */
#define HOT_REPEATS   4u  /* reads of compressed items for each that is noted, if they repeat, */
#define HOT_OTHERS    256u /* and otherwise */
#define LAG_EPOCHS    8u  /* without a reserve or a rest: writes are faster than the compressor */
#define OLD_EPOCHS    32u /* it then leaves older items, which would be evicted soon afterwards */
#define ATTEMPT_WORK  32u /* a compression costs as much as looking at so many chunks */
#define PASS_WORK     4096u /* chunks that a pass may look at without a longer rest */
#define REST_MAX      16u   /* epochs */
#define LARGE_WORK    1024u /* bytes of a large value that count as one small one */
#define FAILURES_MAX  64u   /* of large values in a row; the pass then stops */
#define TRIAL_PAGES   4096u /* within which each call still tries one */
#define HELPER_TASKS  4u    /* in a batch, for each helper */

enum store_compression
store_compression(const struct store *s)
{
    return !zstd_block_is_available() ? STORE_COMPRESSION_NO_ZSTD
           : !TUNED(s, compress)      ? STORE_COMPRESSION_OFF
           : s->slab.table.classic    ? STORE_COMPRESSION_CLASSIC
           : !TUNED(s, moves)         ? STORE_COMPRESSION_NO_MOVES
           : atomic_load_explicit(&s->slab.limit, memory_order_relaxed) <
                   STORE_COMPRESSION_LIMIT_MIN
               ? STORE_COMPRESSION_TOO_SMALL
               : STORE_COMPRESSION_ON;
}

bool
store_has_compressed(const struct store *s)
{
    for (unsigned id = 0; id < DICTIONARY_IDS; id++) {
        if (atomic_load_explicit(&s->dictionaries[id].items, memory_order_relaxed) > 0) {
            return true;
        }
    }
    return false;
}

bool
store_compress_is_behind(const struct store *s)
{
    return atomic_load_explicit(&s->compressor.behind, memory_order_relaxed);
}

static int64_t
share_of_limit(const struct store *s, unsigned share)
{
    return (int64_t)(atomic_load_explicit(&s->slab.limit, memory_order_relaxed) / share);
}

static int64_t
reserve_bytes(const struct store *s)
{
    int64_t share = share_of_limit(s, RESERVE_SHARE);
    /* Values are compressed before any go to flash. */
    int64_t least = s->flash != NULL ? (int64_t)spill_reserve_bytes(s) * 3 / 2 : RESERVE_MIN;
    /* A single write must not use it up. */
    const struct compressor_large *l = &s->compressor.large;
    int64_t room = l->pays ? 2 * (int64_t)(l->largest > l->had ? l->largest : l->had) : 0;

    room = room < share_of_limit(s, ROOM_SHARE) ? room : share_of_limit(s, ROOM_SHARE);
    least = least > room ? least : room;
    return share > least ? share : least;
}

/* -- hot items --------------------------------------------------------------------------------- */

bool
compressor_read_is_hot(struct store_ctx *c, uint32_t seen, unsigned sample)
{
    return rng_next(&c->rng) % sample == 0 && (seen & SEEN_FREQ_MASK) == SEEN_FREQ_MASK &&
           item_age_idle_seconds(seen, c->sec) <= 1 &&
           item_age_of(&c->store->age, seen, c->sec) <= 1;
}

/* Under load, the `seen` word calls most items hot.  Each that becomes plain displaces another, at
 * the cost of seven decompressions.  So those that repeat among the last reads are preferred. */
void
compressor_note_read(struct store_ctx *c, uint64_t hash, uint32_t seen)
{
    uint16_t *last = &c->decompressed[hash % COMPRESSOR_HOT_SLOTS], tag = (uint16_t)(hash >> 32);

    if (compressor_read_is_hot(c, seen, *last == tag ? HOT_REPEATS : HOT_OTHERS)) {
        atomic_store_explicit(&c->store->compressor.hot[hash % COMPRESSOR_HOT_SLOTS], hash,
                              memory_order_relaxed);
    }
    *last = tag;
}

/* Reads alone must not evict, so this leaves a part of the reserve. */
static void
hot_expand(struct store_ctx *c)
{
    struct store *s = c->store;

    for (unsigned i = 0; i < COMPRESSOR_HOT_SLOTS; i++) {
        uint64_t hash = atomic_load_explicit(&s->compressor.hot[i], memory_order_relaxed);

        if (hash == 0) {
            continue;
        }
        atomic_store_explicit(&s->compressor.hot[i], 0, memory_order_relaxed);
        int64_t free_bytes = slab_free_bytes(&s->slab) - reserve_bytes(s) / 4;
        if (free_bytes > 0) {
            compressor_expand(c, hash, free_bytes);
        }
    }
}

/* -- the pass ---------------------------------------------------------------------------------- */

/* A page or a BIG item to compress, with counts of its own. */
struct task {
    uint32_t page;
    struct item *large; /* NULL: the page */
    struct compressor_kind *shared, kind;
    struct compressor_pass pass;
    unsigned tried;                /* values of the page */
    enum compressor_result result; /* of a page: NO_ROOM if there was none for any value */
};

struct batch {
    enum compressor_source from;
    unsigned count;
    _Atomic unsigned next;
    struct task task[STORE_HELPERS_MAX * HELPER_TASKS];
};

/* True if the item should stay plain for now. */
static bool
item_is_spared(struct store_ctx *c, struct compressor_pass *pass, const struct item *it,
               uint32_t chunk_bytes)
{
    struct store *s = c->store;
    uint32_t seen = item_age_seen(&s->age, it, item_meta(it));
    uint32_t age = item_age_of(&s->age, seen, c->sec);

    if ((seen & SEEN_FREQ_MASK) < HOT_READS) {
        bool lags = item_age_epoch(&s->age) - s->compressor.kept_up > LAG_EPOCHS;
        bool later = age < NEW_EPOCHS || (lags && age > OLD_EPOCHS);

        pass->work -= later; /* a later pass will take it */
        return later;
    }
    if (age >= HOT_EPOCHS || (int64_t)pass->hot_bytes >= share_of_limit(s, HOT_SHARE)) {
        return false;
    }
    pass->hot_bytes += chunk_bytes;
    return true;
}

static enum compressor_result
item_try(struct store_ctx *c, struct task *t, struct item *it, enum compressor_source from)
{
    struct compressor_kind *kind = &t->kind;
    struct compressor_pass *pass = &t->pass;
    struct compressor_copy copy;
    uint32_t meta = item_meta(it);

    if (!compressor_accepts(meta) || !compressor_copy(&c->store->slab, it, meta, &copy)) {
        compressor_train_note(kind, COMPRESSOR_VALUE_MIN, COMPRESSOR_VALUE_MIN);
        pass->work += ATTEMPT_WORK / 8;
        return COMPRESSOR_NO_GAIN;
    }
    enum compressor_result r = compressor_shrink(c, kind, &copy, from);
    pass->compressed += r == COMPRESSOR_DONE;
    pass->work += r == COMPRESSOR_DONE ? 0 : ATTEMPT_WORK;
    return r;
}

/* Compresses the page's cold items, without its class's lock. */
static void
page_sweep(struct store_ctx *c, struct task *t, enum compressor_source from)
{
    uint32_t page = t->page;
    struct slab *s = &c->store->slab;
    char *start = slab_page_start(s, page);
    const struct slab_class *k = &s->classes[slab_class_of(s, start)];
    unsigned no_room = 0;
    bool again = false;

    atomic_store_explicit(&s->has_plain[page], false, memory_order_relaxed);
    t->pass.work += k->per_page;
    for (uint32_t i = 0; i < k->per_page && slab_class_of(s, start) == k->id; i++) {
        struct item *it = (struct item *)(void *)(start + (size_t)i * k->chunk);

        __builtin_prefetch((char *)it + 4 * k->chunk);
        if (!compressor_accepts(item_meta(it))) {
            continue;
        }
        if (item_is_spared(c, &t->pass, it, k->chunk)) {
            again = true;
        } else {
            for (uint32_t at = k->chunk; at < 2 * k->chunk; at += 64) { /* the next value */
                __builtin_prefetch((char *)it + at);
            }
            enum compressor_result r = item_try(c, t, it, from);

            again = again || r == COMPRESSOR_BUSY || r == COMPRESSOR_NO_ROOM;
            no_room += r == COMPRESSOR_NO_ROOM;
            t->tried++;
        }
    }
    if (again) {
        atomic_store_explicit(&s->has_plain[page], true, memory_order_relaxed);
    }
    t->result = no_room > 0 && no_room == t->tried ? COMPRESSOR_NO_ROOM : COMPRESSOR_DONE;
}

static void
batch_begin(struct batch *b, enum compressor_source from)
{
    b->from = from;
    b->count = 0;
    atomic_store_explicit(&b->next, 0, memory_order_relaxed);
}

/* Returns true if the batch has room for a further task. */
static bool
batch_add(const struct store_ctx *c, struct batch *b, struct task t)
{
    t.kind.dictionary = t.shared->dictionary;
    t.pass.hot_bytes = c->store->compressor.pass.hot_bytes;
    b->task[b->count++] = t;
    return b->count < c->helpers.count * HELPER_TASKS;
}

static void
batch_work(struct store_ctx *c, void *arg)
{
    struct batch *b = arg;

    for (unsigned i; (i = atomic_fetch_add(&b->next, 1)) < b->count;) {
        struct task *t = &b->task[i];

        if (t->large != NULL) {
            t->result = compressor_pack(c, &t->kind, t->large, b->from);
        } else {
            page_sweep(c, t, b->from);
        }
    }
}

static void
large_note(struct store *s, struct item *it, enum compressor_result r)
{
    struct compressor_large *l = &s->compressor.large;

    if (r == COMPRESSOR_BUSY || r == COMPRESSOR_NO_ROOM) {
        slab_note_plain(&s->slab, it, ITEM_IS_BIG);
    }
    l->failures = r == COMPRESSOR_NO_GAIN ? l->failures + 1 : 0;
    l->pays = r != COMPRESSOR_NO_GAIN || (l->pays && l->failures < FAILURES_MAX);
}

/* Runs the tasks and adds their counts up.  Returns false if none has found room. */
static bool
batch_run(struct store_ctx *c, struct batch *b)
{
    struct compressor_pass *pass = &c->store->compressor.pass;
    size_t hot_before = pass->hot_bytes;
    bool has_room = false;

    store_run_job(c, (b->count + 1) / 2, batch_work, b);
    for (const struct task *t = b->task; t < b->task + b->count; t++) {
        compressor_train_note(t->shared, t->kind.tried, t->kind.stored);
        pass->work += t->pass.work;
        pass->compressed += t->pass.compressed;
        pass->hot_bytes += t->pass.hot_bytes - hot_before;
        has_room = has_room || t->result != COMPRESSOR_NO_ROOM;
        if (t->large != NULL) {
            large_note(c->store, t->large, t->result);
        }
    }
    return has_room;
}

/* Nothing gets colder within an epoch.  The less a pass has found, the longer the rest. */
static void
pass_end(struct store *s)
{
    struct compressor *z = &s->compressor;
    uint64_t rest = 1 + z->pass.work / (z->pass.compressed * 2 * ATTEMPT_WORK + PASS_WORK);

    /* With -M, a full store refuses writes, so no epoch would end a longer rest. */
    z->rest = !s->config.evict ? 1 : rest < REST_MAX ? (uint32_t)rest : REST_MAX;
    z->exhausted = true;
    z->page = 0;
    z->pass = (struct compressor_pass){ 0 };
}

/* Returns the kind of the next page to sweep, which is z->page; NULL at the end of the pass. */
static struct compressor_kind *
pass_seek(struct store *s)
{
    struct compressor *z = &s->compressor;

    for (uint32_t end = slab_page_end(&s->slab); z->page < end; z->page++) {
        unsigned kind = compressor_page_kind(&s->slab, z->page);

        if (kind < COMPRESSOR_KINDS && z->kinds[kind].dictionary != 0) {
            return &z->kinds[kind];
        }
    }
    return NULL;
}

/* While values move to flash, that makes the room, and an eviction would lose one needlessly. */
static enum compressor_source
source_for(const struct store *s, bool reserve_is_low)
{
    const struct compressor *z = &s->compressor;

    if (!atomic_load_explicit(&z->overflowed, memory_order_relaxed) || spill_makes_room(s)) {
        return COMPRESSOR_FROM_FREE;
    }
    return z->exhausted && reserve_is_low ? COMPRESSOR_FROM_EVICTED : COMPRESSOR_FROM_ANY;
}

/* Adds the next pages of the pass, for about so many bytes. */
static void
pages_add(struct store_ctx *c, struct batch *b, int64_t bytes)
{
    struct store *s = c->store;

    for (struct compressor_kind *kind; bytes > 0 && (kind = pass_seek(s)) != NULL;
         bytes -= s->slab.table.page_size) {
        if (!batch_add(c, b, (struct task){ .page = s->compressor.page++, .shared = kind })) {
            return;
        }
    }
}

/* Returns true if the budget has ended the work. */
static bool
reserve_fill(struct store_ctx *c, unsigned budget)
{
    struct store *s = c->store;
    struct compressor *z = &s->compressor;
    int64_t reserve = reserve_bytes(s), free_bytes;
    struct batch b;

    for (unsigned spent = 0; (free_bytes = slab_free_bytes(&s->slab)) < reserve;) {
        uint32_t epoch = item_age_epoch(&s->age);
        uint32_t written = store_written_epochs(s);
        bool rests = z->page == 0 && written - z->rest_since < z->rest;

        z->kept_up = rests || free_bytes >= reserve * 3 / 4 ? epoch : z->kept_up;
        if (rests) {
            return false;
        }
        if (spent >= budget) {
            atomic_store_explicit(&z->behind, free_bytes < reserve / 2, memory_order_relaxed);
            return true;
        }
        z->rest_since = z->page == 0 ? written : z->rest_since;
        batch_begin(&b, source_for(s, free_bytes < reserve / 2));
        pages_add(c, &b, reserve - free_bytes);
        if (b.count == 0) {
            pass_end(s);
        } else if (!batch_run(c, &b)) {
            return false;
        }
        for (unsigned i = 0; i < b.count; i++) {
            spent += b.task[i].tried + ATTEMPT_WORK / 4;
        }
    }
    atomic_store_explicit(&z->overflowed, false, memory_order_relaxed);
    z->exhausted = false;
    z->kept_up = item_age_epoch(&s->age);
    return false;
}

/* -- the pass over BIG items ------------------------------------------------------------------- */

/* Returns the next one that is due, within so many pages.  NULL: there is none; l->page is 0 if the
 * pass has ended. */
static struct item *
large_seek(struct store_ctx *c, uint32_t pages)
{
    struct slab *s = &c->store->slab;
    struct compressor_large *l = &c->store->compressor.large;
    uint32_t end = slab_page_end(s);

    l->began_in = l->page == 0 && l->chunk == 0 ? store_written_epochs(c->store) + 1 : l->began_in;
    for (; l->page < end && pages > 0; l->page++, l->chunk = 0, pages--) {
        _Atomic bool *has = &s->has_large[l->page];

        if ((l->chunk == 0 && !atomic_load_explicit(has, memory_order_relaxed)) ||
            atomic_load_explicit(&s->pages[l->page].state, memory_order_acquire) != PAGE_IN_CLASS) {
            continue;
        }
        char *start = slab_page_start(s, l->page);
        const struct slab_class *k = &s->classes[slab_class_of(s, start)];
        if (l->chunk == 0) {
            atomic_store_explicit(has, false, memory_order_relaxed);
        }
        while (l->chunk < k->per_page) {
            struct item *it = (struct item *)(void *)(start + (size_t)l->chunk++ * k->chunk);

            if (!compressor_accepts_large(s, it)) {
                continue;
            }
            uint32_t len = item_size(it, ITEM_IS_BIG);
            len = len <= share_of_limit(c->store, 2) ? len : 0; /* the chunk may be in reuse */
            l->largest = len > l->largest ? len : l->largest;
            if (!item_is_spared(c, &l->pass, it, len)) {
                return it;
            }
            atomic_store_explicit(has, true, memory_order_relaxed);
        }
    }
    if (l->page >= end) {
        l->pays = l->pays && (l->largest > 0 || l->had > 0);
        l->had = l->largest;
        l->largest = 0;
        l->page = l->chunk = 0;
        l->pass = (struct compressor_pass){ 0 };
    }
    return NULL;
}

/* Adds the next ones that are due: one, and more up to so many bytes.  Returns their work. */
static size_t
large_add(struct store_ctx *c, struct batch *b, int64_t bytes)
{
    struct task t = { .shared = &c->store->compressor.large.kind };
    size_t work = 0;

    while ((t.large = large_seek(c, UINT32_MAX)) != NULL) {
        uint32_t len = item_size(t.large, ITEM_IS_BIG);

        work += len / LARGE_WORK + 1;
        bytes -= len;
        if (!batch_add(c, b, t) || bytes <= 0) {
            return work;
        }
    }
    return work + 1;
}

/* Nothing gets colder within an epoch. */
static bool
large_rests(const struct store *s)
{
    const struct compressor_large *l = &s->compressor.large;

    return l->page == 0 && l->chunk == 0 && l->began_in == store_written_epochs(s) + 1;
}

/* Finds out whether large values shrink, at next to no cost if they do not. */
static void
large_trial(struct store_ctx *c)
{
    struct compressor *z = &c->store->compressor;
    struct item *it;

    /* A single large write can take many epochs, which is no lag. */
    if (!atomic_load_explicit(&z->active, memory_order_relaxed) ||
        (z->large.pays && !store_compress_is_behind(c->store))) {
        z->kept_up = item_age_epoch(&c->store->age);
    }
    if (!z->large.pays && !large_rests(c->store) && (it = large_seek(c, TRIAL_PAGES)) != NULL) {
        large_note(c->store, it,
                   compressor_pack(c, &z->large.kind, it, source_for(c->store, false)));
    }
}

/* Returns true if the budget has ended the work. */
static bool
large_fill(struct store_ctx *c, unsigned budget)
{
    struct store *s = c->store;
    struct compressor *z = &s->compressor;
    int64_t reserve = reserve_bytes(s), free_bytes;
    struct batch b;

    for (size_t spent = 0;
         z->large.pays && !large_rests(s) && (free_bytes = slab_free_bytes(&s->slab)) < reserve;) {
        if (spent >= budget) {
            atomic_store_explicit(&z->behind, free_bytes < reserve / 2, memory_order_relaxed);
            return true;
        }
        batch_begin(&b, source_for(s, free_bytes < reserve / 2));
        /* Each needs room for its packed form first; with evictions, there always is some. */
        bool is_tight = b.from == COMPRESSOR_FROM_FREE && free_bytes / 2 < reserve - free_bytes;

        spent += large_add(c, &b, is_tight ? free_bytes / 2 : reserve - free_bytes);
        if (b.count > 0 && !batch_run(c, &b)) {
            return false;
        }
    }
    return false;
}

/* -- both -------------------------------------------------------------------------------------- */

static void
kind_reset(struct store_ctx *c, struct compressor_kind *k)
{
    dictionary_retire(c, k->dictionary);
    *k = (struct compressor_kind){ 0 };
}

static bool
compress_locked(struct store_ctx *c, unsigned budget)
{
    struct store *s = c->store;
    struct compressor *z = &s->compressor;
    bool on = store_compression(s) == STORE_COMPRESSION_ON, active = false;
    int64_t free_bytes = on ? slab_free_bytes(&s->slab) : INT64_MAX;
    bool is_short = free_bytes < share_of_limit(s, TRAIN_SHARE) || free_bytes < reserve_bytes(s);
    /* A dictionary must not cause the first eviction. */
    bool affordable = free_bytes > RESERVE_MIN / 2 || source_for(s, false) != COMPRESSOR_FROM_FREE;
    bool more = is_short && affordable && compressor_train(c);

    for (unsigned i = 0; i < COMPRESSOR_KINDS; i++) {
        if (!on) {
            kind_reset(c, &z->kinds[i]);
        }
        active = active || (is_short && z->kinds[i].dictionary != 0);
    }
    if (!on) {
        kind_reset(c, &z->large.kind);
    }
    if (is_short) {
        large_trial(c);
        active = active || z->large.pays;
    }
    atomic_store_explicit(&z->active, active, memory_order_relaxed);
    hot_expand(c);
    more = (active && (large_fill(c, budget) || reserve_fill(c, budget))) || more;
    if (!more) {
        atomic_store_explicit(&z->behind, false, memory_order_relaxed);
    }
    dictionary_collect(c);
    return more;
}

bool
store_compress(struct store_ctx *c, unsigned budget)
{
    struct compressor *z = &c->store->compressor;

    spin_lock(&z->lock);
    bool more = compress_locked(c, budget * (c->helpers.count + 1));
    spin_unlock(&z->lock);
    return more;
}

void
store_compress_all(struct store_ctx *c)
{
    struct compressor *z = &c->store->compressor;

    spin_lock(&z->lock);
    z->untimed = true;
    while (compress_locked(c, UINT16_MAX)) {
    }
    z->untimed = false;
    spin_unlock(&z->lock);
}
