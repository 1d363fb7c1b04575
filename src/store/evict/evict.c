/*
 * evict.c - finds and evicts the items of lowest rank (evict_rank.h) in a class.
 *
 * Items are in no list or queue.  A survey ranks an evenly spread sample of the class's chunks and
 * picks the lowest twelfth; the highest rank among the picks is the cutoff.  A hand then sweeps the
 * block of chunks around each pick and evicts what is not above the cutoff.  Neighbours were often
 * stored together, and then nearly every chunk is a victim.  At worst about one in twelve is.
 *
 * A thread claims a run of those chunks under the class's lock, and sweeps it without the lock in
 * its next writes.  So the writers of a full store share a lock only once in many evictions.
 *
 * With pools, few items may come into question: those above a max, or else those outside the
 * reserves.  The survey then takes further samples, and picks the lowest quarter of those items.
 *
 * A class of up to SURVEY_CHUNKS chunks is ranked completely, and evicts in exact order.
 * Tested in t/unit/store/memory.c and evict_rank.c.
 */
#include "store/evict/evict_rank.h"
#include "store/evict/pool_limits.h"
#include "store/item_lock.h"

#include <assert.h>

#define SURVEY_CHUNKS 120u
#define SURVEY_ROUNDS 32u /* of so many chunks, at most, */
#define SURVEY_FINDS  12u /* until it has so many items that pools let go */
#define FINDS_SHARE   4u  /* of those are picked */
#define PICK_SPREAD   4.0f /* a pick is worth at most so many times the lowest */
#define ANY_CHUNKS    16384u /* looked at before a class counts as having no victim */
#define BLOCK_MAX     256u /* chunks */
#define HAND_AHEAD    8u   /* chunks that are prefetched */

void
evict_unlink(struct store_ctx *c, struct item *it, struct bucket *b, _Atomic uint32_t *slot)
{
    assert(item_kind(it) == ITEM_LINKED);
    if (item_may_be_flushed(c->store, item_load_version(it))) {
        prefix_rules_count(c, it);
    }
    hashtable_remove(&c->store->table, b, slot);
    item_count(c, it, -1);
    item_change_bits(it, ITEM_IS_LINKED, 0);
    store_count_key(c, -1);
    store_note_removed(c, item_load_version(it));
}

bool
evict_dead(struct store_ctx *c, struct slab_class *k, struct item *it, enum removal why)
{
    struct item_lock g;

    if (!item_lock_try(c->store, it, &g)) {
        return false;
    }
    if (item_lock_is_pinned(&g) || !item_is_dead(c, it)) {
        item_unlock(&g);
        return false;
    }
    (void)item_lock_remove(c, k, &g, why);
    return true;
}

/* Returns the item that must go to free this chunk, or the chunk itself. */
static inline struct item *
chunk_holder(const struct slab *s, struct item *chunk)
{
    struct item *owner =
        item_kind(chunk) == ITEM_PIECE ? item_lock_owner(s, chunk) : NULL;

    return owner != NULL ? owner : chunk;
}

/* -- the survey -------------------------------------------------------------------------------- */

struct sample {
    uint64_t rank, version;
    uint64_t index; /* of the chunk in its class */
};

/* The lowest samples so far, in order. */
struct lowest {
    struct sample sample[SURVEY_CHUNKS];
    unsigned count, max;
    unsigned drawn, free; /* chunks */
    unsigned excess, unreserved; /* items, with the dead ones */
};

static bool
sample_is_below(const struct sample *a, const struct sample *b)
{
    return a->rank != b->rank ? a->rank < b->rank : a->version < b->version;
}

static void
lowest_add(struct lowest *l, struct sample s)
{
    if (l->count == l->max && !sample_is_below(&s, &l->sample[l->max - 1])) {
        return;
    }
    unsigned at = l->count < l->max ? l->count++ : l->max - 1;
    for (; at > 0 && sample_is_below(&s, &l->sample[at - 1]); at--) {
        l->sample[at] = l->sample[at - 1];
    }
    l->sample[at] = s;
}

