#include "store/sizing/sizing.h"
#include "store/evict/evict_rank.h"
#include "store/sizing/mini_cache.h"
#include "store/sizing/order_duel.h"
#include "store/sizing/sizing_estimate.h"
#include "store/store_sizing.h"

#include <math.h>

#define RESIDENT_MAX   4096u /* sampled keys in a full memory */
#define RESIDENT_MIN   256u
#define RESIDENT_BYTES 2048u /* of the limit for each of them, at least */
#define KEYS_FACTOR    6u    /* entries for each: four for the largest size, and ghosts */
#define WINDOW_SHARE   32u   /* of them are an eighth of the smallest size */
#define REUSE_TRIES    256u  /* entries in use in a row, before the table counts as full */
#define EVENTS_MAX     20000 /* a second */
#define STEP           (100 * USEC_PER_MSEC)
#define CALM_TIME      (3600 * USEC_PER_SEC) /* with few events, before the sample grows again */
#define REFILLS_MEMORY 64.0f                 /* misses */
#define ROOM_MAX       20.0                  /* the smallest sample then fills the table */
#define ROOM_CALM      1.25                  /* the whole sample still fits into the table */
#define ALL_CACHES     ((1u << SIZING_KEYS_CACHES) - 1)
#define MISSED         0x8000u /* in sizing_key.missed, beside a bit for each cache that hit */
#define REFILL_SIZES   14u     /* powers of two, from below 128 bytes to 512 KiB and more */

/* Totals of all threads. */
struct counts {
    int64_t hits, misses;
};

struct sizing {
    struct sizing_feed feed;
    struct store *store;
    struct spin lock; /* a leaf, for the report */
    struct size_report report;
    _Atomic bool is_reset;
    /* The rest belongs to the thread of store_tick(). */
    size_t limit;                  /* that is simulated; 0: none */
    uint32_t resident;             /* sampled keys in that limit */
    uint64_t floor;                /* of versions, at the last tick */
    struct mini_cache_world world; /* its keys are NULL until the first event */
    struct mini_cache *cache[SIZING_KEYS_CACHES];
    struct order_duel duel[SIZE_REPORT_SIZES];
    bool is_crowded; /* the table had no entry for a key */
    /* Real misses of sampled keys, and the writes that followed, by the item's size. They decay. */
    struct refills {
        float misses, writes;
    } refills[REFILL_SIZES];
    double own_writes, copy_writes; /* sampled; they decay */
    struct sizing_estimate estimate;
    struct counts counts; /* at the last step */
    usec_t stepped, busy; /* steady times: of that step, and of the last with many events */
    uint32_t events;      /* since that step */
    double event_rate;    /* a second */
};

/* -- the simulation as a whole ----------------------------------------------------------------- */

static void
simulation_free(struct sizing *z)
{
    for (unsigned i = 0; i < SIZING_KEYS_CACHES; i++) {
        free(z->cache[i]);
        z->cache[i] = NULL;
    }
    sizing_keys_free(z->world.keys);
    z->world.keys = NULL;
    memset(z->duel, 0, sizeof z->duel);
}

static uint32_t
resident_for(size_t limit)
{
    return (uint32_t)fmin(fmax((double)limit / RESIDENT_BYTES, RESIDENT_MIN), RESIDENT_MAX);
}

/* Returns false if out of memory. */
static bool
simulation_allocate(struct sizing *z)
{
    z->world.keys = sizing_keys_new(&z->feed, resident_for(z->limit) * KEYS_FACTOR);
    for (unsigned i = 0; z->world.keys != NULL && i < SIZING_KEYS_CACHES; i++) {
        int doublings = (int)(i % SIZE_REPORT_SIZES) - (int)SIZE_REPORT_OWN;

        z->cache[i] = mini_cache_new(&z->world, i, ldexp((double)z->limit, doublings));
        if (z->cache[i] == NULL) {
            simulation_free(z);
        }
    }
    return z->world.keys != NULL;
}

static void
sample_set(struct sizing *z, uint32_t resident)
{
    z->resident = resident;
    z->world.rate = z->limit != 0 ? ((uint64_t)resident << 32) / z->limit + 1 : 0;
    atomic_store_explicit(&z->store->feed_rate, z->world.rate, memory_order_relaxed);
    atomic_store_explicit(&z->feed.window, resident / WINDOW_SHARE, memory_order_relaxed);
}

