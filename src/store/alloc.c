/*
 * alloc.c - allocates and frees chunks and items.
 *
 * Tested in t/unit/store/memory.c and extend.c.
 */
#include "store/compress/compressed_item.h"
#include "store/compress/unfolding.h"
#include "store/evict/pool_count.h"
#include "store/evict/slab_mover.h"

#include <assert.h>

/* Bounds the retries when other threads take the chunks that this one freed. */
#define TAKE_ROUNDS 128
/* Rounds that may go to dead items of other classes: enough for the smallest in a page of 1 MiB. */
#define RECLAIM_ROUNDS 64

/* Takes a chunk from the class, and more for the thread's empty stock. */
static __attribute__((noinline)) struct item *
stock_refill(struct store_ctx *c, uint8_t class_id, bool grow)
{
    struct slab *s = &c->store->slab;
    struct stock *stock = &c->stocks[class_id];
    struct item *got[STOCK_MAX / 2];
    unsigned max = s->classes[class_id].chunk <= STOCK_CHUNK_MAX ? STOCK_MAX / 2 : 1;
    unsigned n = slab_take(s, class_id, got, max, grow);
    for (unsigned i = 1; i < n; i++) {
        stock_push(stock, got[i]);
    }
    return n > 0 ? got[0] : NULL;
}

static struct item *
stock_take(struct store_ctx *c, uint8_t class_id, bool grow)
{
    struct slab *s = &c->store->slab;

    for (struct item *chunk; (chunk = stock_pop(&c->stocks[class_id])) != NULL;) {
        if (!slab_is_draining(s, chunk)) {
            return chunk;
        }
        slab_give(s, chunk);
    }
    return stock_refill(c, class_id, grow);
}

struct item *
chunk_take_free(struct store_ctx *c, uint8_t class_id, bool grow)
{
    struct item *chunk = stock_take(c, class_id, grow);

    /* Readers of the chunk's previous item must see its bucket's sequence change. */
    atomic_thread_fence(memory_order_release);
    assert(chunk == NULL || item_kind(chunk) == ITEM_FREE);
    return chunk;
}

struct item *
chunk_take(struct store_ctx *c, uint8_t class_id)
{
    struct slab_class *k = &c->store->slab.classes[class_id];

    /* A large chunk must not stay in the stock: no page move would find it there. */
    for (unsigned round = 0; round < TAKE_ROUNDS || c->stocks[class_id].count > 0; round++) {
        struct item *chunk = chunk_take_free(c, class_id, true);
        if (chunk != NULL) {
            return chunk;
        }
        metric_add(c->metrics, M_DIRECT_RECLAIMS, round == 0);
        c->short_class = class_id;
        bool has_freed = alloc_slow(c, k, round < RECLAIM_ROUNDS);
        c->short_class = 0;
        if (!has_freed && c->stocks[class_id].count == 0) {
            break;
        }
    }
    if (!c->is_optional) {
        tally_add(&c->sweeps[k->id].outofmemory, 1);
        standing_note_loss(c->store);
    }
    return NULL;
}

void
chunk_give(struct store_ctx *c, struct item *chunk)
{
    struct slab *s = &c->store->slab;
    uint8_t class_id = slab_class_of(s, chunk);
    struct stock *stock = &c->stocks[class_id];

    slab_wipe(chunk);
    bool has_room = s->classes[class_id].chunk <= STOCK_CHUNK_MAX
                        ? stock->count < STOCK_MAX
                        : stock->count == 0 && class_id == c->short_class;
    if (has_room && !slab_is_draining(s, chunk)) {
        stock_push(stock, chunk);
    } else if (c->move_batch == NULL || !slab_mover_collect(c, chunk)) {
        slab_give(s, chunk);
    }
}

static void
pieces_free(struct store_ctx *c, uint64_t handle)
{
    while (handle != 0) {
        struct item *piece = slab_item(&c->store->slab, handle);
        handle = item_load_version(piece);
        chunk_give(c, piece);
    }
}

