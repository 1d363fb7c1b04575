#include "store/evict/pool_count.h"
#include "store/evict/pool_limits.h"

#include <stdlib.h>

/* store.pool_mark has the generation, and below it the position of the recount. */
#define GENERATION_SHIFT 32
#define POSITION_BITS    31
#define POSITION_END     (UINT32_C(1) << POSITION_BITS)

#define SAMPLE_BUCKETS 1024u /* that give a first estimate */
#define FLASH_OVERHEAD 32u   /* bytes of a value's checksum and directory entry, without the key */
#define CELL_BITS      40    /* of bytes, in an entry of pool_book.regions */
#define CELL_MASK      ((UINT64_C(1) << CELL_BITS) - 1)

#define NOT_PLAIN (ITEM_TOMBSTONE | ITEM_COMPRESSED | ITEM_IS_BIG)

#define LOAD(x)     atomic_load_explicit(&(x), memory_order_relaxed)
#define STORE(x, v) atomic_store_explicit(&(x), (v), memory_order_relaxed)

bool
pool_count_init(struct store *s)
{
    s->pools = calloc(1, sizeof *s->pools);
    if (s->pools != NULL) {
        s->pools->part = s->pools->growth = POOLS_WHOLE;
    }
    return s->pools != NULL;
}

bool
pool_count_attach_ctx(struct store_ctx *c)
{
    struct pool_book *b = c->store->pools;

    c->pools = b->row[c->index] != NULL ? b->row[c->index] : calloc(1, sizeof *c->pools);
    spin_lock(&b->lock);
    if (c->pools != NULL) {
        c->pools->settled |= POSITION_END; /* never equals the mark of a store without pools */
    }
    b->row[c->index] = c->pools;
    b->row_count = c->index < b->row_count ? b->row_count : c->index + 1;
    spin_unlock(&b->lock);
    return c->pools != NULL;
}

bool
pool_count_attach_flash(struct store *s, const struct live_map *map)
{
    size_t regions = map->shape.regions;

    /* The part of a pool without values on flash stays untouched. */
    s->pools->regions = calloc(regions * (POOLS_IDS + 1), sizeof *s->pools->regions);
    s->pools->map = s->pools->regions != NULL ? map : NULL;
    return s->pools->regions != NULL;
}

void
pool_count_fini(struct store *s)
{
    if (s->pools != NULL) {
        for (unsigned i = 0; i < s->pools->row_count; i++) {
            free(s->pools->row[i]);
        }
        free(s->pools->regions);
        free(s->pools);
    }
}

/* -- regions of the flash file ----------------------------------------------------------------- */

static _Atomic uint64_t *
cell_of(const struct store *s, unsigned id, uint32_t region)
{
    return &s->pools->regions[(size_t)id * s->pools->map->shape.regions + region];
}

static uint64_t
cell_empty(uint64_t mark)
{
    return mark >> GENERATION_SHIFT << CELL_BITS;
}

/* A cell of an earlier generation counts as empty, and one of a later generation stays. */
static void
cell_add(_Atomic uint64_t *cell, uint64_t mark, int64_t bytes)
{
    uint64_t empty = cell_empty(mark), was = atomic_load(cell);

    while (was <= (empty | CELL_MASK)) {
        uint64_t sum = (was < empty ? empty : was) + (uint64_t)bytes;

        if (atomic_compare_exchange_weak(cell, &was, sum)) {
            return;
        }
    }
}

static uint64_t
cell_bytes(const struct store *s, unsigned id, uint32_t region)
{
    uint64_t cell = atomic_load(cell_of(s, id, region));

    return (cell & ~CELL_MASK) == cell_empty(LOAD(s->pool_mark)) ? cell & CELL_MASK : 0;
}

double
store_pools_share_of_region(const struct store *s, const struct store_pool_set *set,
                            uint32_t region)
{
    uint64_t all = cell_bytes(s, POOLS_IDS, region), own = 0;

    for (unsigned i = 0; i < set->count; i++) {
        own += cell_bytes(s, set->id[i], region);
    }
    return own == 0 ? 0 : own < all ? (double)own / (double)all : 1;
}

/* -- one item ---------------------------------------------------------------------------------- */

/* Turns a hash into its position in a recount, and back. */
static uint32_t
bits_reverse(uint64_t bits)
{
    uint32_t x = __builtin_bswap32((uint32_t)bits);

    x = (x & 0x0f0f0f0f) << 4 | (x >> 4 & 0x0f0f0f0f);
    x = (x & 0x33333333) << 2 | (x >> 2 & 0x33333333);
    x = (x & 0x55555555) << 1 | (x >> 1 & 0x55555555);
    return x >> (32 - POSITION_BITS);
}

/* Bucket locked. */
static inline struct slice
key_of(const struct item *it, uint32_t meta)
{
    return slice_of((const char *)it + meta_key_at(meta), meta_key_len(meta));
}