/* Forgets everything. limit 0: there is no estimate. */
static void
simulation_restart(struct sizing *z, size_t limit)
{
    simulation_free(z);
    z->limit = limit;
    atomic_store_explicit(&z->is_reset, true, memory_order_relaxed);
    sample_set(z, resident_for(limit));
}

static void
key_delete(struct sizing *z, struct sizing_key *k)
{
    for (unsigned i = 0; i < SIZING_KEYS_CACHES; i++) {
        mini_cache_delete(z->cache[i], k);
    }
}

static void
sample_halve(struct sizing *z)
{
    struct sizing_keys *t = z->world.keys;

    sample_set(z, z->resident / 2);
    for (struct sizing_key *k = t->key; k < t->key + t->used; k++) {
        if (!sizing_feed_samples(z->world.rate, k->hash, k->bytes)) {
            key_delete(z, k);
            sizing_keys_remove(t, k);
        }
    }
    for (unsigned i = 0; i < SIZING_KEYS_CACHES; i++) {
        mini_cache_reweigh(z->cache[i]);
    }
}

/* Returns the limit to simulate; 0 if something else decides what stays. */
static size_t
limit_of(const struct store *s)
{
    return s->config.evict && s->flash == NULL && TUNED(s, items_max) == 0
               ? atomic_load_explicit(&s->slab.limit, memory_order_relaxed)
               : 0;
}

bool
sizing_init(struct store *s)
{
    struct sizing *z = calloc(1, sizeof *z);

    if (z == NULL) {
        return false;
    }
    z->store = s;
    z->report = size_report_unknown(0);
    z->world = (struct mini_cache_world){ .store = s, .room = 1, .own = 1 };
    z->stepped = s->config.start;
    rng_init(&z->world.rng, 1);
    simulation_restart(z, limit_of(s));
    atomic_store_explicit(&z->is_reset, false, memory_order_relaxed);
    s->sizing = z;
    s->feed = &z->feed;
    return true;
}

void
sizing_fini(struct store *s)
{
    if (s->sizing != NULL) {
        simulation_free(s->sizing);
    }
    free(s->sizing);
}

/* -- events ------------------------------------------------------------------------------------ */

/* Returns NULL if the table is full. */
static struct sizing_key *
key_add(struct sizing *z, const struct sizing_feed_event *e)
{
    for (unsigned i = 0; i < SIZE_REPORT_SIZES; i++) {
        order_duel_new_key(&z->duel[i], mini_cache_weight(&z->world, e->bytes));
    }
    for (unsigned tries = 0; tries < REUSE_TRIES; tries++) {
        struct sizing_key *k = sizing_keys_next(z->world.keys);
        bool is_used = false;

        for (unsigned i = SIZING_KEYS_CACHES; !is_used && i-- > 0;) {
            is_used = mini_cache_has(z->cache[i], k);
        }
        if (!is_used) {
            sizing_keys_assign(z->world.keys, k, e->hash, e->bytes);
            return k;
        }
    }
    z->is_crowded = true;
    return NULL;
}

/* Takes from the real item what an event lacks. Returns false if a flush has removed the item. */
static bool
key_look(struct store_ctx *c, struct sizing_key *k)
{
    struct bucket *b = hashtable_lock(&c->store->table, k->hash);
    const struct item *it = store_find_hash(c->store, b, k->hash);
    bool is_flushed = it != NULL && store_liveness(c->store, c->sec, it) == STORE_FLUSHED;

    if (it != NULL && !meta_is_deletion(item_meta(it))) {
        k->expires = item_ext(it, item_meta(it)).expires;
    }
    bucket_unlock(b);
    return !is_flushed;
}

static struct refills *
refills_of(struct sizing *z, const struct sizing_key *k)
{
    unsigned size = 25 - (unsigned)__builtin_clz(k->bytes | 64);

    return &z->refills[size < REFILL_SIZES ? size : REFILL_SIZES - 1];
}