/* For a large or compressed item. */
static __attribute__((noinline)) void
item_release_rare(struct store_ctx *c, struct item *it)
{
    uint32_t meta = item_load_meta(it);

    if (!(meta & ITEM_IS_BIG)) {
        if (item_is_stub(&c->store->slab, it, meta)) {
            stub_release(c->store, it);
        } else {
            atomic_fetch_sub(&compressed_item_dictionary(c->store, it)->items, 1);
        }
    } else {
        struct item_big *big = item_big(it);
        uint32_t refs = atomic_fetch_sub_explicit(&big->refs, 1, memory_order_acq_rel);
        assert(refs > 0);
        if (refs > 1) {
            return;
        }
        if (meta_key_len(meta) == 0) {
            meta & ITEM_UNFOLDS ? unfolding_end(c, it) : stub_release_loose(it);
            return;
        }
        if (meta & ITEM_COMPRESSED) {
            atomic_fetch_sub(&compressed_item_dictionary(c->store, it)->items, 1);
        }
        pieces_free(c, atomic_load_explicit(&big->piece, memory_order_relaxed));
    }
    chunk_give(c, it);
}

void
item_release(struct store_ctx *c, struct item *it)
{
    if (item_meta(it) & (ITEM_IS_BIG | ITEM_COMPRESSED)) {
        item_release_rare(c, it);
    } else {
        chunk_give(c, it);
    }
}

void
item_release_all(struct store_ctx *c, struct slab_class *k, struct item **items, unsigned count)
{
    struct slab *s = &c->store->slab;
    unsigned plain = 0;

    for (unsigned i = 0; i < count; i++) {
        if ((item_meta(items[i]) & (ITEM_IS_BIG | ITEM_COMPRESSED)) ||
            slab_class_of(s, items[i]) != k->id) {
            item_release(c, items[i]);
        } else {
            slab_wipe(items[i]);
            items[plain++] = items[i];
        }
    }
    if (plain > 0) {
        spin_lock(&k->lock);
        while (plain > 0) {
            slab_give_locked(s, k, items[--plain]);
        }
        spin_unlock(&k->lock);
    }
}

/* Appends a piece after `last` for up to `left` bytes. Returns NULL if out of memory. */
static struct item *
piece_make(struct store_ctx *c, struct item *it, struct item *last, uint32_t left)
{
    struct slab *s = &c->store->slab;
    bool classic = s->table.classic;

    uint8_t id = classic ? slab_class_for_classic_piece(&s->table, left)
                         : slab_class_for_piece(&s->table, left, PIECE_HEADER);
    struct item *chunk = chunk_take(c, id);
    if (chunk == NULL) {
        return NULL;
    }
    uint32_t room = s->table.chunk[id] - (classic ? CLASSIC_PIECE_HEADER : PIECE_HEADER);
    uint32_t n = left < room ? left : room;
    if (classic && n == left && left + 2 > room) {
        n--; /* memcached's "\r\n" has a piece of its own now, and a piece is never empty */
    }
    item_store_version(chunk, 0);
    item_store_word(chunk, 16, slab_handle(s, it));
    piece_set_bytes(chunk, n);
    uint64_t handle = slab_handle(s, chunk);
    if (last == NULL) {
        atomic_store_explicit(&item_big(it)->piece, handle, memory_order_relaxed);
    } else {
        item_store_version(last, handle);
    }
    if (n == left) {
        item_change_bits(it, ITEM_GROWS, 0);
    }
    return chunk;
}

/* Chains pieces for the whole value behind a private item's head. */
static __attribute__((noinline)) bool
pieces_make(struct store_ctx *c, struct item *it)
{
    struct item *last = NULL;

    for (uint32_t left = item_size(it, item_meta(it)); left > 0;) {
        last = piece_make(c, it, last, left);
        if (last == NULL) {
            return false;
        }
        left -= piece_bytes(last);
    }
    return true;
}

bool
store_extend(struct store_ctx *c, struct value_cursor *v)
{
    size_t len;

    assert(v->left > 0 && item_kind(v->item) == ITEM_PRIVATE);
    if (value_cursor_span(v, c->store, &len) != NULL) {
        return true;
    }
    assert(meta_grows(item_meta(v->item)));
    struct item *last = v->chunk != v->item ? v->chunk : NULL;
    struct item *piece = piece_make(c, v->item, last, v->left);
    if (piece == NULL) {
        return false;
    }
    v->chunk = piece;
    v->at = 0;
    return true;
}