/* Counts a chunk of that class. Returns the change in bytes. */
static inline int64_t
chunk_add(const struct slab *s, struct pool_tally *t, unsigned id, int sign)
{
    int64_t bytes = sign * (int64_t)s->table.chunk[id];

    if (sign > 0) {
        STORE(t->classes, LOAD(t->classes) | UINT64_C(1) << id);
    }
    tally_add(&t->memory, bytes);
    return bytes;
}

/* Counts any kind of item. Returns the change in bytes of memory. */
static int64_t
item_add(const struct store *s, struct pool_row *row, unsigned id, const struct item *it, int sign)
{
    struct pool_tally *t = &row->pool[id];
    uint32_t meta = item_meta(it);

    if (meta_is_deletion(meta)) {
        return 0;
    }
    int64_t bytes = chunk_add(&s->slab, t, slab_class_of(&s->slab, it), sign);

    tally_add(&t->items, meta & ITEM_TOMBSTONE ? 0 : sign);
    for (uint64_t piece = item_first_piece(it, meta); piece != 0;
         piece = item_load_version(slab_item(&s->slab, piece))) {
        bytes += chunk_add(&s->slab, t, slab_class_of(&s->slab, slab_item(&s->slab, piece)), sign);
    }
    if (s->flash != NULL && item_is_stub(&s->slab, it, meta)) {
        uint32_t region = live_map_region(s->pools->map, stub_place(it, meta));
        int64_t room = sign * ((int64_t)stub_value_len(&s->slab, it, meta) + meta_key_len(meta) +
                               FLASH_OVERHEAD);

        tally_add(&t->flash, room);
        cell_add(cell_of(s, id, region), row->settled, room);
        cell_add(cell_of(s, POOLS_IDS, region), row->settled, room);
    }
    return bytes;
}

/* -- writers ----------------------------------------------------------------------------------- */

static void
row_begin_locked(const struct pool_book *b, struct pool_row *row)
{
    row->settled = (uint64_t)b->generation << GENERATION_SHIFT | POSITION_END;
    row->table = b->table;
    for (struct pool_tally *t = row->pool; t < row->pool + POOLS_IDS; t++) {
        STORE(t->items, 0);
        STORE(t->memory, 0);
        STORE(t->flash, 0);
        STORE(t->classes, 0);
    }
}

/* Returns true if the thread has to count changes of this locked item. */
static bool
row_follow(struct store_ctx *c, const struct item *it)
{
    struct pool_book *b = c->store->pools;
    uint64_t mark = LOAD(c->store->pool_mark);

    if (mark >> GENERATION_SHIFT != c->pools->settled >> GENERATION_SHIFT) {
        spin_lock(&b->lock);
        mark = LOAD(c->store->pool_mark);
        row_begin_locked(b, c->pools);
        spin_unlock(&b->lock);
    }
    return (uint32_t)mark == POSITION_END || bits_reverse(store_hash_item(it)) < (uint32_t)mark;
}

static inline bool
drift_is_large(const struct store *s, unsigned id, int64_t drift)
{
    uint64_t step = LOAD(s->pools->verdict[id].step);

    return (uint64_t)drift + step > 2 * step;
}

static __attribute__((noinline)) void
drift_report(struct store_ctx *c, unsigned id)
{
    struct pool_tally *t = &c->pools->pool[id];

    t->memory_reviewed = LOAD(t->memory);
    t->flash_reviewed = LOAD(t->flash);
    pool_limits_review(c->store, id);
}

/* The general case. Either item may be NULL; both have the same key. */
static __attribute__((noinline)) void
change_count(struct store_ctx *c, const struct item *old, const struct item *it, bool is_write)
{
    const struct item *any = it != NULL ? it : old;
    struct pool_row *row = c->pools;
    bool counts = row_follow(c, any);

    if (row->table == NULL) {
        row->last = NULL;
        return;
    }
    unsigned id = pools_id_of(row->table, key_of(any, item_meta(any)));
    struct pool_tally *t = row->last = &row->pool[id];
    int64_t growth = counts && old != NULL ? item_add(c->store, row, id, old, -1) : 0;

    growth += counts && it != NULL ? item_add(c->store, row, id, it, 1) : 0;
    tally_add(&t->written, is_write && growth > 0 ? growth : 0);
    if (drift_is_large(c->store, id,
                       llabs(LOAD(t->memory) - t->memory_reviewed) +
                           llabs(LOAD(t->flash) - t->flash_reviewed))) {
        drift_report(c, id);
    }
}