/* Ranks a random chunk in each of `count` equal parts of the class. */
static void
survey_sample(struct store_ctx *c, const struct slab_class *k, unsigned count, struct lowest *ret)
{
    const struct slab *s = &c->store->slab;
    uint64_t chunks = slab_chunks_locked(k), index[SURVEY_CHUNKS], random = rng_next(&c->rng);
    uint64_t part = (chunks << 16) / count; /* in 1/65536 chunks */
    struct item *chunk[SURVEY_CHUNKS];

    ret->drawn += count;
    for (unsigned i = 0; i < count; i++) {
        random = random * UINT64_C(6364136223846793005) + 1;
        index[i] = (part * i + (part * (random >> 48) >> 16)) >> 16;
        chunk[i] = slab_chunk_locked(s, k, index[i]);
        __builtin_prefetch(chunk[i]);
    }
    for (unsigned i = 0; i < count; i++) {
        const struct item *it = chunk_holder(s, chunk[i]);
        uint64_t rank = evict_rank_of(c, it);

        if (rank != EVICT_RANK_NONE) {
            lowest_add(ret, (struct sample){ rank, item_load_version(it), index[i] });
            ret->excess += evict_rank_worth(rank) < EVICT_RANK_EXCESS_WORTH;
            ret->unreserved += evict_rank_worth(rank) < EVICT_RANK_RESERVED_WORTH;
        } else {
            ret->free += item_kind(chunk[i]) == ITEM_FREE;
        }
    }
}

/* Samples a class while pools affect the ranks.  Returns the number of picks, up to `picks`. */
static unsigned
survey_sample_pools(struct store_ctx *c, const struct slab_class *k, unsigned count, unsigned picks,
                    struct lowest *l)
{
    bool seeks_excess = (atomic_load(&c->store->pools->excess_classes) & slab_class_bit(k)) &&
                        !(c->waives & WAIVES_MAX);
    /* A tenth of the memory is outside the reserves, so some class has enough of those items. */
    unsigned most = count * (seeks_excess ? SURVEY_ROUNDS : FINDS_SHARE), found;

    do {
        survey_sample(c, k, count, l);
        found = seeks_excess ? l->excess : l->unreserved;
    } while (found < SURVEY_FINDS && l->drawn < most && l->drawn < slab_chunks_locked(k));
    found = found > 0 ? found : l->unreserved;
    found = (found + FINDS_SHARE - 1) / FINDS_SHARE;
    return found < picks ? found : picks;
}

/* Picks up to `max` of the lowest.  Stops at a wide gap, so that a few cheap items go alone. */
static void
survey_pick(struct class_survey *v, const struct lowest *l, unsigned max)
{
    v->count = v->next = v->left = 0;
    v->cutoff = EVICT_RANK_DEAD;
    while (v->count < max && v->count < l->count &&
           evict_rank_worth(l->sample[v->count].rank) <=
               evict_rank_worth(l->sample[0].rank) * PICK_SPREAD) {
        v->cutoff = l->sample[v->count].rank;
        v->pick[v->count] = l->sample[v->count].index;
        v->count++;
    }
}

void
evict_survey_locked(struct store_ctx *c, struct slab_class *k)
{
    struct class_survey *v = &k->survey;
    uint64_t chunks = slab_chunks_locked(k);
    unsigned count = chunks < SURVEY_CHUNKS ? (unsigned)chunks : SURVEY_CHUNKS;
    unsigned picks = (count * SURVEY_PICKS + SURVEY_CHUNKS - 1) / SURVEY_CHUNKS;
    unsigned in_page = count > 0 ? (count + k->page_count - 1) / k->page_count : 0;
    struct lowest l;

    l.count = l.drawn = l.free = l.excess = l.unreserved = 0;
    l.max = picks > in_page ? picks : in_page;
    if (count > 0 && pool_limits_table(c->store) != NULL) {
        picks = survey_sample_pools(c, k, count, picks, &l);
        in_page = (l.drawn + k->page_count - 1) / k->page_count;
        in_page = in_page < l.max + l.free ? in_page : l.max + l.free;
    } else if (count > 0) {
        survey_sample(c, k, count, &l);
    }
    survey_pick(v, &l, picks);
    v->claimer = c->index;
    c->sweeps[k->id].left = 0;
    for (v->block = 1; v->block < BLOCK_MAX && v->block * count < chunks; v->block *= 2) {
    }

    unsigned middle = (picks < l.count ? picks : l.count) / 2;
    unsigned lost = in_page > l.free + middle ? in_page - l.free - 1 : middle;
    float chunk_price =
        evict_rank_worth(l.count > 0 ? l.sample[v->count / 2].rank : EVICT_RANK_NONE);
    float page_price = evict_rank_worth(lost < l.count ? l.sample[lost].rank : EVICT_RANK_NONE);
    atomic_store_explicit(&v->chunk_price, chunk_price, memory_order_relaxed);
    atomic_store_explicit(&v->page_price, page_price, memory_order_relaxed);
    atomic_store_explicit(&v->until, store_written_epochs(c->store) + SURVEY_EPOCHS,
                          memory_order_relaxed);
    atomic_store_explicit(&v->compared, false, memory_order_relaxed);
}