size_t
store_extend_bytes(const struct store *s, const struct value_cursor *v, size_t n)
{
    size_t span, most = n + s->slab.table.chunk[s->slab.table.count];

    (void)value_cursor_span(v, s, &span);
    return span >= n || span == v->left ? 0 : v->left < most ? v->left : most;
}

size_t
store_classic_size(const struct store *s, const struct store_spec *spec)
{
    return s->classic_overhead + spec->key.len + (spec->client_flags != 0 ? 4u : 0u) +
           spec->value_len;
}

/* True if memcached would chunk the item; with a small slab_chunk_max even below ITEM_BIG. */
static bool
spec_is_chained(const struct store *s, const struct store_spec *spec)
{
    return s->slab.table.classic && store_classic_size(s, spec) > s->slab.table.item_max;
}

/* Returns the layout bits, which are `layout` at least, or ITEM_SHORT. */
static inline uint32_t
spec_layout(const struct store *s, const struct store_spec *spec, uint32_t layout)
{
    if (spec->value_len >= ITEM_BIG || spec_is_chained(s, spec)) {
        return ITEM_LAYOUT & (s->config.no_cas ? ~(uint32_t)ITEM_HAS_CAS : ~0u);
    }
    if (spec->expires != 0 || spec->client_flags != 0) {
        layout |= ITEM_HAS_EXT;
    }
    if (spec->client_flags > UINT16_MAX) {
        layout |= ITEM_HAS_FLAGS;
    }
    if (spec->cas != 0 && !s->config.no_cas) {
        layout |= ITEM_HAS_CAS;
    }
    bool is_short = layout == 0 && item_may_be_short((uint32_t)spec->key.len, spec->value_len) &&
                    !spec->key_binary && !s->slab.table.classic && !s->config.no_short;
    return is_short ? ITEM_SHORT : layout;
}

static void
item_fill(struct item *it, uint32_t meta, const struct store_spec *spec)
{
    item_store_version(it, 0);
    if (meta & ITEM_IS_BIG) {
        struct item_big *big = item_big(it);
        atomic_store_explicit(&big->size, spec->value_len, memory_order_relaxed);
        atomic_store_explicit(&big->refs, 1, memory_order_relaxed);
        atomic_store_explicit(&big->piece, 0, memory_order_relaxed);
    }
    if (meta & ITEM_HAS_EXT) {
        bool wide = (meta & ITEM_HAS_FLAGS) != 0;
        item_set_ext(
            it, meta,
            (struct item_ext){ spec->expires, 0, wide ? 0 : (uint16_t)spec->client_flags });
        if (wide) {
            item_store_word(it, meta_ext_at(meta) + 8, spec->client_flags);
        }
    }
    if (meta & ITEM_HAS_CAS) {
        item_store_word(it, meta_cas_at(meta), spec->cas);
    }
    item_put_bytes(it, meta_key_at(meta), spec->key.ptr, spec->key.len);
    item_store_meta(it, meta);
}

/* Returns the item's class in memcached, where items are larger. head: our bytes before the
 * value. *whole: the chunk holds the value too. */
static uint8_t
place_classic(const struct store *s, const struct store_spec *spec, uint32_t head, bool *whole)
{
    const struct slab_class_table *t = &s->slab.table;
    size_t size = store_classic_size(s, spec);

    *whole = !spec_is_chained(s, spec);
    if (!*whole) {
        size += CLASSIC_PIECE_HEADER - 2 - spec->value_len;
    }
    uint8_t id = slab_class_for(t, (uint32_t)size);
    assert(id != 0 && t->chunk[id] >= head + (*whole ? spec->value_len : 0));
    return id;
}

