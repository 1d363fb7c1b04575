/*
 * census.c - implements store_census.h.
 *
 * A class is divided into strata of equal length, and one random chunk of each is read.  The rounds
 * interleave the classes, so that the caller meets all frequent keys early.
 */
#include "store/compress/compressed_item.h"
#include "store/item_lock.h"
#include "store/store_census.h"

#define ROUNDS       16u
#define STEP_CHUNKS  128u
#define BY_COUNT     32768.0 /* samples; a twentieth of the items is then known to 2.4 % */
#define BY_BYTES     16384.0
#define OF_EACH      64.0       /* samples of any class */
#define LIVE_AT_MOST (1.0 / 64) /* assumed of a class that seems empty; bounds the chunks read */
#define KEY_WORDS    34

static_assert(STORE_CENSUS_CLASSES == STORE_CLASSES_MAX, "a census has room for each class");

/* Returns the linked item that a chunk belongs to, or NULL. */
static const struct item *
chunk_item(const struct slab *s, const struct item *chunk)
{
    enum item_kind kind = item_kind(chunk);

    if (kind == ITEM_PIECE) {
        return item_lock_owner(s, chunk);
    }
    return kind == ITEM_LINKED ? chunk : NULL;
}

static void
sample_measure(const struct slab *s, const struct item *it, uint32_t meta, uint32_t piece,
               struct store_sample *ret)
{
    uint32_t stored = item_size(it, meta);

    ret->value_len = item_plain_size(s, it, meta);
    if (ret->is_piece) {
        ret->memory_bytes = piece;
        ret->plain_bytes = stored > 0 ? (uint32_t)((uint64_t)piece * ret->value_len / stored) : 0;
        return;
    }
    ret->memory_bytes = item_chunk_bytes(it, meta);
    ret->plain_bytes = meta_key_len(meta) + (item_first_piece(it, meta) != 0 ? 0 : ret->value_len);
    ret->flash_bytes = item_is_stub(s, it, meta) ? ret->value_len : 0;
}

/* Describes a chunk that may be in reuse.  Returns false unless it belongs to a live item, which
 * has not changed meanwhile. */
static bool
sample_read(const struct store_ctx *c, const struct item *chunk, uint64_t room[KEY_WORDS],
            struct store_sample *ret)
{
    const struct slab *s = &c->store->slab;
    const struct item *it = chunk_item(s, chunk);
    uint32_t meta = it ? item_meta(it) : 0;

    if (meta_kind(meta) != ITEM_LINKED || meta_value_at(meta) > slab_room(s, it)) {
        return false;
    }
    uint64_t version = item_load_version(it);
    uint32_t expires = item_ext(it, meta).expires;
    uint32_t len = meta_key_len(meta);

    if (item_judge(c->store, c->sec, version, expires, meta) != STORE_HIT || len > KEY_MAX) {
        return false;
    }
    atomic_thread_fence(memory_order_acquire);
    *ret = (struct store_sample){
        .key = slice_of(item_get_bytes(it, meta_key_at(meta), len, room), len),
        .is_piece = it != chunk,
        .has_ttl = expires != 0,
    };
    sample_measure(s, it, meta, piece_bytes(chunk), ret);
    atomic_thread_fence(memory_order_acquire);
    return item_meta(it) == meta && item_load_version(it) == version;
}

static uint64_t
census_below(struct store_census *census, uint64_t limit)
{
    census->random = census->random * UINT64_C(6364136223846793005) + 1;
    return (census->random >> 24) % limit;
}

/* Estimates the live chunks of a class.  Returns false if it has no chunks. */
static bool
census_pilot(const struct store_ctx *c, struct store_census *census, struct slab_class *k)
{
    const struct item *chunk[STEP_CHUNKS];
    unsigned live = 0;

    spin_lock(&k->lock);
    uint64_t chunks = slab_chunks_locked(k);
    for (unsigned i = 0; i < STEP_CHUNKS && chunks > 0; i++) {
        uint64_t index = (i * chunks + census_below(census, chunks)) / STEP_CHUNKS;

        chunk[i] = slab_chunk_locked(&c->store->slab, k, index);
        __builtin_prefetch(chunk[i]);
    }
    spin_unlock(&k->lock);
    for (unsigned i = 0; i < STEP_CHUNKS && chunks > 0; i++) {
        uint64_t room[KEY_WORDS];
        struct store_sample sample;

        live += sample_read(c, chunk[i], room, &sample);
    }
    double share = (double)live / STEP_CHUNKS;
    census->live[k->id] = (double)chunks * (share > LIVE_AT_MOST ? share : LIVE_AT_MOST);
    return chunks > 0;
}