static uint32_t
ttl_of(const struct sizing_key *k, uint32_t second)
{
    return k->expires == 0 ? 0 : k->expires > second ? k->expires - second : 1;
}

static void
on_write(struct store_ctx *c, struct sizing *z, struct sizing_key *k,
         const struct sizing_feed_event *e)
{
    if (!key_look(c, k)) {
        return;
    }
    z->own_writes++;
    refills_of(z, k)->writes += k->missed != 0;
    for (unsigned i = 0; k->bytes != e->bytes && i < SIZING_KEYS_CACHES; i++) {
        mini_cache_resize(z->cache[i], k, e->bytes);
    }
    k->bytes = e->bytes;
    k->ttl = ttl_of(k, e->second);
    for (unsigned i = 0; i < SIZING_KEYS_CACHES; i++) {
        if (!(k->missed >> i & 1)) {
            mini_cache_write(z->cache[i], k, k->expires);
        }
    }
    k->missed = 0;
}

/* Counts a client's read. hits and doubts have a bit for each cache. */
static void
read_count(struct sizing *z, const struct sizing_key *k, bool is_real_hit, unsigned hits,
           unsigned doubts)
{
    double weight = mini_cache_weight(&z->world, k->bytes);

    sizing_estimate_read(&z->estimate, weight, is_real_hit, hits, doubts);
    for (unsigned i = 0; i < SIZE_REPORT_SIZES; i++) {
        order_duel_read(&z->duel[i], weight, hits >> (SIZING_KEYS_BY_WORTH + i) & 1,
                        hits >> (SIZING_KEYS_BY_AGE + i) & 1);
    }
}

/* Returns a bit for each cache that has the key. */
static unsigned
caches_read(struct sizing *z, struct sizing_key *k, bool is_fetch)
{
    unsigned hits = 0;

    for (unsigned i = 0; i < SIZING_KEYS_CACHES; i++) {
        hits |= (unsigned)mini_cache_read(z->cache[i], k, is_fetch) << i;
    }
    return hits;
}

static void
on_miss(struct sizing *z, struct sizing_key *k)
{
    struct refills *r = refills_of(z, k);
    unsigned hits = caches_read(z, k, true);

    read_count(z, k, false, hits, 0);
    k->missed = (uint16_t)(MISSED | hits);
    r->misses = r->misses * (1 - 1 / REFILLS_MEMORY) + 1;
    r->writes *= 1 - 1 / REFILLS_MEMORY;
}

/*
 * The store has a key that the simulation has not seen written: it came from the disk or another
 * node, or before a restart of the simulation. The larger caches get it now. A smaller one that
 * evicts would have lost it. Returns a bit for each cache that cannot know.
 */
static unsigned
key_adopt(struct sizing *z, struct sizing_key *k, uint32_t second)
{
    unsigned doubts = 0;

    k->ttl = ttl_of(k, second);
    for (unsigned i = 0; i < SIZING_KEYS_CACHES; i++) {
        bool is_smaller = i % SIZE_REPORT_SIZES < SIZE_REPORT_OWN;

        if (!is_smaller || !mini_cache_has_evicted(z->cache[i])) {
            doubts |= (unsigned)is_smaller << i;
            mini_cache_write(z->cache[i], k, k->expires);
        }
    }
    return doubts;
}

static void
on_read(struct store_ctx *c, struct sizing *z, struct sizing_key *k, bool is_new,
        const struct sizing_feed_event *e)
{
    const struct refills *r = refills_of(z, k);
    bool refills = 2 * r->writes + REFILLS_MEMORY / 8 >= r->misses;
    uint32_t expires = k->expires;

    if ((is_new || k->expires != 0) && !key_look(c, k)) {
        return;
    }
    for (unsigned i = 0; k->expires != expires && i < SIZING_KEYS_CACHES; i++) { /* a touch */
        k->in[i].expires = k->expires;
    }
    unsigned doubts = is_new ? key_adopt(z, k, e->second) : 0;
    unsigned hits = caches_read(z, k, e->kind == SIZING_FEED_HIT);

    if (e->kind == SIZING_FEED_HIT) {
        read_count(z, k, true, hits, z->estimate.weight > 0 ? doubts : 0);
    }
    for (unsigned i = 0; refills && hits != ALL_CACHES && i < SIZING_KEYS_CACHES; i++) {
        if (!(hits >> i & 1)) {
            mini_cache_write(z->cache[i], k, k->ttl != 0 ? e->second + k->ttl : 0);
        }
    }
}