struct item *
item_make_head(struct store_ctx *c, const struct store_spec *spec, uint32_t layout)
{
    struct slab *s = &c->store->slab;
    uint32_t meta = spec_layout(c->store, spec, layout) | (uint32_t)spec->key.len;

    assert(spec->key.len >= 1 && spec->key.len <= UINT8_MAX);
    meta |= spec->key_binary ? ITEM_KEY_BINARY : 0;
    if (!(meta & ITEM_IS_BIG)) {
        meta |= spec->value_len << ITEM_SIZE_SHIFT;
    }
    uint32_t head = meta_key_at(meta) + (uint32_t)spec->key.len;
    bool whole =
        !(meta & ITEM_IS_BIG) || !slab_class_prefers_pieces(&s->table, head + spec->value_len);
    uint8_t id = s->table.classic
                     ? place_classic(c->store, spec, head, &whole)
                     : slab_class_for(&s->table, whole ? head + spec->value_len : head);
    struct item *it = chunk_take(c, id);
    if (it == NULL) {
        return NULL;
    }
    assert(whole || (meta & ITEM_IS_BIG));
    item_fill(it, whole ? meta : meta | ITEM_GROWS, spec);
    return it;
}

struct item *
item_make(struct store_ctx *c, const struct store_spec *spec, uint32_t layout)
{
    struct item *it = item_make_head(c, spec, layout);

    if (it != NULL && meta_grows(item_meta(it)) && !pieces_make(c, it)) {
        item_release(c, it);
        return NULL;
    }
    return it;
}

struct item *
item_make_optional(struct store_ctx *c, const struct store_spec *spec, uint32_t layout)
{
    assert(!c->is_optional);
    c->is_optional = true;
    struct item *it = item_make(c, spec, layout);
    c->is_optional = false;
    return it;
}

struct item *
item_reshape(struct store_ctx *c, struct item *old, struct slice value, uint32_t layout)
{
    uint32_t meta = item_meta(old);
    uint64_t key_room[34];

    assert(!(meta & ITEM_IS_BIG)); /* those have every layout bit */
    uint32_t key_len = meta_key_len(meta), at = meta_key_at(meta);
    const struct store_spec spec = {
        .key = slice_of(item_get_bytes(old, at, key_len, key_room), key_len),
        .value_len = (uint32_t)value.len,
        .client_flags = item_flags(old, meta),
        .expires = item_ext(old, meta).expires,
        .cas = item_own_cas(old, meta),
        .key_binary = (meta & ITEM_KEY_BINARY) != 0,
    };
    struct item *it = item_make(c, &spec, layout);
    if (it == NULL) {
        return NULL;
    }
    item_write(c, it, 0, value.ptr, value.len);
    item_change_bits(it, 0, meta & ITEM_MARKS);
    if (item_meta(it) & ITEM_HAS_EXT) {
        struct item_ext x = item_ext(it, item_meta(it));
        x.touches = item_ext(old, meta).touches;
        item_set_ext(it, item_meta(it), x);
    }
    return it;
}

uint32_t
item_total_bytes(const struct store *s, const struct item *it)
{
    uint32_t meta = item_meta(it);

    return meta_value_at(meta) + item_plain_size(&s->slab, it, meta);
}

/* Updates the counters of temporary and compressed items, and those of track_sizes. */
static __attribute__((noinline)) void
item_count_rare(struct store_ctx *c, struct class_tally *tally, const struct item *it, int sign)
{
    struct store *s = c->store;
    uint32_t meta = item_meta(it), size = item_size(it, meta);

    if (meta & ITEM_TEMP) {
        tally_add(&tally->items_temp, sign);
    }
    if (item_is_stub(&s->slab, it, meta)) {
        stub_count(c, it, sign);
    } else if (meta & ITEM_COMPRESSED) {
        int64_t saved = sign * ((int64_t)item_plain_size(&s->slab, it, meta) - size);

        if (meta & ITEM_IS_BIG) {
            atomic_fetch_add_explicit(&s->packed_items, sign, memory_order_relaxed);
        }
        metric_add(c->metrics, M_COMPRESSED_ITEMS, sign);
        metric_add(c->metrics, M_COMPRESSION_SAVED, saved);
        tally_add(&tally->items_compressed, sign);
        tally_add(&tally->bytes_saved, saved);
    }
    if (s->sizes != NULL) {
        size_t i = (sizeof *it + meta_key_len(meta) + size + STORE_SIZE_STEP - 1) / STORE_SIZE_STEP;
        atomic_fetch_add_explicit(&s->sizes[i < STORE_SIZES ? i : STORE_SIZES - 1], (uint32_t)sign,
                                  memory_order_relaxed);
    }
}

