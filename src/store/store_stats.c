/*
 * store_stats.c - collects the store's statistics on demand, without stopping other threads.
 *
 * Tested in t/unit/store/memory.c and corners.c.
 */
#include "store/item_lock.h"
#include "store/evict/pool_count.h"

#include <assert.h>

#define CENSUS_CHUNKS 256u /* up to so many are all read */
#define CENSUS_SAMPLE 128u /* of more; each is a cache miss */

void
store_get_stats(struct store *s, struct store_stats *ret)
{
    uint64_t buckets = atomic_load_explicit(&s->table.count, memory_order_relaxed);

    *ret = (struct store_stats){
        .limit = atomic_load_explicit(&s->slab.limit, memory_order_relaxed),
        .table_bytes = atomic_load_explicit(&s->table.bytes, memory_order_relaxed),
        .table_buckets = buckets,
        .hash_power = 64 - (unsigned)__builtin_clzll(buckets - 1),
        .growing = hashtable_wants_growth(&s->table),
        .classes = s->slab.table.count,
    };
    spin_lock(&s->slab.lock);
    ret->pages_global = atomic_load_explicit(&s->slab.spare_count, memory_order_relaxed);
    ret->pages_bytes = (size_t)(atomic_load_explicit(&s->slab.in_classes, memory_order_relaxed) +
                                ret->pages_global)
                       << s->slab.page_shift;
    spin_unlock(&s->slab.lock);
    ret->crawling = atomic_load_explicit(&s->crawling, memory_order_relaxed) ||
                    atomic_load_explicit(&s->asked_crawl, memory_order_relaxed) != 0;
    ret->moving = atomic_load_explicit(&s->moving, memory_order_relaxed) ||
                  atomic_load_explicit(&s->asked_move, memory_order_relaxed) != 0;
    ret->last_busy = atomic_load_explicit(&s->last_busy, memory_order_relaxed);
}

static int64_t
count_load(const _Atomic int64_t *n)
{
    return atomic_load_explicit(n, memory_order_relaxed);
}

/* The threads' own counters. */
static void
class_add_ctxs(struct store *s, uint8_t id, struct store_class_stats *ret)
{
    spin_lock(&s->ctx_lock);
    for (int i = 0; i < STORE_COUNTS; i++) {
        ret->counts[i] = s->gone[id].counts[i];
    }
    ret->hits_unread = s->gone[id].hits_unread;
    ret->hits_once = s->gone[id].hits_once;
    ret->hits_often = s->gone[id].hits_often;
    ret->hits_temp = s->gone[id].hits_temp;
    ret->items = s->gone[id].items;
    ret->items_temp = s->gone[id].items_temp;
    ret->bytes = s->gone[id].bytes;
    ret->items_compressed = s->gone[id].items_compressed;
    ret->bytes_saved = s->gone[id].bytes_saved;
#define X(name) ret->name = s->gone[id].name;
    CLASS_EVENTS(X)
#undef X
    for (unsigned x = 0; x < STORE_CTX_MAX; x++) {
        struct store_ctx *c = s->ctxs[x];
        if (c == NULL) {
            continue;
        }
        /* A thread's spare chunks are free, wherever they are kept. */
        uint64_t spare = 0;
        for (unsigned i = 0; i < STOCK_MAX; i++) {
            spare += atomic_load_explicit(&c->stocks[id].chunk[i], memory_order_relaxed) != NULL;
        }
        spare = spare < ret->chunks_used ? spare : ret->chunks_used;
        ret->chunks_used -= spare;
        ret->chunks_free += spare;
        for (int i = 0; i < STORE_COUNTS; i++) {
            ret->counts[i] += count_load(&c->counts[id][i]);
        }
        store_add_tally(ret, c, id);
    }
    spin_unlock(&s->ctx_lock);
    /* The threads are read one after the other, so a sum may be slightly below zero. */
    ret->items = (int64_t)ret->items > 0 ? ret->items : 0;
    ret->bytes = (int64_t)ret->bytes > 0 ? ret->bytes : 0;
    ret->items_compressed = (int64_t)ret->items_compressed > 0 ? ret->items_compressed : 0;
    ret->bytes_saved = (int64_t)ret->bytes_saved > 0 ? ret->bytes_saved : 0;
    ret->items_temp = (int64_t)ret->items_temp > 0 ? ret->items_temp : 0;
    ret->items_temp = ret->items_temp < ret->items ? ret->items_temp : ret->items;
}

static void
class_get_raw(struct store *s, uint8_t id, struct store_class_stats *ret)
{
    struct slab_class *k = &s->slab.classes[id];

    *ret = (struct store_class_stats){ .chunk_size = k->chunk, .chunks_per_page = k->per_page };
    spin_lock(&k->lock);
    ret->pages = k->page_count;
    ret->chunks_free = k->free_chunks;
    ret->chunks_used = (uint64_t)k->page_count * k->per_page - k->free_chunks;
    ret->evicted_time = k->victim_age;
    spin_unlock(&k->lock);
    class_add_ctxs(s, id, ret);
}