static void
event_apply(struct store_ctx *c, struct sizing *z, const struct sizing_feed_event *e)
{
    struct sizing_key *k = sizing_keys_find(z->world.keys, e->hash);
    bool is_new = k == NULL;

    z->world.second = e->second;
    if (e->kind == SIZING_FEED_COPY) {
        z->copy_writes++;
        return;
    }
    /* The use of an unknown key is a primary's hint for a copy. A kept copy has its room already.
     */
    bool is_kept = e->kind == SIZING_FEED_USE && z->copy_writes > z->own_writes / 4;

    if (is_new && !is_kept && e->kind < SIZING_FEED_MISS &&
        sizing_feed_samples(z->world.rate, e->hash, e->bytes)) {
        k = key_add(z, e);
    }
    if (k == NULL) {
        sizing_keys_refilter(z->world.keys, e->hash);
    } else if (e->kind == SIZING_FEED_WRITE) {
        on_write(c, z, k, e);
    } else if (e->kind == SIZING_FEED_MISS) {
        on_miss(z, k);
    } else if (e->kind != SIZING_FEED_REMOVAL) {
        on_read(c, z, k, is_new, e);
    } else if (k->expires == 0 || k->expires > e->second) { /* each size has its own expiry */
        key_delete(z, k);
        k->missed &= MISSED;
    }
}

/* -- steps ------------------------------------------------------------------------------------- */

static struct counts
counts_of(struct store *s)
{
    struct counts n = { 0 };

    spin_lock(&s->ctx_lock);
    for (unsigned i = 0; i < STORE_CTX_MAX; i++) {
        const struct metrics *m = s->ctxs[i] != NULL ? s->ctxs[i]->metrics : NULL;

        if (m != NULL) {
            n.hits += metric_get(m, M_GET_HITS) + metric_get(m, M_TOUCH_HITS);
            n.misses += metric_get(m, M_GET_MISSES) + metric_get(m, M_TOUCH_MISSES);
        }
    }
    spin_unlock(&s->ctx_lock);
    return n;
}

/* A count falls when a thread ends. */
static double
growth(int64_t now, int64_t before)
{
    return now > before ? (double)(now - before) : 0;
}

static double
compression_ratio(struct store *s)
{
    double bytes = 0, saved = 0;

    for (unsigned id = 1; id <= s->slab.table.count; id++) {
        struct store_class_stats k;

        store_get_class_counts(s, (uint8_t)id, &k);
        bytes += (double)k.bytes;
        saved += (double)k.bytes_saved;
    }
    /* The sums are no snapshot, and may even be negative for a moment. */
    return bytes > 0 ? fmin(1 + saved / bytes, ROOM_MAX) : 1;
}

/* Sets what depends on the store's content. Returns the weight for sizing_estimate.h. */
static double
world_update(struct sizing *z, struct store *s)
{
    double writes = z->own_writes + z->copy_writes;
    double used = (double)z->limit - (double)slab_free_bytes(&s->slab);

    if (z->events > 0) {
        z->world.own = z->own_writes > 0 ? z->own_writes / writes : 1;
        z->world.room = (store_has_compressed(s) ? compression_ratio(s) : 1) * z->world.own;
    }
    if (writes > z->resident) {
        z->own_writes *= z->resident / writes;
        z->copy_writes *= z->resident / writes;
    }
    double mean = used / (double)(store_key_count(s) + 1);

    return 4 * used < (double)z->limit && !store_has_been_full(s)
               ? 0
               : mini_cache_weight(&z->world, (uint32_t)fmin(fmax(mean, 1), UINT32_MAX));
}

