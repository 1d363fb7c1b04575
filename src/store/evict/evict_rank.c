#include "store/evict/evict_rank.h"
#include "store/compress/compressed_item.h"

#include <math.h>

/* Worth at age 0 of the groups in evict_rank.h.  Expected hits lie above WORTH_UNUSED. */
#define WORTH_SPARE     1e-20f
#define WORTH_UNUSED    1e-12f
#define WORTH_NEW       1e4f
#define WORTH_TEMPORARY 1e9f

#define NEW_PERCENT     6u /* of the memory is written before an unread item competes */
#define NEW_PERCENT_LOOP 1u /* in a loop, the newest items are needed last */
#define PROVEN_READS    2u
#define PROVEN_AGE      (0.5f * ITEM_AGE_TURNOVER)
#define PROVEN_SLOWDOWN 64.0f
#define STUB_RATIO_MAX  1024u
#define FLUSH_BYTES_MAX (256u << 10)
#define LEARN_PAUSE     (5 * USEC_PER_MSEC)

float
evict_rank_worth(uint64_t rank)
{
    uint32_t bits = (uint32_t)(rank >> 32);
    float worth;

    memcpy(&worth, &bits, sizeof worth);
    return rank == EVICT_RANK_NONE ? INFINITY : worth;
}

bool
evict_rank_is_estimate(float worth)
{
    return worth > WORTH_UNUSED;
}

/*
 * Worth without expected hits.  Items that were read repeatedly age slowly after PROVEN_AGE:
 * a bulk load gets that share of the memory at once, but does not flush the working set.
 */
static float
worth_unused(uint32_t seen, uint32_t age)
{
    float idle = (float)age + 1;

    if ((seen & SEEN_FREQ_MASK) >= PROVEN_READS && idle > PROVEN_AGE) {
        idle = PROVEN_AGE + (idle - PROVEN_AGE) / PROVEN_SLOWDOWN;
    }
    return WORTH_UNUSED / idle;
}

/* Bytes of an item. */
struct sizes {
    uint32_t head;          /* with the key */
    uint32_t stored, plain; /* of the value */
};

/* Worth of an ordinary item. If compressed, it brings the hits of its plain size for less. */
static inline __attribute__((always_inline)) float
worth_by_model(const struct store *s, struct evict_rank_model m, struct sizes size, uint32_t seen,
               uint32_t age)
{
    unsigned percent = TUNED(s, new_percent);
    unsigned category = reuse_distance_category(size.head + size.plain, seen);

    if (TUNED(s, flat)) {
        return worth_unused(0, age);
    }
    bool is_loop = reuse_distance_is_loop(m.reuse, category);

    if (percent == 0) {
        percent = is_loop ? NEW_PERCENT_LOOP : NEW_PERCENT;
    }
    if ((!(seen & SEEN_FETCHED) && age * 100 <= percent * ITEM_AGE_TURNOVER) ||
        (tiny_items_protects(m.tiny, size.plain, seen, age) &&
         (!is_loop || size.plain <= TINY_ITEMS_VALUE_MAX))) {
        return WORTH_NEW / (float)(age + 1);
    }
    float density = reuse_distance_density(m.reuse, category, age);
    if (density == 0) {
        return worth_unused(seen, age);
    }
    /* Per bytes^(3/4), not per byte: a hit on a large value usually saves more work. */
    float root = sqrtf((float)(size.head + size.stored));
    return density / (root * sqrtf(root)) + worth_unused(seen, age);
}

static inline __attribute__((always_inline)) float
worth_by_reads(const struct store *s, struct sizes size, uint32_t seen, uint32_t age)
{
    return worth_by_model(s, (struct evict_rank_model){ s->reuse, &s->tiny }, size, seen, age);
}

float
evict_rank_worth_in(const struct store *s, struct evict_rank_model m, struct evict_rank_item it)
{
    return worth_by_model(s, m, (struct sizes){ it.head, it.value_len, it.value_len }, it.seen,
                          it.age);
}

/* A SHORT item cannot be given the age of a bulk record.  It gains that age while a bulk transfer
 * holds the epoch still; otherwise it would count as new throughout. */
static uint32_t
short_extra_age(const struct store *s, uint32_t seen)
{
    uint32_t steps = atomic_load_explicit(&s->bulk_steps, memory_order_relaxed) -
                     atomic_load_explicit(&s->epoch_steps, memory_order_relaxed);
    uint32_t most = evict_rank_bulk_age(seen);

    return steps / 2 < most ? steps / 2 : most;
}

