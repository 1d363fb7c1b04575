#include "store/memfile/restart.h"

#include "store/evict/evict_rank.h"
#include "store/evict/pool_limits.h"
#include "types/limits.h"

#include <assert.h>
#include <stdlib.h>

#define WINDOW_PERCENT 42u /* memcached gives about 40; the rest is for headers and uneven nodes */
#define DEFAULT_PAGE     (64u << 10)
#define IS_64_BIT        (SIZE_MAX > UINT32_MAX)
#define RESERVE_MIN      ((size_t)1 << (IS_64_BIT ? 34 : 29)) /* room for cache_memlimit to grow */
#define BYTES_PER_KEY    UINT64_C(10)         /* of a table as full as it gets before it grows */
#define BYTES_PER_BUCKET 128 /* of arena, at the least: 32-byte chunks, five or six to a bucket */
#define BYTES_PER_ITEM   96  /* ... usually, with its key and value */
#define SHRINK_WAIT_MAX  60u /* seconds that scans can keep the table from shrinking */

static size_t
reserve_for(const struct store_config *config)
{
    if (config->memory_max != 0) {
        return config->memory_max > config->memory_limit ? config->memory_max
                                                         : config->memory_limit;
    }
    /* The table reserves as much again, and threads need address space too. */
    size_t wanted = config->memory_limit * (IS_64_BIT ? 2 : 1);
    return wanted > RESERVE_MIN ? wanted : RESERVE_MIN;
}

/* Returns hash_power, capped so that the table takes at most an eighth of the memory. */
static unsigned
hash_power_of(const struct store_config *config, size_t limit)
{
    unsigned power = config->hash_power < 40 ? config->hash_power : 40;

    while (power > 0 && (BYTES_PER_KEY << power) > limit / 8) {
        power--;
    }
    return power;
}

/* Reserves address space; retries with less if the system refuses. */
static err_t
store_reserve(struct store *s, const struct slab_class_table *table, struct err_detail *d)
{
    size_t most = s->config.reserve_max != 0 ? s->config.reserve_max : SIZE_MAX;
    size_t reserve = reserve_for(&s->config);
    err_t e = ERR_OK;

    for (;; reserve = reserve / 2 > s->config.memory_limit ? reserve / 2 : s->config.memory_limit) {
        if (reserve > most && reserve > s->config.memory_limit) {
            continue;
        }
        /* One unused page in front, and slack for the pages that classes keep open. */
        size_t bytes = reserve + 64 * (size_t)table->page_size, least = reserve + 64 * DEFAULT_PAGE;

        bytes = bytes <= most ? bytes : most > least ? most : least;
        const struct slab_room room = { .reserve = bytes,
                                        .limit = s->config.memory_limit,
                                        .file = s->config.in_file ? s->config.file : -1,
                                        .head = restart_bytes(bytes / table->page_size + 64) };
        e = slab_init(&s->slab, table, &room, &s->table.bytes, d);
        if (!e) {
            e = hashtable_init(&s->table, bytes / BYTES_PER_BUCKET,
                               hash_power_of(&s->config, room.limit), d);
        }
        if (!e || reserve == s->config.memory_limit) {
            return e;
        }
        slab_fini(&s->slab);
        hashtable_fini(&s->table);
    }
}

void
store_tune(struct store *s, const struct store_tuning *t)
{
#define TUNE(field, value) atomic_store_explicit(&s->tuning.field, (value), memory_order_relaxed)
    TUNE(moves, t->moves);
    TUNE(moves_eager, t->moves_eager);
    TUNE(move_ratio, t->move_ratio);
    TUNE(move_window, t->move_window);
    TUNE(crawler, t->crawler);
    TUNE(crawler_sleep, t->crawler_sleep);
    TUNE(crawler_max, t->crawler_max);
    TUNE(flat, t->flat);
    TUNE(window_percent, t->window_percent != 0 ? t->window_percent : WINDOW_PERCENT);
    TUNE(temporary_ttl, t->temporary_ttl);
    TUNE(compress, t->compress);
    TUNE(items_max, t->items_max);
    TUNE(tombstone_life, t->tombstone_life != 0 && s->config.tombstone_life != 0
                             ? t->tombstone_life
                             : s->config.tombstone_life);
#undef TUNE
    evict_rank_set_limit(s, atomic_load_explicit(&s->slab.limit, memory_order_relaxed));
}