/* The same for a plain item that is removed, or written under a new key. */
static inline __attribute__((always_inline)) void
plain_count(struct store_ctx *c, struct slice key, unsigned class_id, const int sign)
{
    const struct store *s = c->store;
    struct pool_row *row = c->pools;
    unsigned id = pools_id_of(row->table, key);
    struct pool_tally *t = &row->pool[id];
    int64_t bytes = chunk_add(&s->slab, t, class_id, sign);

    tally_add(&t->items, sign);
    if (sign > 0) {
        tally_add(&t->written, bytes);
    } else {
        row->last = t;
    }
    if (drift_is_large(s, id, LOAD(t->memory) - t->memory_reviewed)) {
        drift_report(c, id);
    }
}

static inline bool
row_is_settled(const struct store_ctx *c)
{
    return LOAD(c->store->pool_mark) == c->pools->settled;
}

void
pool_count_link(struct store_ctx *c, const struct item *it)
{
    change_count(c, NULL, it, false);
}

FLATTEN void
pool_count_unlink(struct store_ctx *c, const struct item *it, uint32_t meta, unsigned class_id)
{
    if ((meta & NOT_PLAIN) || !row_is_settled(c)) {
        change_count(c, it, NULL, false);
    } else {
        plain_count(c, key_of(it, meta), class_id, -1);
    }
}

FLATTEN void
pool_count_new_key(const struct store_txn *t, const struct item *it, uint32_t meta,
                   unsigned class_id)
{
    struct store_ctx *c = t->ctx;

    if ((meta & NOT_PLAIN) || !row_is_settled(c)) {
        change_count(c, NULL, it, true);
    } else {
        plain_count(c, t->key, class_id, 1);
    }
}

void
pool_count_overwrite(struct store_ctx *c, const struct item *old, const struct item *it)
{
    const struct slab *s = &c->store->slab;

    if (((item_meta(old) | item_meta(it)) & NOT_PLAIN) ||
        slab_class_of(s, old) != slab_class_of(s, it)) {
        change_count(c, old, it, true);
    }
}

/* -- the recount ------------------------------------------------------------------------------- */

/* Returns the position after the locked bucket, which has this position. */
static uint32_t
bucket_end(const struct hashtable *t, const struct bucket *bucket, uint32_t position)
{
    uint64_t count = atomic_load(&t->count), index = (uint64_t)(bucket - t->buckets);
    unsigned bits = 63 - (unsigned)__builtin_clzll(count);
    uint64_t half = UINT64_C(1) << bits;

    bits += index >= half || index < count - half;
    return (position | ((POSITION_END >> bits) - 1)) + 1;
}

static void
bucket_prefetch(const struct store *s, const struct bucket *bucket)
{
    for (; bucket != NULL; bucket = bucket_next(&s->table, bucket)) {
        for (unsigned i = 0; i < HASHTABLE_SLOTS; i++) {
            __builtin_prefetch(slab_item(&s->slab, bucket_handle(bucket, i)));
        }
    }
}

/* After the hash table has shrunk, the bucket may have keys before that position. */
static void
bucket_count_locked(struct store *s, const struct bucket *bucket, uint32_t position)
{
    struct pool_row *row = &s->pools->found;

    for (; bucket != NULL; bucket = bucket_next(&s->table, bucket)) {
        for (unsigned i = 0; i < HASHTABLE_SLOTS; i++) {
            const struct item *it = slab_item(&s->slab, bucket_handle(bucket, i));

            if (bucket_tag(bucket, i) != 0 && bits_reverse(store_hash_item(it)) >= position) {
                (void)item_add(s, row, pools_id_of(row->table, key_of(it, item_meta(it))), it, 1);
            }
        }
    }
}

static bool
mark_is_open(uint64_t mark)
{
    return mark != 0 && (uint32_t)mark != POSITION_END;
}

bool
pool_count_step(struct store *s, unsigned buckets)
{
    struct pool_book *b = s->pools;
    uint64_t mark = LOAD(s->pool_mark);

    for (; buckets > 0 && mark_is_open(mark); buckets--, mark = LOAD(s->pool_mark)) {
        uint32_t position = (uint32_t)mark;
        struct bucket *bucket = hashtable_lock(&s->table, bits_reverse(position));
        uint32_t end = bucket_end(&s->table, bucket, position);

        __builtin_prefetch(hashtable_bucket(&s->table, bits_reverse(end)));
        bucket_prefetch(s, bucket);
        spin_lock(&b->lock);
        if (LOAD(s->pool_mark) == mark) {
            bucket_count_locked(s, bucket, position);
            STORE(s->pool_mark, mark - position + end);
            if (++b->buckets == SAMPLE_BUCKETS || end == POSITION_END) {
                pool_limits_renew_locked(s);
            }
        }
        spin_unlock(&b->lock);
        bucket_unlock(bucket);
    }
    return mark_is_open(mark);
}

/* -- sums -------------------------------------------------------------------------------------- */