/* Evicting a stub loses a value and frees next to nothing.  By age alone, the stubs would all go
 * before any value in memory. */
static __attribute__((noinline)) float
worth_of_stub(const struct store *s, struct sizes size, uint32_t seen, uint32_t age)
{
    uint32_t ratio = (size.head + size.plain) / (size.head + size.stored);
    float worth = seen_is_spare(seen) ? WORTH_SPARE / (float)(age + 1)
                                      : worth_by_reads(s, size, seen, age);

    return evict_rank_is_estimate(worth)
               ? worth
               : worth * (float)(ratio < STUB_RATIO_MAX ? ratio : STUB_RATIO_MAX);
}

static inline __attribute__((always_inline)) float
worth_of(const struct store *s, const struct item *it, uint32_t meta, uint32_t seen, uint32_t age)
{
    uint32_t stored = item_size(it, meta), plain = stored;

    if (meta & ITEM_COMPRESSED) {
        plain = item_plain_size(&s->slab, it, meta);
        if (item_is_stub(&s->slab, it, meta) && !(meta & ITEM_TOMBSTONE)) {
            struct sizes size = { meta_value_at(meta), stored, plain };

            return worth_of_stub(s, size, seen, age);
        }
    }
    if (seen_is_spare(seen)) {
        return WORTH_SPARE / (float)(age + 1);
    }
    if (meta & (ITEM_TEMP | ITEM_TOMBSTONE | ITEM_SHORT)) {
        if (meta & (ITEM_TEMP | ITEM_TOMBSTONE)) {
            return WORTH_TEMPORARY / (float)(age + 1);
        }
        age += short_extra_age(s, seen);
        age = age < ITEM_AGE_MAX ? age : ITEM_AGE_MAX;
    }
    return worth_by_reads(s, (struct sizes){ meta_value_at(meta), stored, plain }, seen, age);
}

float
evict_rank_worth_of_new(const struct store_ctx *c, const struct store_record *r, uint32_t seen)
{
    uint32_t len = (uint32_t)r->value.len;
    struct sizes size = { (uint32_t)(sizeof(struct item) + r->key.len), len, len };

    return worth_by_reads(c->store, size, seen, item_age_of(&c->store->age, seen, c->sec));
}

static inline __attribute__((always_inline)) uint64_t
rank_of(struct store_ctx *c, const struct item *it, const bool is_moved)
{
    const struct store *s = c->store;
    uint32_t meta = item_meta(it), seen = item_age_seen(&s->age, it, meta), bits;

    if (meta_kind(meta) != ITEM_LINKED ||
        ((meta & ITEM_IS_BIG) &&
         atomic_load_explicit(&item_big(it)->refs, memory_order_relaxed) > 1)) {
        return EVICT_RANK_NONE;
    }
    enum store_found found =
        item_judge(s, c->sec, item_load_version(it), item_ext(it, meta).expires, meta);
    if (found == STORE_EXPIRED || found == STORE_FLUSHED) {
        return EVICT_RANK_DEAD;
    }
    if (__builtin_expect(found == STORE_MISS, 0) && !meta_is_deletion(meta)) {
        if (!is_moved && !s->config.evict) {
            return EVICT_RANK_DEAD;
        }
        meta &= ~(uint32_t)ITEM_MARKS; /* most unverified values are current */
    }
    if (!is_moved && !s->config.evict) {
        return EVICT_RANK_NONE;
    }
    float worth = worth_of(s, it, meta, seen, item_age_of(&s->age, seen, c->sec));

    memcpy(&bits, &worth, sizeof bits);
    return (uint64_t)bits << 32 | item_age_second(seen, c->sec);
}

uint64_t
evict_rank_of(struct store_ctx *c, const struct item *it)
{
    return rank_of(c, it, false);
}

uint64_t
evict_rank_to_spill(struct store_ctx *c, const struct item *it)
{
    return rank_of(c, it, true);
}

bool
evict_rank_expects_hits(uint64_t rank)
{
    float worth = evict_rank_worth(rank);

    return evict_rank_is_estimate(worth) && worth < WORTH_NEW / ITEM_AGE_TURNOVER;
}

void
evict_rank_set_limit(struct store *s, size_t bytes)
{
    size_t flush = bytes / ITEM_AGE_TURNOVER / 8;

    flush = TUNED(s, items_max) != 0 ? 0 : flush < FLUSH_BYTES_MAX ? flush : FLUSH_BYTES_MAX;
    atomic_store_explicit(&s->flush_bytes, (uint32_t)flush, memory_order_relaxed);
    atomic_store_explicit(&s->sample_rate, reuse_distance_rate_for(bytes), memory_order_relaxed);
}