bool
store_class_in_use(struct store *s, uint8_t class_id)
{
    struct store_class_stats k;

    class_get_raw(s, class_id, &k);
    return k.chunks_used > 0;
}

/* A sample of a class's items, by their reads: none, one, more. */
struct census {
    uint64_t items[3];
    uint32_t idle[3]; /* longest, in seconds */
};

/* Looks at the first `chunks` of the class, or at a sample that is spread evenly over them. */
static void
census_take_locked(struct store *s, const struct slab_class *k, uint64_t chunks, struct census *n)
{
    uint32_t now = atomic_load_explicit(&s->now, memory_order_relaxed);
    unsigned count = chunks <= CENSUS_CHUNKS ? (unsigned)chunks : CENSUS_SAMPLE;
    struct item *chunk[CENSUS_CHUNKS];

    for (unsigned i = 0; i < count; i++) {
        chunk[i] = slab_chunk_locked(&s->slab, k, chunks * i / count);
        __builtin_prefetch(chunk[i]);
    }
    for (unsigned i = 0; i < count; i++) {
        const struct item *it = item_lock_item(&s->slab, chunk[i]);
        if (it == NULL || (item_meta(it) & (ITEM_TOMBSTONE | ITEM_TEMP))) {
            continue;
        }
        uint32_t seen = item_age_seen(&s->age, it, item_meta(it));
        uint32_t idle = item_age_idle_seconds(seen, now);
        uint32_t reads = (seen & SEEN_FREQ_MASK) < 2 ? seen & SEEN_FREQ_MASK : 2;
        n->items[reads]++;
        n->idle[reads] = idle > n->idle[reads] ? idle : n->idle[reads];
    }
}

/* Estimates what the threads do not count.  The cost does not depend on the size of the class. */
static void
class_census(struct store *s, uint8_t id, struct store_class_stats *ret)
{
    struct slab_class *k = &s->slab.classes[id];
    uint64_t items = ret->items - ret->items_temp;
    struct census n = { .items = { 0 } };

    if (items == 0) {
        return;
    }
    spin_lock(&k->lock);
    uint64_t chunks = slab_chunks_locked(k), used = chunks - k->free_chunks;
    /* A page fills from its start, so the few items of a young class lie there. */
    if (used <= CENSUS_CHUNKS && chunks > CENSUS_CHUNKS) {
        census_take_locked(s, k, CENSUS_CHUNKS, &n);
    }
    if (n.items[0] + n.items[1] + n.items[2] < items) {
        census_take_locked(s, k, chunks, &n);
    }
    spin_unlock(&k->lock);

    uint64_t met = n.items[0] + n.items[1] + n.items[2];
    ret->items_once = met > 0 ? items * n.items[1] / met : 0;
    ret->items_often = met > 0 ? items * n.items[2] / met : 0;
    ret->items_unread = items - ret->items_once - ret->items_often;
    ret->age_unread = n.idle[0];
    ret->age_often = n.idle[2];
    ret->age = n.idle[0] > n.idle[1] ? n.idle[0] : n.idle[1];
    ret->age = n.idle[2] > ret->age ? n.idle[2] : ret->age;
}

static void
class_subtract(struct store_class_stats *r, const struct store_class_stats *base)
{
    /* The counters are contiguous, from `evicted` to the end. */
    int64_t *n = &r->evicted;
    const int64_t *b = &base->evicted;

    while (n < (int64_t *)(void *)(r + 1)) {
        *n++ -= *b++;
    }
}

void
store_get_class_counts(struct store *s, uint8_t class_id, struct store_class_stats *ret)
{
    assert(class_id >= 1 && class_id <= s->slab.table.count);
    class_get_raw(s, class_id, ret);
    spin_lock(&s->ctx_lock);
    class_subtract(ret, &s->reset_base[class_id]);
    spin_unlock(&s->ctx_lock);
}

void
store_get_class_stats(struct store *s, uint8_t class_id, struct store_class_stats *ret)
{
    store_get_class_counts(s, class_id, ret);
    class_census(s, class_id, ret);
}

uint32_t
store_next_size(const struct store *s, unsigned *step)
{
    const _Atomic uint32_t *sizes = s->sizes;

    for (unsigned i = sizes != NULL ? *step + 1 : STORE_SIZES; i < STORE_SIZES; i++) {
        uint32_t items = atomic_load_explicit(&sizes[i], memory_order_relaxed);
        if (items > 0) {
            *step = i;
            return items;
        }
    }
    return 0;
}

void
store_reset_stats(struct store *s)
{
    for (unsigned id = 1; id <= s->slab.table.count; id++) {
        struct store_class_stats now;
        class_get_raw(s, (uint8_t)id, &now);
        spin_lock(&s->ctx_lock);
        s->reset_base[id] = now;
        spin_unlock(&s->ctx_lock);
    }
    sizing_reset(s);
    pool_count_reset_stats(s);
}