struct store *
store_new(const struct store_config *config, struct err_detail *d)
{
    assert(config->memory_limit > 0);
    struct slab_class_table table;
    struct store *s = aligned_alloc(64, (sizeof *s + 63) / 64 * 64);
    struct prefix_shard *shards = calloc(PREFIX_SHARDS, sizeof *shards); /* mostly untouched */

    if (s == NULL || shards == NULL) {
        free(s);
        free(shards);
        (void)err_set(d, ERR_NOMEM, "no memory for the store");
        return NULL;
    }
    memset(s, 0, sizeof *s);
    s->config = *config;
    s->classic_overhead = 48 + (config->no_cas ? 0u : 8u) + 1 + 2;
    s->prefixes.shard = shards;
    uint32_t page = config->page_size != 0 ? (uint32_t)config->page_size : DEFAULT_PAGE;
    const struct slab_class_shape shape = { .page_size = page,
                                            .factor = config->factor,
                                            .chunk_min = config->chunk_min,
                                            .chunk_max = config->chunk_max,
                                            .sizes = config->chunk_sizes,
                                            .size_count = config->chunk_size_count };
    slab_class_table_init(&table, &shape);
    s->config.chunk_sizes = NULL; /* owned by the caller */
    s->epoch = config->start / USEC_PER_SEC - STORE_CLOCK_START;
    item_age_start(&s->age, config->start);
    s->move.page = SLAB_NO_PAGE;
    s->tick_crawler = config->tuning.crawler;
    s->reset_base = calloc(STORE_CLASSES_MAX, sizeof *s->reset_base);
    s->gone = calloc(STORE_CLASSES_MAX, sizeof *s->gone);
    s->sizes = config->track_sizes ? calloc(STORE_SIZES, sizeof *s->sizes) : NULL;
    if (s->reset_base == NULL || s->gone == NULL || !pool_count_init(s) ||
        !removal_causes_init(&s->causes, config->memory_limit) ||
        /* A cluster node recalls reads from its sketch; both together count them twice. */
        (!config->saves_removals && !evict_ghosts_init(&s->ghosts, config->memory_limit)) ||
        (config->tombstone_life != 0 && !removals_init(&s->removals, config->memory_limit)) ||
        (config->track_sizes && s->sizes == NULL) || store_reserve(s, &table, d) ||
        (config->preallocate && !config->in_file &&
         slab_preallocate(&s->slab, config->is_stopping, d))) {
        store_free(s);
        return NULL;
    }
    store_tune(s, &config->tuning);
    if (!sizing_init(s)) {
        (void)err_set(d, ERR_NOMEM, "no memory for the store");
        store_free(s);
        return NULL;
    }
    return s;
}

void
store_free(struct store *s)
{
    if (s == NULL) {
        return;
    }
    for (unsigned i = 0; i < STORE_CTX_MAX; i++) {
        assert(s->ctxs[i] == NULL);
    }
    slab_fini(&s->slab);
    hashtable_fini(&s->table);
    dictionary_free_all(s);
    removals_fini(&s->removals);
    region_notes_fini(&s->regions);
    unfolding_free_all(&s->unfoldings);
    kept_values_fini(&s->kept);
    stub_free_flash(s->flash);
    pool_count_fini(s);
    free(s->prefixes.shard);
    prefix_scopes_fini(&s->prefixes.scopes);
    free(s->reset_base);
    free(s->gone);
    sizing_fini(s);
    evict_ghosts_fini(&s->ghosts);
    removal_causes_fini(&s->causes);
    free(s->sizes);
    free(s);
}