/* Counts a tombstone, an unverified record or a leftover. */
static __attribute__((noinline)) void
item_count_hidden(struct store_ctx *c, const struct item *it, int sign)
{
    struct store *s = c->store;
    uint32_t meta = item_meta(it);

    if (item_is_stub(&s->slab, it, meta)) {
        stub_count(c, it, sign);
    } else if (meta_is_packed(meta)) {
        atomic_fetch_add_explicit(&s->packed_items, sign, memory_order_relaxed);
    }
    if (meta_is_unverified(meta)) {
        atomic_fetch_add_explicit(&s->unverified, sign, memory_order_relaxed);
        metric_add(c->metrics, M_DOUBTFUL_ITEMS, sign);
    } else if (!meta_is_leftover(meta)) {
        tombstone_gc_count(c, it, sign);
    }
}

unsigned
item_count_in_class(struct store_ctx *c, const struct item *it, uint32_t meta, int sign)
{
    struct store *s = c->store;

    if (meta & ITEM_TOMBSTONE) {
        item_count_hidden(c, it, sign);
        return 0;
    }
    unsigned id = slab_shown_class(&s->slab, it, meta);
    struct class_tally *tally = &c->tallies[id];
    int64_t bytes = sign * (int64_t)(meta_value_at(meta) + item_size(it, meta));

    metric_add(c->metrics, M_CURR_ITEMS, sign);
    metric_add(c->metrics, M_CURR_BYTES, bytes);
    tally_add(&tally->items, sign);
    tally_add(&tally->bytes, bytes);
    if ((meta & (ITEM_TEMP | ITEM_COMPRESSED)) || s->sizes != NULL) {
        item_count_rare(c, tally, it, sign);
    }
    return id;
}

FLATTEN void
item_count(struct store_ctx *c, const struct item *it, int sign)
{
    uint32_t meta = item_meta(it);
    unsigned id = item_count_in_class(c, it, meta, sign);

    if (pool_count_is_on(c->store)) {
        sign > 0 ? pool_count_link(c, it) : pool_count_unlink(c, it, meta, id);
    }
}

/* -- interface --------------------------------------------------------------------------------- */

bool
store_fits(const struct store *s, const struct store_spec *spec, size_t max_bytes)
{
    return store_classic_size(s, spec) <= max_bytes;
}

bool
store_is_chunked(const struct store *s, const struct store_spec *spec)
{
    const struct slab_class_table *t = &s->slab.table;

    return store_classic_size(s, spec) > (t->classic ? t->item_max : CLASSIC_CHUNK_MAX);
}

/* True if items_max is reached and eviction is off. */
static bool
is_crowded(const struct store *s)
{
    int64_t most = (int64_t)TUNED(s, items_max);

    return most != 0 && !s->config.evict &&
           atomic_load_explicit(&s->table.keys, memory_order_relaxed) >= most;
}

FLATTEN struct item *
store_alloc(struct store_ctx *c, const struct store_spec *spec)
{
    return is_crowded(c->store) ? NULL : item_make(c, spec, 0);
}

struct item *
store_begin(struct store_ctx *c, const struct store_spec *spec)
{
    return is_crowded(c->store) ? NULL : item_make_head(c, spec, 0);
}

void
store_drop(struct store_ctx *c, struct item *item)
{
    if (item != NULL) {
        assert(item_kind(item) == ITEM_PRIVATE);
        item_release(c, item);
    }
}

void
store_unpin(struct store_ctx *c, struct item *item)
{
    item_release_rare(c, item);
}

uint32_t
item_value_len(const struct item *item)
{
    return item_size(item, item_meta(item));
}

uint8_t
item_class(const struct store *s, const struct item *item)
{
    return slab_shown_class(&s->slab, item, item_meta(item));
}

void
store_pin(struct store_ctx *c, struct item *item)
{
    (void)c;
    assert(item_meta(item) & ITEM_IS_BIG);
    atomic_fetch_add_explicit(&item_big(item)->refs, 1, memory_order_relaxed);
}

struct item *
store_share(struct store_ctx *c, struct item *item)
{
    if (meta_unfolds(item_load_meta(item))) {
        return unfolding_share(c, item);
    }
    store_pin(c, item);
    return item;
}