void
evict_survey(struct store_ctx *c, struct slab_class *k)
{
    spin_lock(&k->lock);
    evict_survey_locked(c, k);
    spin_unlock(&k->lock);
}

bool
evict_price_last_page(struct store_ctx *c, struct slab_class *k)
{
    const struct slab *s = &c->store->slab;
    uint64_t highest = EVICT_RANK_DEAD;

    spin_lock(&k->lock);
    for (uint32_t i = 0; k->page_count == 1 && i < k->per_page && highest != EVICT_RANK_NONE; i++) {
        struct item *chunk = slab_chunk_locked(s, k, i);

        if (item_kind(chunk) != ITEM_FREE) {
            uint64_t rank = evict_rank_of(c, chunk_holder(s, chunk));
            highest = rank > highest ? rank : highest;
        }
    }
    bool rises = evict_rank_worth(highest) > atomic_load(&k->survey.page_price);
    if (rises) {
        atomic_store(&k->survey.page_price, evict_rank_worth(highest));
    }
    spin_unlock(&k->lock);
    return rises;
}

/* -- the hand ---------------------------------------------------------------------------------- */

/* Gives the thread the next run of the picked blocks.  Returns false after the last. */
static bool
hand_claim_locked(struct store_ctx *c, struct slab_class *k)
{
    struct class_survey *v = &k->survey;
    struct class_sweep *own = &c->sweeps[k->id];

    c->lost_picks |= v->claimer != c->index;
    while (v->left == 0 || v->hand >= slab_chunks_locked(k)) {
        if (v->next == v->count) {
            return false;
        }
        v->hand = v->pick[v->next] / v->block * v->block;
        v->left = v->block;
        for (unsigned i = 0; i < v->next; i++) { /* two picks may share a block */
            v->left = v->pick[i] - v->hand < v->block ? 0 : v->left;
        }
        v->next++;
    }
    uint32_t in_page = k->per_page - (uint32_t)(v->hand % k->per_page);

    own->chunk = (char *)slab_chunk_locked(&c->store->slab, k, v->hand);
    own->left = v->left < in_page ? v->left : in_page;
    own->until = atomic_load_explicit(&v->until, memory_order_relaxed);
    own->cutoff = v->cutoff;
    v->left -= own->left;
    v->hand += own->left;
    v->claimer = c->index;
    return true;
}

/* Returns the thread's next chunk; NULL if the survey is used up.  Its page may leave the class at
 * any moment, so the chunk may be any bytes. */
static inline struct item *
hand_next(struct store_ctx *c, struct slab_class *k)
{
    const struct slab *s = &c->store->slab;
    struct class_sweep *own = &c->sweeps[k->id];

    if (own->left == 0 ||
        own->until != atomic_load_explicit(&k->survey.until, memory_order_relaxed) ||
        !slab_page_is_in(s, k, slab_page_of(s, own->chunk))) {
        spin_lock(&k->lock);
        bool has_run = hand_claim_locked(c, k);
        spin_unlock(&k->lock);
        if (!has_run) {
            return NULL;
        }
    }
    __builtin_prefetch(own->chunk + HAND_AHEAD * k->chunk);
    __builtin_prefetch(own->chunk + HAND_AHEAD * k->chunk + 64); /* the rest of the key */
    return (struct item *)(void *)own->chunk;
}