static void
ctx_release(struct store_ctx *c)
{
    event_fini(c);
    evicted_log_fini(c);
    zstd_block_state_fini(&c->zstd);
    free(c->stocks);
    free(c->counts);
    free(c->tallies);
    free(c->sweeps);
    free(c);
}

struct store_ctx *
store_ctx_new(struct store *s, struct metrics *metrics)
{
    size_t classes = s->slab.table.count + 1;
    struct store_ctx *c = aligned_alloc(64, (sizeof *c + 63) / 64 * 64);

    if (c == NULL) {
        return NULL;
    }
    memset(c, 0, sizeof *c);
    c->store = s;
    c->metrics = metrics;
    c->stocks = calloc(classes, sizeof *c->stocks);
    c->counts = calloc(classes, sizeof *c->counts);
    c->tallies = calloc(classes, sizeof *c->tallies);
    c->sweeps = calloc(classes, sizeof *c->sweeps);
    bool whole = c->stocks != NULL && c->counts != NULL && c->tallies != NULL && c->sweeps != NULL;
    bool placed = false;
    spin_lock(&s->ctx_lock);
    for (unsigned i = 0; i < STORE_CTX_MAX && !placed && whole; i++) {
        if (s->ctxs[i] == NULL) {
            c->index = i;
            rng_init(&c->rng, i);
            s->ctxs[i] = c;
            placed = true;
        }
    }
    spin_unlock(&s->ctx_lock);
    store_turn(c, s->config.start);
    if (!placed) {
        ctx_release(c);
        return NULL;
    }
    if (!pool_count_attach_ctx(c)) {
        store_ctx_free(c);
        return NULL;
    }
    return c;
}

void
store_add_tally(struct store_class_stats *to, const struct store_ctx *c, unsigned id)
{
    const struct class_tally *t = &c->tallies[id];

#define TALLY(field) atomic_load_explicit(&t->field, memory_order_relaxed)
    to->hits_unread += TALLY(hits[0]);
    to->hits_once += TALLY(hits[1]);
    to->hits_often += TALLY(hits[2]) + TALLY(hits[3]);
    to->hits_temp += TALLY(hits[HITS_TEMP]);
    to->items += (uint64_t)TALLY(items);
    to->items_temp += (uint64_t)TALLY(items_temp);
    to->bytes += (uint64_t)TALLY(bytes);
    to->items_compressed += (uint64_t)TALLY(items_compressed);
    to->bytes_saved += (uint64_t)TALLY(bytes_saved);
#undef TALLY
#define X(name) to->name += atomic_load_explicit(&c->sweeps[id].name, memory_order_relaxed);
    CLASS_EVENTS(X)
#undef X
}

void
store_ctx_free(struct store_ctx *c)
{
    if (c == NULL) {
        return;
    }
    struct store *s = c->store;
    for (unsigned id = 1; id <= s->slab.table.count; id++) {
        for (struct item *chunk; (chunk = stock_pop(&c->stocks[id])) != NULL;) {
            slab_give(&s->slab, chunk);
        }
    }
    atomic_fetch_add_explicit(&s->table.keys, c->keys_delta, memory_order_relaxed);
    store_raise(&s->removed, atomic_load_explicit(&c->clock, memory_order_relaxed));
    spin_lock(&s->ctx_lock);
    s->ctxs[c->index] = NULL;
    for (unsigned id = 1; id <= s->slab.table.count; id++) { /* keep its counts */
        for (int i = 0; i < STORE_COUNTS; i++) {
            s->gone[id].counts[i] += atomic_load_explicit(&c->counts[id][i], memory_order_relaxed);
        }
        store_add_tally(&s->gone[id], c, id);
    }
    spin_unlock(&s->ctx_lock);
    ctx_release(c);
}

