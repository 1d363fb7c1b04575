/*
 * compressor_item.c - replaces one item by its compressed or plain form.
 *
 * The item keeps its version and all fields, so nothing is logged or replicated.  No lock is held
 * while a value is compressed: the replacement compares the copy with the item.
 */
#include "store/compress/compressed_item.h"
#include "store/compress/compressor.h"
#include "store/item_lock.h"

#define PROBE_BYTES   128u /* of a value show whether it is random */
#define TAKE_ROUNDS   16
#define EXTRA_PAGES   16u /* beyond the limit, with -M */
#define SMALLEST_KIND 7 /* log2 of its largest chunk */

static_assert(SHORT_VALUE_MAX < COMPRESSOR_VALUE_MIN, "a SHORT item is never compressed");

unsigned
compressor_page_kind(const struct slab *s, uint32_t page)
{
    if (!atomic_load_explicit(&s->has_plain[page], memory_order_relaxed) ||
        atomic_load_explicit(&s->pages[page].state, memory_order_acquire) != PAGE_IN_CLASS) {
        return COMPRESSOR_KINDS;
    }
    uint32_t chunk = s->classes[slab_class_of(s, slab_page_start(s, page))].chunk;
    if (chunk <= sizeof(struct item) + COMPRESSOR_VALUE_MIN || chunk > ITEM_BIG + ITEM_BIG / 4) {
        return COMPRESSOR_KINDS;
    }
    unsigned kind = 0;
    while (kind < COMPRESSOR_KINDS - 1 && chunk > 1u << (SMALLEST_KIND + kind)) {
        kind++;
    }
    return kind;
}

bool
compressor_accepts(uint32_t meta)
{
    return meta_kind(meta) == ITEM_LINKED &&
           !(meta & (ITEM_IS_BIG | ITEM_COMPRESSED | ITEM_TOMBSTONE)) &&
           (meta >> ITEM_SIZE_SHIFT & ITEM_SIZE_MASK) >= COMPRESSOR_VALUE_MIN;
}

/* 128 random bytes have about 100 different values; text has fewer than 60. */
bool
compressor_looks_random(struct slice value)
{
    size_t count = value.len < PROBE_BYTES ? value.len : PROBE_BYTES;
    const char *middle = value.ptr + (value.len - count) / 2;
    uint8_t met[256] = { 0 };
    uint64_t sums = 0; /* eight, of one byte each */

#pragma GCC unroll 8
    for (size_t i = 0; i < count; i++) {
        met[(uint8_t)middle[i]] = 1;
    }
    for (size_t i = 0; i < sizeof met; i += 8) {
        sums += word_load(met + i);
    }
    uint64_t different = sums * UINT64_C(0x0101010101010101) >> 56; /* the sum of all eight */

    return different > count * 5 / 8 + 4;
}

bool
compressor_copy(const struct slab *s, struct item *it, uint32_t meta, struct compressor_copy *ret)
{
    uint32_t at = meta_value_at(meta), size = item_size(it, meta);

    if (at + size > slab_room(s, it)) {
        return false;
    }
    ret->it = it;
    ret->meta = meta;
    ret->value = slice_of(item_get_bytes(it, at, size, ret->room), size);
    return !compressor_looks_random(ret->value);
}

size_t
compressor_stored_len(size_t plain_len, size_t compressed_len)
{
    return compressed_len > 0 && compressed_len <= plain_len - plain_len / COMPRESSOR_GAIN_MIN
               ? compressed_len
               : plain_len;
}

void
compressor_replace(struct store_ctx *c, struct item_lock *g, struct item *to, uint32_t meta)
{
    struct store *s = c->store;

    item_store_version(to, item_load_version(g->it));
    atomic_store_explicit(&to->seen, item_age_seen(&s->age, g->it, g->meta), memory_order_relaxed);
    item_store_meta(to, meta);
    if (meta & ITEM_COMPRESSED) {
        atomic_fetch_add(&compressed_item_dictionary(s, to)->items, 1);
    } else {
        slab_note_plain(&s->slab, to, meta);
    }
    slot_set_handle(g->slot, slab_handle(&s->slab, to));
    item_count(c, g->it, -1);
    item_count(c, to, 1);
    reclaim_note(s, to, item_ext(to, meta).expires);
    item_change_bits(g->it, ITEM_IS_LINKED, 0);
    item_unlock(g);
    item_release(c, g->it);
}

/* Moves the locked item to a free chunk, with other bytes as its value, and unlocks it. */
static void
item_replace(struct store_ctx *c, struct item_lock *g, struct item *to, struct slice bytes)
{
    uint32_t at = meta_value_at(g->meta);
    uint32_t meta = (g->meta ^ ITEM_COMPRESSED) & ~(ITEM_SIZE_MASK << ITEM_SIZE_SHIFT);

    for (uint32_t word = sizeof *to; word < at; word += 8) {
        item_store_word(to, word, item_load_word(g->it, word));
    }
    item_put_bytes(to, at, bytes.ptr, bytes.len);
    compressor_replace(c, g, to, meta | (uint32_t)bytes.len << ITEM_SIZE_SHIFT);
}