static bool
learning_is_due(const struct store_ctx *c)
{
    usec_t since = c->now - atomic_load_explicit(&c->store->reuse_learned, memory_order_relaxed);

    return since >= LEARN_PAUSE || since < -USEC_PER_SEC; /* the clock may have been set back */
}

void
evict_rank_flush(struct store_ctx *c)
{
    struct store *s = c->store;
    size_t limit = atomic_load_explicit(&s->slab.limit, memory_order_relaxed);
    /* items_max items are a turnover too. */
    uint64_t most = TUNED(s, items_max), least = most != 0 ? limit / most : 0;

    atomic_fetch_add_explicit(&s->reuse->inserts, c->inserts, memory_order_relaxed);
    atomic_fetch_add_explicit(&s->reuse->misses, c->misses, memory_order_relaxed);
    uint32_t before = item_age_epoch(&s->age);
    bool ended = item_age_advance(&s->age, c->written > least ? c->written : least, limit, c->sec);
    c->written = c->inserts = c->misses = 0;
    if (ended) {
        atomic_store(&s->epoch_steps, atomic_load(&s->bulk_steps));
    }
    bool compresses = atomic_load_explicit(&s->compressor.active, memory_order_relaxed) ||
                      (ended && TUNED(s, compress) && !atomic_load(&s->compressor.has_looked) &&
                       item_age_epoch(&s->age) / COMPRESSOR_LOOK_EPOCHS !=
                           before / COMPRESSOR_LOOK_EPOCHS);
    if ((ended && (compresses || learning_is_due(c))) || slab_automove_wants_reserve(s)) {
        atomic_store_explicit(&s->asked, true, memory_order_release);
    }
}

static inline __attribute__((always_inline)) void
feed_put(struct store_ctx *c, uint64_t hash, uint32_t bytes, enum sizing_feed_kind kind)
{
    struct store *s = c->store;

    if (sizing_feed_put(s->feed, (struct sizing_feed_event){ hash, bytes, c->sec, kind })) {
        atomic_store_explicit(&s->asked, true, memory_order_release);
    }
}

void
evict_rank_feed_repeat(struct store_ctx *c, uint64_t hash, uint32_t bytes)
{
    if (!sizing_feed_is_recent(c->store->feed, hash)) {
        feed_put(c, hash, bytes, SIZING_FEED_HIT);
    }
}

void
evict_rank_feed_copy(struct store_ctx *c, uint64_t hash, uint32_t bytes)
{
    feed_put(c, hash, bytes, SIZING_FEED_COPY);
}

void
evict_rank_feed_known(struct store_ctx *c, uint64_t hash, bool read)
{
    if (sizing_feed_has(c->store->feed, hash)) {
        feed_put(c, hash, 0, read ? SIZING_FEED_MISS : SIZING_FEED_REMOVAL);
    }
}

void
evict_rank_note_sampled(struct store_ctx *c, uint64_t hash, uint32_t bytes, uint32_t seen,
                        enum sizing_feed_kind kind)
{
    struct store *s = c->store;

    if (evict_rank_feeds(s, hash, bytes) && kind != SIZING_FEED_RECALL) {
        if (kind == SIZING_FEED_WRITE) {
            sizing_feed_enter(s->feed, hash);
        }
        feed_put(c, hash, bytes, kind);
    }
    reuse_distance_access(s->reuse, hash, item_age_epoch(&s->age),
                          reuse_distance_category(bytes, seen), kind < SIZING_FEED_WRITE);
}

void
evict_rank_note_bulk(struct store_ctx *c, uint32_t bytes)
{
    struct store *s = c->store;
    uint64_t step = atomic_load_explicit(&s->slab.limit, memory_order_relaxed) / ITEM_AGE_TURNOVER;

    c->bulk_written += bytes;
    if (c->bulk_written > step / 2) {
        c->bulk_written = 0;
        atomic_fetch_add_explicit(&s->bulk_steps, 1, memory_order_relaxed);
        atomic_store_explicit(&s->asked, true, memory_order_release);
    }
}

void
evict_rank_tick(struct store_ctx *c)
{
    struct store *s = c->store;
    uint32_t epoch = item_age_epoch(&s->age);

    standing_tick(s);
    if (epoch == s->reuse->epoch ||
        (!learning_is_due(c) && epoch - s->reuse->epoch < SURVEY_EPOCHS)) {
        return;
    }
    atomic_store_explicit(&s->reuse_learned, c->now, memory_order_relaxed);
    reuse_distance_learn(s->reuse, epoch);
}