/* Prefetches what the eviction of the thread's next chunk would write. */
static void
hand_prefetch(const struct store *s, const struct class_sweep *own)
{
    const struct item *it = (const struct item *)(const void *)own->chunk;
    uint32_t meta = item_meta(it);

    if (meta_kind(meta) == ITEM_LINKED && meta_value_at(meta) <= slab_room(&s->slab, it)) {
        uint64_t hash = store_hash_key_of(it, meta);

        __builtin_prefetch(hashtable_bucket(&s->table, hash));
        __builtin_prefetch(removal_causes_bucket_of(&s->causes, hash));
        evict_rank_prefetch_ghost(s, hash);
    }
}

/* Counts an item that the hand keeps, under memcached's names. */
static void
hand_count_kept(struct store_ctx *c, struct slab_class *k, const struct item *it)
{
    uint32_t reads = item_reads(it) & SEEN_FREQ_MASK;
    struct class_sweep *own = &c->sweeps[k->id];

    tally_add(reads == 0   ? &own->moves_within
              : reads == 1 ? &own->moves_to_cold
                           : &own->moves_to_warm,
              1);
    metric_add(c->metrics,
               reads == 0 ? M_MOVES_WITHIN_LRU : reads == 1 ? M_MOVES_TO_COLD : M_MOVES_TO_WARM, 1);
}

enum victim { VICTIM_DEAD, VICTIM_RANKED, VICTIM_ANY };

/* Unlinks an item that had this version when it was ranked.  Returns false if it stays. */
static bool
hand_take(struct store_ctx *c, struct slab_class *k, struct item *it, uint64_t version,
          enum victim victim)
{
    bool dead = victim == VICTIM_DEAD;
    struct item_lock g;

    if (item_lock_try(c->store, it, &g)) {
        if (victim == VICTIM_RANKED && standing_keeps(c, &g)) {
            item_unlock(&g);
            return false;
        }
        if (!item_lock_is_pinned(&g) && item_load_version(it) == version &&
            (!dead || evict_rank_of(c, it) == EVICT_RANK_DEAD)) {
            (void)item_lock_remove(c, k, &g, dead ? REMOVE_DEAD_WRITER : REMOVE_EVICT);
            return true;
        }
        item_unlock(&g);
    }
    tally_add(&c->sweeps[k->id].lrutail_reflocked, 1);
    metric_add(c->metrics, M_LRUTAIL_REFLOCKED, 1);
    return false;
}

/* Frees the victim.  Returns false if that is NULL. */
static bool
victim_release(struct store_ctx *c, struct slab_class *k, struct item *victim)
{
    if (victim != NULL) {
        tally_add(&c->sweeps[k->id].direct_reclaims, 1);
        item_release(c, victim);
    }
    return victim != NULL;
}

/* As evict_next(), while the survey's cutoff is worth less than `bound`. */
static inline bool
evict_below(struct store_ctx *c, struct slab_class *k, float bound)
{
    const struct slab *s = &c->store->slab;
    struct class_sweep *own = &c->sweeps[k->id];

    for (struct item *chunk; (chunk = hand_next(c, k)) != NULL;) {
        if (evict_rank_worth(own->cutoff) >= bound) {
            return false;
        }
        struct item *it = chunk_holder(s, chunk);
        uint64_t version = item_load_version(it), rank = evict_rank_of(c, it);

        own->chunk += k->chunk;
        own->left--;
        if (rank <= own->cutoff) {
            if (own->left > 0) {
                hand_prefetch(c->store, own);
            }
            if (hand_take(c, k, it, version,
                          rank == EVICT_RANK_DEAD ? VICTIM_DEAD : VICTIM_RANKED)) {
                return victim_release(c, k, it);
            }
        } else if (rank != EVICT_RANK_NONE) {
            hand_count_kept(c, k, it);
        }
    }
    return false;
}

bool
evict_next(struct store_ctx *c, struct slab_class *k, bool spares_window)
{
    return evict_below(c, k, spares_window ? EVICT_RANK_PROMISED_WORTH : INFINITY);
}