/* Returns false if it has found no more memory for the class. */
static bool
room_make(struct store_ctx *c, struct slab_class *k, enum compressor_source from)
{
    struct store *s = c->store;

    if (from == COMPRESSOR_FROM_EVICTED && s->config.evict &&
        (alloc_by_removal(c, k) || slab_page_grant(&s->slab, k))) {
        return true;
    }
    if (alloc_spare_page(c, k)) {
        return true;
    }
    if (from == COMPRESSOR_FROM_FREE) {
        return false;
    }
    /* Without eviction, a full memory could never start to compress. */
    return s->config.evict ? alloc_by_removal(c, k)
                           : slab_page_grant_extra(&s->slab, k, EXTRA_PAGES);
}

/* Returns a chunk for a compressed item, or NULL. */
static struct item *
chunk_find(struct store_ctx *c, uint8_t class_id, enum compressor_source from)
{
    bool grow = from != COMPRESSOR_FROM_EVICTED || !c->store->config.evict;
    struct item *chunk = chunk_take_free(c, class_id, grow);

    for (int round = 0; chunk == NULL && round < TAKE_ROUNDS; round++) {
        if (!room_make(c, &c->store->slab.classes[class_id], from)) {
            return chunk_take_free(c, class_id, true);
        }
        chunk = chunk_take_free(c, class_id, grow);
    }
    return chunk;
}

/* Locks the item if it is still what was copied. */
static bool
copy_lock(struct store *s, const struct compressor_copy *copy, struct item_lock *g)
{
    if (!item_lock_try(s, copy->it, g)) {
        return false;
    }
    const char *value = (const char *)g->it + meta_value_at(copy->meta);
    if (g->meta == copy->meta && memcmp(value, copy->value.ptr, copy->value.len) == 0) {
        return true;
    }
    item_unlock(g);
    return false;
}

enum compressor_result
compressor_shrink(struct store_ctx *c, struct compressor_kind *k,
                  const struct compressor_copy *copy, enum compressor_source from)
{
    struct store *s = c->store;
    char room[COMPRESSED_ROOM];
    struct item_lock g;

    if (item_is_dead(c, copy->it)) {
        return COMPRESSOR_NO_GAIN;
    }
    store_prefetch_bucket(s, store_hash_key_of(copy->it, copy->meta));
    struct slice bytes = compressed_item_encode(c, k->dictionary, copy->value, room);
    size_t len = compressor_stored_len(copy->value.len, bytes.len);
    uint8_t class_id = slab_class_for(&s->slab.table, meta_value_at(copy->meta) + (uint32_t)len);

    compressor_train_note(k, copy->value.len, len);
    if (len == copy->value.len || class_id >= slab_class_of(&s->slab, copy->it)) {
        metric_add(c->metrics, M_COMPRESS_FAILS, 1);
        return COMPRESSOR_NO_GAIN;
    }
    struct item *to = chunk_find(c, class_id, from);
    if (to == NULL) {
        return COMPRESSOR_NO_ROOM;
    }
    if (!copy_lock(s, copy, &g)) {
        chunk_give(c, to);
        return COMPRESSOR_BUSY;
    }
    item_replace(c, &g, to, bytes);
    metric_add(c->metrics, M_COMPRESSIONS, 1);
    return COMPRESSOR_DONE;
}

void
compressor_expand(struct store_ctx *c, uint64_t hash, int64_t free_bytes)
{
    struct store *s = c->store;
    struct item_lock g = { .bucket = hashtable_lock(&s->table, hash), .hash = hash };
    char value[ITEM_BIG];

    g.it = store_find_hash(s, g.bucket, hash);
    g.meta = g.it != NULL ? item_meta(g.it) : 0;
    if (meta_is_packed(g.meta)) {
        store_pin(c, g.it);
        item_unlock(&g);
        compressor_unpack(c, g.it, free_bytes);
        store_unpin(c, g.it);
        return;
    }
    if ((g.meta & ITEM_COMPRESSED) && !item_is_stub(&s->slab, g.it, g.meta) &&
        compressed_item_decode_locked(c, g.it, value)) {
        uint32_t len = item_plain_size(&s->slab, g.it, g.meta);
        uint8_t class_id = slab_class_for(&s->slab.table, meta_value_at(g.meta) + len);
        struct item *to = chunk_take_free(c, class_id, true);

        if (to != NULL) {
            g.slot = hashtable_slot_of(&s->table, g.bucket, slab_handle(&s->slab, g.it));
            item_replace(c, &g, to, slice_of(value, len));
            metric_add(c->metrics, M_COMPRESS_UNDONE, 1);
            return;
        }
    }
    item_unlock(&g);
}
