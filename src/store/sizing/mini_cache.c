#include "store/sizing/mini_cache.h"
#include "store/evict/evict_rank.h"

#include <math.h>
#include <stdlib.h>

#define SURVEY_KEYS  120u /* this and the next two are as in evict.c */
#define PICKS        10u
#define PICK_SPREAD  4.0f
#define EPOCH_MASK   0x1fffu      /* of sizing_keys_place.epoch */
#define GHOST        SEEN_FETCHED /* in the reads of a key that the cache lacks: it was evicted */
#define TABLE_BYTES  10.0         /* of the hash table, for each key */
#define PIECES_WASTE 1.02         /* of an item that is stored in pieces */

struct pick {
    float worth;
    uint16_t key;
    uint16_t epoch : 13, reads : 3; /* an access since the survey changes them, and saves the key */
};

struct mini_cache {
    struct mini_cache_world *world;
    unsigned index;
    double limit;
    double used, items; /* bytes of memory and keys that the sample stands for */
    double written;     /* bytes in this epoch */
    uint32_t epoch;
    bool has_evicted, by_age;
    struct pick pick[PICKS]; /* the highest first */
    unsigned picks;
    uint32_t count;
    uint16_t list[]; /* indices of its keys */
};

double
mini_cache_weight(const struct mini_cache_world *w, uint32_t bytes)
{
    double chance = (double)w->rate * bytes / 0x1p32;

    return chance < 1 ? 1 / chance : 1;
}

/* Returns the memory that the items take for which a sampled one stands. */
static double
memory_of(const struct mini_cache_world *w, uint32_t bytes)
{
    const struct slab_class_table *t = &w->store->slab.table;
    uint32_t size = t->classic ? bytes + (uint32_t)CLASSIC_PIECE_HEADER - 8 : bytes;
    uint8_t id = t->classic || bytes < ITEM_BIG || !slab_class_prefers_pieces(t, bytes)
                     ? slab_class_for(t, size)
                     : 0;
    uint32_t per_page = id != 0 ? t->page_size / t->chunk[id] : 0;
    double chunk = id != 0 ? (double)t->page_size / per_page : bytes * PIECES_WASTE;
    double table = t->classic ? 0 : fmax(TABLE_BYTES - chunk / TABLE_SHARE, 0);

    return (chunk + table) * mini_cache_weight(w, bytes);
}

static struct sizing_key *
key_at(const struct mini_cache *m, uint32_t position)
{
    return &m->world->keys->key[m->list[position]];
}

static void
totals_add(struct mini_cache *m, uint32_t bytes, int sign)
{
    m->used += sign * memory_of(m->world, bytes);
    m->items += sign * mini_cache_weight(m->world, bytes);
}

void
mini_cache_reweigh(struct mini_cache *m)
{
    m->used = m->items = 0;
    for (uint32_t i = 0; i < m->count; i++) {
        totals_add(m, key_at(m, i)->bytes, 1);
    }
}

struct mini_cache *
mini_cache_new(struct mini_cache_world *w, unsigned index, double limit)
{
    struct mini_cache *m = calloc(1, sizeof *m + w->keys->count * sizeof *m->list);

    if (m != NULL) {
        m->world = w;
        m->index = index;
        m->limit = limit;
        m->by_age = index >= SIZING_KEYS_BY_AGE;
    }
    return m;
}

void
mini_cache_set_order(struct mini_cache *m, bool by_age)
{
    m->by_age = by_age;
}

bool
mini_cache_has_evicted(const struct mini_cache *m)
{
    return m->has_evicted;
}

/* -- the clock --------------------------------------------------------------------------------- */

uint32_t
mini_cache_epoch(const struct mini_cache *m)
{
    return m->epoch;
}

static void
clock_advance(struct mini_cache *m, double bytes)
{
    double epoch_bytes = m->limit * m->world->own / ITEM_AGE_TURNOVER;
    double epochs = floor((m->written + bytes) / epoch_bytes);

    m->written += bytes - epochs * epoch_bytes;
    m->epoch += (uint32_t)fmin(epochs, ITEM_AGE_TURNOVER);
}

static uint32_t
age_of(const struct mini_cache *m, const struct sizing_key *k)
{
    uint32_t age = (m->epoch - k->in[m->index].epoch) & EPOCH_MASK;

    return age < ITEM_AGE_MAX ? age : ITEM_AGE_MAX;
}

/* -- eviction ---------------------------------------------------------------------------------- */

static bool
is_expired(const struct mini_cache *m, const struct sizing_key *k)
{
    return k->in[m->index].expires != 0 && k->in[m->index].expires <= m->world->second;
}

static void
key_unlink(struct mini_cache *m, struct sizing_key *k)
{
    struct sizing_keys_place *p = &k->in[m->index];

    m->list[p->position - 1] = m->list[--m->count];
    key_at(m, p->position - 1u)->in[m->index].position = p->position;
    p->position = 0;
    p->epoch = m->epoch & EPOCH_MASK;
    totals_add(m, k->bytes, -1);
}

void
mini_cache_delete(struct mini_cache *m, struct sizing_key *k)
{
    if (k->in[m->index].position != 0) {
        key_unlink(m, k);
        k->in[m->index].reads = 0;
    }
}

static void
pick_offer(struct mini_cache *m, struct pick p, unsigned most)
{
    if (m->picks == most) {
        if (p.worth >= m->pick[0].worth) {
            return;
        }
        memmove(m->pick, m->pick + 1, --m->picks * sizeof p);
    }
    unsigned at = m->picks++;

    for (; at > 0 && m->pick[at - 1].worth < p.worth; at--) {
        m->pick[at] = m->pick[at - 1];
    }
    m->pick[at] = p;
}