static double
least(double a, double b)
{
    return a < b ? a : b;
}

static void
census_plan(const struct slab *s, struct store_census *census)
{
    double count = 0;
    double bytes = 0;

    for (unsigned id = 1; id <= s->table.count; id++) {
        count += census->live[id];
        bytes += census->live[id] * s->classes[id].chunk;
    }
    for (unsigned id = 1; id <= s->table.count; id++) {
        double stride = least(least(count / BY_COUNT, bytes / BY_BYTES / s->classes[id].chunk),
                              census->live[id] / OF_EACH);

        census->stride[id] = stride > 1 ? (uint64_t)(stride + 0.5) : 1;
    }
}

/* Picks the next chunks of the class in this round.  Returns how many; fewer than STEP_CHUNKS at
 * its end. */
static unsigned
census_pick(const struct slab *s, struct store_census *census, struct slab_class *k,
            const struct item *ret[STEP_CHUNKS])
{
    uint64_t stride = census->stride[k->id];
    unsigned count = 0;

    spin_lock(&k->lock);
    for (; count < STEP_CHUNKS; count++) {
        uint64_t stratum = census->visited++ * ROUNDS + census->round - 1;
        uint64_t index = stratum * stride + census_below(census, stride);

        if (index >= slab_chunks_locked(k)) {
            break;
        }
        ret[count] = slab_chunk_locked(s, k, index);
        __builtin_prefetch(ret[count]);
        __builtin_prefetch((const char *)ret[count] + 64);
    }
    spin_unlock(&k->lock);
    return count;
}

/* Returns the number of chunks that it has read. */
static unsigned
census_visit(const struct store_ctx *c, struct store_census *census, struct slab_class *k,
             store_sample_fn *each, void *arg)
{
    const struct item *chunk[STEP_CHUNKS];
    unsigned count = census_pick(&c->store->slab, census, k, chunk);

    for (unsigned i = 0; i < count; i++) {
        uint64_t room[KEY_WORDS];
        struct store_sample sample;

        if (sample_read(c, chunk[i], room, &sample)) {
            sample.weight = (double)census->stride[k->id];
            each(arg, &sample);
        }
    }
    return count;
}

bool
store_census_step(struct store_ctx *c, struct store_census *census, store_sample_fn *each,
                  void *arg)
{
    struct slab *s = &c->store->slab;

    census->random += (uint64_t)c->now;
    for (unsigned read = 0; read < STEP_CHUNKS / 2 && census->round <= ROUNDS;) {
        struct slab_class *k = &s->classes[census->classes + 1];

        if (census->round == 0) {
            read += census_pilot(c, census, k) ? STEP_CHUNKS : 0;
        } else {
            unsigned count = census_visit(c, census, k, each, arg);

            if (count == STEP_CHUNKS) {
                return false;
            }
            read += count;
        }
        census->visited = 0;
        census->classes = (census->classes + 1) % s->table.count;
        if (census->classes == 0 && census->round++ == 0) {
            census_plan(s, census);
        }
    }
    return census->round > ROUNDS;
}

double
store_census_progress(const struct store_census *census)
{
    return census->round > 0 ? (double)(census->round - 1) / ROUNDS : 0;
}

bool
store_counts_flushed(struct store *s)
{
    struct reclaim *r = &s->reclaim;

    spin_lock(&r->lock);
    bool is_pending = atomic_load(&r->floor) != store_flush_mark(s) ||
                      (r->all_pages && !r->review && r->page < r->end);
    spin_unlock(&r->lock);
    return is_pending;
}

void
store_sample_evictions(struct store *s, store_eviction_fn *each, void *arg)
{
    s->on_eviction = each;
    s->on_eviction_arg = arg;
}

__attribute__((cold)) void
census_note_eviction(struct store_ctx *c, const struct item *it)
{
    uint32_t weight = sampler_take(&c->evictions, c->now);
    uint32_t meta = item_meta(it);
    uint32_t len = meta_key_len(meta);
    uint64_t room[KEY_WORDS];

    if (c->store->on_eviction) {
        c->store->on_eviction(c->store->on_eviction_arg,
                              slice_of(item_get_bytes(it, meta_key_at(meta), len, room), len),
                              weight, c->now);
    }
}

uint64_t
store_flush_mark(const struct store *s)
{
    return atomic_load_explicit(&s->floor, memory_order_relaxed);
}

void
store_review_sampler(struct store_ctx *c)
{
    sampler_review(&c->evictions, c->now);
}