void
store_set_helpers(struct store_ctx *c, struct store_helpers helpers)
{
    assert(helpers.count <= STORE_HELPERS_MAX);
    c->helpers = helpers;
}

bool
store_has_helpers(const struct store_ctx *c)
{
    return c->helpers.count > 0;
}

void
store_run_job(struct store_ctx *c, unsigned threads, store_job_fn *job, void *arg)
{
    const struct store_helpers *h = &c->helpers;

    if (h->count == 0) {
        job(c, arg);
    } else {
        h->run(h->self, threads < h->count ? threads : h->count, job, arg, c->now);
    }
}

struct store *
store_of(struct store_ctx *c)
{
    return c->store;
}

/* -- lookups ----------------------------------------------------------------------------------- */

uint64_t
store_hash(struct slice key)
{
    return hash_bytes(key.ptr, key.len);
}

uint64_t
store_hash_key_of(const struct item *it, uint32_t meta)
{
    uint64_t room[34];
    uint32_t n = meta_key_len(meta);

    return hash_bytes(item_get_bytes(it, meta_key_at(meta), n, room), n);
}

uint64_t
store_hash_item(const struct item *it)
{
    return store_hash_key_of(it, item_meta(it));
}

uint64_t
store_hash_of_handle(const void *store, uint64_t handle)
{
    const struct store *s = store;

    return store_hash_item(slab_item(&s->slab, handle));
}

__attribute__((cold, noinline)) bool
store_is_flushed(const struct store *s, struct slice key, uint64_t version)
{
    return version <= atomic_load_explicit(&s->floor, memory_order_relaxed) ||
           prefix_rules_kill_stored(&s->prefixes, key, version);
}

/* Without the bucket lock, the chunk may be in reuse. Only a linked item surely has a key. */
static __attribute__((cold, noinline)) enum store_found
liveness_by_key(const struct store *s, uint32_t sec, const struct item *it, uint32_t meta)
{
    bool has_key = meta_kind(meta) == ITEM_LINKED && meta_value_at(meta) <= slab_room(&s->slab, it);
    uint32_t len = has_key ? meta_key_len(meta) : 0;
    uint64_t room[34];
    const char *key = len > 0 ? item_get_bytes(it, meta_key_at(meta), len, room) : "";

    return store_is_flushed(s, slice_of(key, len), item_load_version(it))
               ? STORE_FLUSHED
               : item_judge_unflushed(s, sec, item_ext(it, meta).expires, meta);
}

enum store_found
store_liveness(const struct store *s, uint32_t sec, const struct item *it)
{
    uint32_t meta = item_meta(it);

    return item_may_be_flushed(s, item_load_version(it))
               ? liveness_by_key(s, sec, it, meta)
               : item_judge_unflushed(s, sec, item_ext(it, meta).expires, meta);
}

bool
item_is_dead(const struct store_ctx *c, const struct item *it)
{
    enum store_found f = store_liveness(c->store, c->sec, it);

    return f == STORE_EXPIRED || f == STORE_FLUSHED;
}

void
store_count_key(struct store_ctx *c, int delta)
{
    struct hashtable *t = &c->store->table;
    int step = TUNED(c->store, items_max) != 0 ? 1 : KEYS_STEP;

    c->keys_delta += delta;
    if (c->keys_delta >= step || c->keys_delta <= -step) {
        atomic_fetch_add_explicit(&t->keys, c->keys_delta, memory_order_relaxed);
        c->keys_delta = 0;
    }
}

void
store_count(struct store_ctx *c, uint8_t class_id, enum store_count what)
{
    assert(class_id <= c->store->slab.table.count && what < STORE_COUNTS);
    _Atomic int64_t *n = &c->counts[class_id][what];

    atomic_store_explicit(n, atomic_load_explicit(n, memory_order_relaxed) + 1,
                          memory_order_relaxed);
}

bool
store_is_asked(const struct store *s)
{
    return atomic_load_explicit(&s->asked, memory_order_relaxed);
}