bool
evict_excess(struct store_ctx *c, struct slab_class *k)
{
    if (evict_below(c, k, EVICT_RANK_EXCESS_WORTH)) {
        return true;
    }
    evict_survey(c, k);
    return evict_below(c, k, EVICT_RANK_EXCESS_WORTH);
}

bool
evict_old(struct store_ctx *c, struct slab_class *k)
{
    if (evict_next(c, k, true)) {
        return true;
    }
    evict_survey(c, k);
    return evict_next(c, k, true);
}

/* Evicts whatever it finds first: the picks were all in use, or the sample met no item. */
static bool
evict_any(struct store_ctx *c, struct slab_class *k)
{
    const struct slab *s = &c->store->slab;
    struct item *victim = NULL;

    spin_lock(&k->lock);
    uint64_t chunks = slab_chunks_locked(k), from = rng_next(&c->rng) >> 1;
    for (uint64_t i = 0; i < chunks && i < ANY_CHUNKS && k->free_chunks < chunks && !victim; i++) {
        struct item *it = chunk_holder(s, slab_chunk_locked(s, k, (from + i) % chunks));
        uint64_t version = item_load_version(it), rank = evict_rank_of(c, it);

        if (evict_rank_worth(rank) < EVICT_RANK_RESERVED_WORTH &&
            hand_take(c, k, it, version, rank == EVICT_RANK_DEAD ? VICTIM_DEAD : VICTIM_ANY)) {
            victim = it;
        }
    }
    spin_unlock(&k->lock);
    return victim_release(c, k, victim);
}

/* The items above a max may all be copies that the keeper wants. */
static bool
evict_despite_max(struct store_ctx *c, struct slab_class *k)
{
    if (!evict_rank_is_excess(atomic_load(&k->survey.chunk_price))) {
        return false;
    }
    c->waives ^= WAIVES_MAX;
    evict_survey(c, k);
    bool has_freed = evict_next(c, k, false);
    c->waives ^= WAIVES_MAX;
    return has_freed;
}

bool
evict_one(struct store_ctx *c, struct slab_class *k)
{
    assert(!c->is_optional);
    if (evict_next(c, k, false)) {
        return true;
    }
    for (unsigned i = 0; i == 0 || (c->lost_picks && i < SURVEYS_LOST); i++) {
        c->lost_picks = false;
        evict_survey(c, k);
        if (evict_next(c, k, false)) {
            return true;
        }
    }
    return c->store->config.evict && (evict_despite_max(c, k) || evict_any(c, k));
}

static bool
count_is_over(const struct store *s)
{
    int64_t most = (int64_t)TUNED(s, items_max);

    return most != 0 && s->config.evict &&
           atomic_load_explicit(&s->table.keys, memory_order_relaxed) > most;
}

void
evict_to_count(struct store_ctx *c)
{
    struct store *s = c->store;
    uint64_t excluded = 0;

    for (unsigned n = 0; n < KEYS_STEP && count_is_over(s); n++) {
        alloc_survey_next(c);
        struct slab_class *k = alloc_cheapest_class(s, excluded);

        /* If it has no old item, the next cheapest class may have one. */
        if (k != NULL && !(alloc_donor_move(k) <= MOVE_OLD ? evict_old : evict_one)(c, k)) {
            excluded |= slab_class_bit(k);
        }
    }
}

bool
evict_count_tick(struct store_ctx *c, unsigned budget)
{
    struct store *s = c->store;
    uint64_t keys = (uint64_t)atomic_load_explicit(&s->table.keys, memory_order_relaxed);
    bool evicted = false;

    /* Each class gives in proportion to its items. */
    for (unsigned id = 1; id <= s->slab.table.count && keys > 0 && count_is_over(s); id++) {
        struct slab_class *k = &s->slab.classes[id];

        spin_lock(&k->lock);
        uint64_t share = (slab_chunks_locked(k) - k->free_chunks) * budget;
        spin_unlock(&k->lock);
        share = (share + rng_next(&c->rng) % keys) / keys;
        for (; share > 0 && count_is_over(s) && evict_one(c, k); share--) {
            evicted = true;
        }
    }
    return evicted && count_is_over(s);
}