static int64_t
count_scale(int64_t count, uint32_t position)
{
    return count > 0 && position > 0 ? (int64_t)((double)count * POSITION_END / position) : 0;
}

enum pool_count_quality
pool_count_sum_locked(const struct store *s, unsigned id, struct pool_sum *ret)
{
    const struct pool_book *b = s->pools;
    uint32_t position = (uint32_t)LOAD(s->pool_mark);

    *ret = (struct pool_sum){ 0 };
    for (unsigned i = 0; i <= b->row_count; i++) {
        const struct pool_row *row = i < b->row_count ? b->row[i] : &b->found;

        if (row == NULL) {
            continue;
        }
        ret->written += LOAD(row->pool[id].written);
        ret->evictions += LOAD(row->pool[id].evictions);
        if (row->settled == b->found.settled) {
            ret->items += LOAD(row->pool[id].items);
            ret->memory += LOAD(row->pool[id].memory);
            ret->flash += LOAD(row->pool[id].flash);
            ret->classes |= LOAD(row->pool[id].classes);
        }
    }
    ret->items = count_scale(ret->items, position);
    ret->memory = count_scale(ret->memory, position);
    ret->flash = count_scale(ret->flash, position);
    if (position == POSITION_END) {
        return POOL_COUNT_EXACT;
    }
    return b->buckets < SAMPLE_BUCKETS ? POOL_COUNT_UNKNOWN : POOL_COUNT_ESTIMATE;
}

/* Returns "" if the table, which may be NULL, has no such pool. */
static const char *
name_of(const struct pools *table, unsigned id)
{
    return table != NULL && id < table->id_count ? table->pool[id].name : "";
}

struct store_pool_stats
store_pool_stats(struct store *s, unsigned id)
{
    struct pool_book *b = s->pools;
    struct store_pool_stats ret = { 0 };
    struct pool_sum sum;

    spin_lock(&b->lock);
    if (name_of(b->table, id)[0] != '\0') {
        const struct pool_account *a = &b->account[id];

        ret.is_estimate = pool_count_sum_locked(s, id, &sum) != POOL_COUNT_EXACT;
        ret.items = (uint64_t)sum.items;
        ret.memory_bytes = (uint64_t)sum.memory;
        ret.flash_bytes = (uint64_t)sum.flash;
        ret.evictions = (uint64_t)(sum.evictions - a->evictions_base);
        ret.reserve_bytes = (uint64_t)a->reserve.total;
        ret.reserve_memory_bytes = (uint64_t)a->reserve.memory;
        ret.max_bytes = (uint64_t)a->max.total;
        ret.is_reserve_cut = a->is_cut;
    }
    spin_unlock(&b->lock);
    return ret;
}

static void
evictions_reset_locked(struct store *s, unsigned id)
{
    struct pool_sum sum;

    (void)pool_count_sum_locked(s, id, &sum);
    s->pools->account[id].evictions_base = sum.evictions;
}

void
pool_count_reset_stats(struct store *s)
{
    struct pool_book *b = s->pools;

    spin_lock(&b->lock);
    for (unsigned id = 0; b->table != NULL && id < b->table->id_count; id++) {
        evictions_reset_locked(s, id);
    }
    spin_unlock(&b->lock);
}

/* -- a new table ------------------------------------------------------------------------------- */

static bool
prefixes_are_same(const struct pools *a, const struct pools *b)
{
    bool same = a != NULL && b != NULL && a->prefix_count == b->prefix_count;

    for (unsigned i = 0; same && i < a->prefix_count; i++) {
        same = a->prefix[i].pool == b->prefix[i].pool &&
               slice_eq(a->prefix[i].bytes, b->prefix[i].bytes);
    }
    return same;
}

void
store_set_pools(struct store *s, const struct pools *table)
{
    struct pool_book *b = s->pools;

    spin_lock(&b->lock);
    const struct pools *old = b->table;

    if (table == old) {
        spin_unlock(&b->lock);
        return;
    }
    b->table = table;
    atomic_store_explicit(&s->removals.pools, table, memory_order_release);
    region_notes_set_pools(s, table);
    for (unsigned id = 0; id < POOLS_IDS; id++) {
        if (strcmp(name_of(old, id), name_of(table, id)) != 0) {
            pool_limits_forget_locked(s, id);
            evictions_reset_locked(s, id);
        }
    }
    if (!prefixes_are_same(old, table)) {
        b->generation++;
        b->buckets = 0;
        row_begin_locked(b, &b->found);
        STORE(s->pool_mark, table != NULL ? (uint64_t)b->generation << GENERATION_SHIFT : 0);
    }
    pool_limits_renew_locked(s);
    spin_unlock(&b->lock);
    if (pool_count_step(s, SAMPLE_BUCKETS)) {
        atomic_store_explicit(&s->asked, true, memory_order_release);
    }
}