/* Keeps the CPU time and the number of keys within their bounds. */
static void
sample_adapt(struct sizing *z, const struct sizing_estimate_step *step, usec_t now)
{
    double seconds = (double)step->time / USEC_PER_SEC;
    bool is_reduced = z->resident < resident_for(z->limit);

    /* Compression multiplies the sampled keys in a full memory, and so their cost. */
    z->is_crowded |= z->resident * z->world.room > resident_for(z->limit) * ROOM_CALM;
    z->event_rate += (step->events + step->dropped - z->event_rate * seconds) / (1 + seconds);
    if ((z->is_crowded || z->event_rate > EVENTS_MAX) && z->world.keys != NULL &&
        z->resident >= 2 * RESIDENT_MIN) {
        sample_halve(z);
        z->event_rate /= 2;
        z->busy = now;
    } else if (z->event_rate * resident_for(z->limit) > EVENTS_MAX / 2.0 * z->resident ||
               z->world.room > ROOM_CALM) {
        z->busy = now;
    } else if (is_reduced && now - z->busy > CALM_TIME) {
        simulation_restart(z, z->limit);
    }
    z->is_crowded = false;
}

static void
step_take(struct store_ctx *c, struct sizing *z)
{
    struct counts n = counts_of(c->store);
    struct sizing_estimate_step step = {
        .time = c->now > z->stepped ? c->now - z->stepped : 0,
        .hits = growth(n.hits, z->counts.hits),
        .reads = growth(n.hits, z->counts.hits) + growth(n.misses, z->counts.misses),
        .events = z->events,
        .dropped = atomic_exchange_explicit(&z->feed.dropped, 0, memory_order_relaxed),
        .weight = z->limit != 0 ? world_update(z, c->store) : INFINITY,
    };

    sizing_estimate_advance(&z->estimate, &step);
    sample_adapt(z, &step, c->now);
    z->counts = n;
    z->stepped = c->now;
    z->events = 0;

    struct size_report report = sizing_estimate_report(&z->estimate);

    spin_lock(&z->lock);
    z->report = report;
    spin_unlock(&z->lock);
}

static void
flush_follow(struct sizing *z, uint64_t floor)
{
    struct sizing_keys *t = z->world.keys;

    for (uint32_t i = 0; floor != z->floor && t != NULL && i < t->used; i++) {
        key_delete(z, &t->key[i]);
    }
    z->floor = floor;
}

void
sizing_reset(struct store *s)
{
    atomic_store_explicit(&s->sizing->is_reset, true, memory_order_relaxed);
    atomic_store_explicit(&s->asked, true, memory_order_release);
}

bool
sizing_tick(struct store_ctx *c, unsigned budget)
{
    struct sizing *z = c->store->sizing;
    struct sizing_feed_event e;
    unsigned done = 0;

    if (z->limit != limit_of(c->store)) {
        simulation_restart(z, limit_of(c->store));
    }
    flush_follow(z, atomic_load_explicit(&c->store->floor, memory_order_relaxed));
    for (; done < budget && sizing_feed_take(&z->feed, &e); done++) {
        if (z->limit != 0 && (z->world.keys != NULL || simulation_allocate(z))) {
            event_apply(c, z, &e);
        } else {
            atomic_fetch_add_explicit(&z->feed.dropped, 1, memory_order_relaxed);
        }
    }
    z->events += done;
    for (unsigned i = 0; z->world.keys != NULL && i < SIZE_REPORT_SIZES; i++) {
        order_duel_judge(&z->duel[i], mini_cache_epoch(z->cache[i]));
        mini_cache_set_order(z->cache[SIZING_KEYS_FOLLOWER + i], z->duel[i].age_leads);
    }
    evict_rank_set_order(c->store, z->duel[SIZE_REPORT_OWN].age_leads);
    if (atomic_exchange_explicit(&z->is_reset, false, memory_order_relaxed)) {
        z->estimate = (struct sizing_estimate){ .reads = 0 };
        z->counts = counts_of(c->store);
        z->stepped = c->now;
        step_take(c, z);
    } else if (c->now - z->stepped >= STEP || c->now < z->stepped) {
        step_take(c, z);
    }
    return done == budget;
}

/* -- for the node ------------------------------------------------------------------------------ */

bool
store_size_report(struct store *s, struct size_report *ret)
{
    spin_lock(&s->sizing->lock);
    *ret = s->sizing->report;
    spin_unlock(&s->sizing->lock);
    return limit_of(s) != 0;
}
