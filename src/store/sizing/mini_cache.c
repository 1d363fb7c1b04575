#include "store/sizing/mini_cache.h"
#include "store/evict/evict_rank.h"

#include <math.h>
#include <stdlib.h>

#define SURVEY_KEYS   120u /* this and the next two are as in evict.c */
#define PICKS         10u
#define PICK_SPREAD   4.0f
#define EPOCH_MASK    0x1fffu      /* of sizing_keys_place.epoch */
#define GHOST         SEEN_FETCHED /* in the reads of a key that the cache lacks: it was evicted */
#define CENSUS_EPOCHS 8u
#define LEARN_PAUSE   (50 * USEC_PER_MSEC) /* bounds the CPU time, which is 0.2 ms each */
#define LEARN_EPOCHS  16u                  /* after which a quarter of that pause is enough */
#define TABLE_BYTES   10.0                 /* of the hash table, for each key */
#define PIECES_WASTE  1.02                 /* of an item that is stored in pieces */

struct pick {
    float worth;
    uint16_t key;
    uint16_t epoch; /* an access since the survey changes it, and saves the key */
};

struct mini_cache {
    struct mini_cache_world *world;
    unsigned size;
    double limit;
    double used, items; /* bytes of memory and keys that the sample stands for */
    double written;     /* bytes in this epoch */
    uint32_t epoch, census_epoch;
    usec_t learned;
    bool has_evicted;
    uint64_t model_mask;  /* of a hash; it keeps the ghosts for each resident key as in the store */
    uint64_t model_share; /* of 256 keys that the model sees, so that its table is large enough */
    struct pick pick[PICKS]; /* the highest first */
    unsigned picks;
    struct tiny_items tiny;
    struct reuse_distance model;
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
    double resident = m->limit * (double)m->world->rate / 0x1p32;
    uint64_t slots = 2;

    while (slots < REUSE_DISTANCE_SLOTS &&
           (double)slots < 0.75 * resident * REUSE_DISTANCE_SLOTS / REUSE_DISTANCE_RESIDENT) {
        slots *= 2;
    }
    /* A smaller mask would strand the keys in the upper slots. */
    m->model_mask = m->model_mask != 0 ? m->model_mask : ~(REUSE_DISTANCE_SLOTS - slots);
    m->model_share = (uint64_t)ceil(256 * REUSE_DISTANCE_RESIDENT / (resident + 1));
    m->used = m->items = 0;
    for (uint32_t i = 0; i < m->count; i++) {
        totals_add(m, key_at(m, i)->bytes, 1);
    }
}

struct mini_cache *
mini_cache_new(struct mini_cache_world *w, unsigned size, double limit)
{
    struct mini_cache *m = calloc(1, sizeof *m + w->keys->count * sizeof *m->list);

    if (m != NULL) {
        m->world = w;
        m->size = size;
        m->limit = limit;
        m->census_epoch = 0u - CENSUS_EPOCHS;
        mini_cache_reweigh(m);
    }
    return m;
}

bool
mini_cache_has_evicted(const struct mini_cache *m)
{
    return m->has_evicted;
}

/* -- the model --------------------------------------------------------------------------------- */

/* Returns the hash under which the model knows the key; 0 if it does not see it. */
static uint64_t
model_hash(const struct mini_cache *m, const struct sizing_key *k)
{
    return (k->hash >> 16 & 0xff) < m->model_share ? (k->hash & m->model_mask) | 1ull << 47 : 0;
}

static void
model_access(struct mini_cache *m, struct sizing_key *k, bool is_read)
{
    uint64_t hash = model_hash(m, k);

    k->in[m->size].epoch = m->epoch & EPOCH_MASK;
    if (hash != 0) {
        reuse_distance_access(&m->model, hash, m->epoch,
                              reuse_distance_category(k->bytes, k->in[m->size].reads), is_read);
    }
}

static void
model_remove(struct mini_cache *m, const struct sizing_key *k, bool is_read)
{
    uint64_t hash = model_hash(m, k);

    if (hash != 0 && reuse_distance_has(&m->model, hash)) {
        reuse_distance_remove(&m->model, hash, m->epoch, is_read);
    }
}

static void
clock_advance(struct mini_cache *m, double bytes)
{
    double epoch_bytes = m->limit / ITEM_AGE_TURNOVER;
    double epochs = floor((m->written + bytes) / epoch_bytes);
    usec_t since = m->world->now - m->learned;

    m->written += bytes - epochs * epoch_bytes;
    m->epoch += (uint32_t)fmin(epochs, ITEM_AGE_TURNOVER);
    usec_t pause = LEARN_PAUSE / (m->epoch - m->model.epoch >= LEARN_EPOCHS ? 4 : 1);

    if (m->epoch != m->model.epoch && (since >= pause || since < 0)) {
        m->learned = m->world->now;
        reuse_distance_learn(&m->model, m->epoch);
    }
}

static uint32_t
age_of(const struct mini_cache *m, const struct sizing_key *k)
{
    uint32_t age = (m->epoch - k->in[m->size].epoch) & EPOCH_MASK;

    return age < ITEM_AGE_MAX ? age : ITEM_AGE_MAX;
}

/* -- eviction ---------------------------------------------------------------------------------- */

static bool
is_expired(const struct mini_cache *m, const struct sizing_key *k)
{
    return k->in[m->size].expires != 0 && k->in[m->size].expires <= m->world->second;
}