size_t
store_limit(const struct store *s)
{
    return atomic_load_explicit(&s->slab.limit, memory_order_relaxed);
}

size_t
store_limit_max(const struct store *s)
{
    return s->slab.arena.reserved - 64 * (size_t)s->slab.table.page_size;
}

bool
store_set_limit(struct store *s, size_t bytes)
{
    if (s->config.preallocate || bytes > store_limit_max(s)) {
        return false;
    }
    slab_set_limit(&s->slab, bytes);
    evict_rank_set_limit(s, bytes);
    pool_limits_renew(s);
    return true;
}

void
store_expect(struct store_ctx *c, uint64_t records)
{
    struct hashtable *t = &c->store->table;
    size_t limit = atomic_load_explicit(&c->store->slab.limit, memory_order_relaxed);

    records = records < limit / BYTES_PER_ITEM ? records : limit / BYTES_PER_ITEM;
    while (hashtable_is_small(t, records) && hashtable_split(t, store_hash_of_handle, c->store)) {
    }
}

/* Shrinks a sparse table that takes memory from items.  Returns true if there is more to do. */
static bool
shrink_tick(struct store_ctx *c, unsigned budget)
{
    struct store *s = c->store;
    struct hashtable *t = &s->table;
    size_t limit = atomic_load_explicit(&s->slab.limit, memory_order_relaxed);
    size_t bytes = atomic_load_explicit(&t->bytes, memory_order_relaxed);
    uint64_t target = hashtable_shrink_target(t, UINT64_C(1) << hash_power_of(&s->config, limit));
    size_t needed = (size_t)(target * HASHTABLE_LOAD * BYTES_PER_KEY);
    bool wanted = target != 0 && bytes > limit / TABLE_SHARE && bytes > needed;

    /* No item is evicted for memory that the table is about to give back. */
    atomic_store_explicit(&s->slab.table_excess, wanted ? bytes - needed : 0, memory_order_relaxed);
    if (s->tick_shrink != c->sec) {
        bool later = atomic_exchange(&t->scanned, false) || slab_is_over(&s->slab);

        s->tick_shrink = c->sec;
        s->shrink_waits = wanted ? s->shrink_waits + 1 : 0;
        if (wanted && (!later || s->shrink_waits > SHRINK_WAIT_MAX)) {
            hashtable_shrink_begin(t, target);
            s->shrink_waits = 0;
        }
    }
    return hashtable_shrink(t, budget);
}

usec_t
store_tick(struct store_ctx *c, unsigned budget)
{
    struct hashtable *t = &c->store->table;

    if (store_is_asked(c->store)) { /* before the requests are looked at */
        atomic_exchange_explicit(&c->store->asked, false, memory_order_acquire);
    }
    store_due_flush(c);
    store_calm_clock(c);
    metric_add(c->metrics, M_JUGGLES, 1);
    for (unsigned i = 0; i < budget / 8 + 1 && hashtable_wants_growth(t); i++) {
        if (!hashtable_split(t, store_hash_of_handle, c->store)) {
            break;
        }
    }
    standing_tick(c->store);
    kept_values_tick(c);
    pool_limits_tick(c);
    bool counts = pool_count_step(c->store, budget / 4 + 1);
    bool shrinks = shrink_tick(c, budget), evicts = evict_count_tick(c, budget);
    bool reviews = item_age_review(&c->store->age, &c->store->slab, budget);
    bool simulates = sizing_tick(c, budget);
    usec_t walk = expire_tick(c, budget), move = slab_automove_tick(c, budget);
    store_review_sampler(c);
    usec_t sweep = prefix_sweep_tick(c, budget);
    usec_t grow = prefault_step(&c->store->prefault, &c->store->slab, t, c->now);
    walk = sweep < walk ? sweep : walk;
    move = grow < move ? grow : move;
    return counts || shrinks || evicts || reviews || simulates ? 0 : walk < move ? walk : move;
}