/* Draws the index of a key from each of `count` equal parts of the list, and prefetches the keys.
 * Each step is a loop of its own, so that its cache misses overlap. */
static void
survey_draw(struct mini_cache *m, uint32_t count, bool by_age, uint16_t ret[SURVEY_KEYS])
{
    for (uint32_t i = 0; i < count; i++) {
        ret[i] = (uint16_t)((i * m->count + (uint32_t)rng_below(&m->world->rng, m->count)) / count);
        __builtin_prefetch(&m->list[ret[i]]);
    }
    for (uint32_t i = 0; i < count; i++) {
        const struct sizing_key *k = key_at(m, ret[i]);

        ret[i] = m->list[ret[i]];
        __builtin_prefetch(&k->in[m->index]);
        if (!by_age) {
            __builtin_prefetch(&k->bytes);
        }
    }
}

/* Picks the lowest twelfth of an evenly spread sample, up to a wide gap. */
static void
survey(struct mini_cache *m)
{
    bool by_age = m->by_age || TUNED(m->world->store, flat);
    uint32_t count = m->count < SURVEY_KEYS ? m->count : SURVEY_KEYS, skipped = 0;
    uint16_t drawn[SURVEY_KEYS];

    survey_draw(m, count, by_age, drawn);
    for (uint32_t i = 0; i < count; i++) {
        const struct sizing_key *k = &m->world->keys->key[drawn[i]];
        const struct sizing_keys_place *p = &k->in[m->index];
        const struct evict_rank_item item = { by_age ? 0 : k->bytes, p->reads, age_of(m, k) };
        float worth = is_expired(m, k) ? 0 : evict_rank_worth_in(m->world->store, by_age, item);

        pick_offer(m, (struct pick){ worth, drawn[i], p->epoch, p->reads },
                   (count * PICKS + SURVEY_KEYS - 1) / SURVEY_KEYS);
    }
    while (m->pick[skipped].worth > m->pick[m->picks - 1].worth * PICK_SPREAD) {
        skipped++;
    }
    m->picks -= skipped;
    memmove(m->pick, m->pick + skipped, m->picks * sizeof *m->pick);
}

static void
room_make(struct mini_cache *m)
{
    while (m->count > 0 && m->used > m->limit * m->world->room) {
        if (m->picks == 0) {
            survey(m);
        }
        struct pick p = m->pick[--m->picks];
        struct sizing_key *k = &m->world->keys->key[p.key];

        if (mini_cache_has(m, k) && k->in[m->index].epoch == p.epoch &&
            k->in[m->index].reads == p.reads) {
            key_unlink(m, k);
            k->in[m->index].reads |= GHOST;
            m->has_evicted = true;
        }
    }
}

/* -- accesses ---------------------------------------------------------------------------------- */

bool
mini_cache_has(struct mini_cache *m, struct sizing_key *k)
{
    if (is_expired(m, k)) {
        mini_cache_delete(m, k);
    }
    return k->in[m->index].position != 0;
}

/* True if the store's table of ghosts (evict_ghosts.h) would still have the evicted key. Each later
 * eviction overwrites a random entry, so the key has one for an exponentially distributed time. */
static bool
ghost_is_known(const struct mini_cache *m, const struct sizing_key *k)
{
    const struct sizing_keys_place *p = &k->in[m->index];
    double luck = (double)((k->hash + p->epoch) * UINT64_C(0x9e3779b97f4a7c15) >> 32) / 0x1p32;

    return (p->reads & GHOST) && luck < exp(age_of(m, k) * m->items / ITEM_AGE_TURNOVER /
                                            -(m->limit / EVICT_GHOSTS_BYTES));
}

bool
mini_cache_read(struct mini_cache *m, struct sizing_key *k, bool is_fetch)
{
    bool is_hit = mini_cache_has(m, k);
    struct sizing_keys_place *p = &k->in[m->index];
    unsigned reads = p->reads + ((p->reads & SEEN_FREQ_MASK) < SEEN_FREQ_MASK ? 1u : 0u);

    if (!is_hit) {
        p->reads = ghost_is_known(m, k) ? reads & SEEN_READS : 0;
        return false;
    }
    if (!is_fetch || (p->reads & SEEN_FETCHED) || TUNED(m->world->store, flat)) { /* as in get.c */
        p->epoch = m->epoch & EPOCH_MASK;
    }
    p->reads = (reads | (is_fetch ? SEEN_FETCHED : 0)) & SEEN_READS;
    return true;
}

void
mini_cache_write(struct mini_cache *m, struct sizing_key *k, uint32_t expires)
{
    bool is_new = !mini_cache_has(m, k);
    struct sizing_keys_place *p = &k->in[m->index];

    if (is_new) {
        p->reads = ghost_is_known(m, k) ? p->reads : 0;
        m->list[m->count++] = (uint16_t)(k - m->world->keys->key);
        p->position = (uint16_t)m->count;
        totals_add(m, k->bytes, 1);
    }
    p->reads &= SEEN_FREQ_MASK;
    p->expires = expires;
    p->epoch = m->epoch & EPOCH_MASK;
    if (is_new) {
        clock_advance(m, k->bytes * mini_cache_weight(m->world, k->bytes));
    }
    room_make(m);
}

void
mini_cache_resize(struct mini_cache *m, const struct sizing_key *k, uint32_t bytes)
{
    if (k->in[m->index].position != 0) {
        totals_add(m, k->bytes, -1);
        totals_add(m, bytes, 1);
        clock_advance(m, bytes > k->bytes ? (bytes - k->bytes) * mini_cache_weight(m->world, bytes)
                                          : 0);
    }
}