static void
key_unlink(struct mini_cache *m, struct sizing_key *k)
{
    struct sizing_keys_place *p = &k->in[m->size];

    m->list[p->position - 1] = m->list[--m->count];
    key_at(m, p->position - 1u)->in[m->size].position = p->position;
    p->position = 0;
    p->epoch = m->epoch & EPOCH_MASK;
    totals_add(m, k->bytes, -1);
}

void
mini_cache_delete(struct mini_cache *m, struct sizing_key *k)
{
    if (k->in[m->size].position != 0) {
        key_unlink(m, k);
        model_remove(m, k, false);
        k->in[m->size].reads = 0;
    }
}

static uint32_t
value_len_of(const struct sizing_key *k)
{
    return k->bytes > k->key_bytes ? k->bytes - k->key_bytes : 0;
}

/* Renews the protection of tiny items, and keeps the ages of old keys from wrapping around. */
static void
census_take(struct mini_cache *m)
{
    struct tiny_items_census n = { 0 };

    for (uint32_t i = 0; i < m->count; i++) {
        struct sizing_key *k = key_at(m, i);
        uint32_t age = age_of(m, k);

        k->in[m->size].epoch = (m->epoch - age) & EPOCH_MASK;
        if (value_len_of(k) <= TINY_ITEMS_BANDS_MAX && !is_expired(m, k)) {
            tiny_items_count(&n, value_len_of(k), k->in[m->size].reads, age,
                             (uint64_t)(k->bytes * mini_cache_weight(m->world, k->bytes)));
        }
    }
    tiny_items_decide(&m->tiny, &m->model, &n, (uint64_t)m->limit);
    m->census_epoch = m->epoch;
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

/* Picks the lowest twelfth of an evenly spread sample, up to a wide gap. */
static void
survey(struct mini_cache *m)
{
    const struct evict_rank_model model = { &m->model, &m->tiny };
    uint32_t count = m->count < SURVEY_KEYS ? m->count : SURVEY_KEYS, skipped = 0;

    if (m->epoch - m->census_epoch >= CENSUS_EPOCHS) {
        census_take(m);
    }
    for (uint32_t i = 0; i < count; i++) {
        uint32_t at = (i * m->count + (uint32_t)rng_below(&m->world->rng, m->count)) / count;
        const struct sizing_key *k = key_at(m, at);
        const struct evict_rank_item item = { k->bytes - value_len_of(k), value_len_of(k),
                                              k->in[m->size].reads, age_of(m, k) };
        float worth = is_expired(m, k) ? 0 : evict_rank_worth_in(m->world->store, model, item);

        pick_offer(m, (struct pick){ worth, m->list[at], k->in[m->size].epoch },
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

        if (mini_cache_has(m, k) && k->in[m->size].epoch == p.epoch) {
            key_unlink(m, k);
            k->in[m->size].reads |= GHOST;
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
    return k->in[m->size].position != 0;
}

/* True if the store's table of ghosts (evict_ghosts.h) would probably still have the evicted key.
 */
static bool
ghost_is_known(const struct mini_cache *m, const struct sizing_key *k)
{
    return (k->in[m->size].reads & GHOST) &&
           age_of(m, k) * m->items / ITEM_AGE_TURNOVER < m->limit / EVICT_GHOSTS_BYTES;
}

bool
mini_cache_read(struct mini_cache *m, struct sizing_key *k, bool is_fetch)
{
    bool is_hit = mini_cache_has(m, k);
    struct sizing_keys_place *p = &k->in[m->size];
    unsigned reads = p->reads + ((p->reads & SEEN_FREQ_MASK) < SEEN_FREQ_MASK ? 1u : 0u);

    if (is_hit) {
        p->reads = (reads | (is_fetch ? SEEN_FETCHED : 0)) & SEEN_READS;
        model_access(m, k, true);
    } else {
        p->reads = ghost_is_known(m, k) ? reads & SEEN_READS : 0;
        model_remove(m, k, true);
    }
    return is_hit;
}

void
mini_cache_write(struct mini_cache *m, struct sizing_key *k, uint32_t expires, bool after_miss)
{
    bool is_new = !mini_cache_has(m, k);
    struct sizing_keys_place *p = &k->in[m->size];

    if (is_new) {
        bool is_loop = reuse_distance_is_loop(&m->model, reuse_distance_category(k->bytes, 0));

        p->reads = !is_loop && ghost_is_known(m, k) ? p->reads : 0;
        m->list[m->count++] = (uint16_t)(k - m->world->keys->key);
        p->position = (uint16_t)m->count;
        totals_add(m, k->bytes, 1);
        m->model.inserts++;
        m->model.misses += after_miss || m->world->follow_misses;
    }
    p->reads &= SEEN_FREQ_MASK;
    p->expires = expires;
    model_access(m, k, false);
    if (is_new) {
        clock_advance(m, k->bytes * mini_cache_weight(m->world, k->bytes));
    }
    room_make(m);
}

void
mini_cache_resize(struct mini_cache *m, const struct sizing_key *k, uint32_t bytes)
{
    if (k->in[m->size].position != 0) {
        totals_add(m, k->bytes, -1);
        totals_add(m, bytes, 1);
        clock_advance(m, bytes > k->bytes ? (bytes - k->bytes) * mini_cache_weight(m->world, bytes)
                                          : 0);
    }
}
