/*
 * compressor_large.c - replaces one BIG item by its packed or plain form (packed_value.h).
 *
 * The item is pinned meanwhile, so its value neither changes nor moves, and no lock is held.
 */
#include "store/compress/compressor.h"
#include "store/compress/packed_value.h"
#include "store/compress/unfolding.h"
#include "store/item_lock.h"

#include <stdlib.h>

#define PROBES      4u /* of a value; one must not look random */
#define PROBE_BYTES 128u
#define ROOM_PAGES  3u /* beyond its bytes, that a new item may need */

bool
compressor_accepts_large(const struct slab *s, const struct item *it)
{
    uint32_t meta = item_meta(it);

    return (meta & (ITEM_IS_LINKED | ITEM_IS_BIG | ITEM_COMPRESSED | ITEM_TOMBSTONE)) ==
               (ITEM_IS_LINKED | ITEM_IS_BIG) &&
           meta_value_at(meta) <= slab_room(s, it) && packed_note(it) != PACKED_IN_VAIN;
}

/* Recognises what a client has compressed or encrypted. */
static bool
value_is_random(const struct store *s, struct item *it)
{
    uint32_t step = item_value_len(it) / (PROBES + 1);
    struct value_cursor v;
    size_t len;

    value_cursor_init(&v, s, it);
    for (unsigned i = 0; i < PROBES; i++) {
        value_cursor_skip(&v, s, step);
        const char *span = value_cursor_span(&v, s, &len);

        if (len >= PROBE_BYTES && !compressor_looks_random(slice_of(span, PROBE_BYTES))) {
            return false;
        }
    }
    return true;
}

/* Locks the bucket of a pinned item.  Returns false, with it unlocked, if the item has left it. */
static bool
pinned_lock(struct store *s, struct item *it, struct item_lock *g)
{
    g->it = it;
    g->hash = store_hash_item(it);
    g->bucket = hashtable_lock(&s->table, g->hash);
    g->slot = hashtable_slot_of(&s->table, g->bucket, slab_handle(&s->slab, it));
    g->meta = item_meta(it);
    if (g->slot == NULL) {
        item_unlock(g);
    }
    return g->slot != NULL;
}

/* Returns a private item with the pinned one's key and layout, or NULL. */
static struct item *
twin_make(struct store_ctx *c, const struct item *it, size_t len)
{
    uint32_t meta = item_meta(it);
    const struct store_spec spec = {
        .key = slice_of((const char *)it + meta_key_at(meta), meta_key_len(meta)),
        .value_len = (uint32_t)len,
    };

    return item_make_optional(c, &spec, meta & ITEM_LAYOUT);
}

/* Gives the twin the other fields, and the item's place.  Frees it and returns false if the item is
 * gone. */
static bool
twin_link(struct store_ctx *c, struct item *it, struct item *twin)
{
    struct item_lock g;

    if (!pinned_lock(c->store, it, &g)) {
        store_drop(c, twin);
        return false;
    }
    uint32_t meta = g.meta ^ ITEM_COMPRESSED;
    for (uint32_t at = meta_ext_at(meta); at < meta_key_at(meta); at += 8) {
        item_store_word(twin, at, item_load_word(it, at));
    }
    packed_set_note(twin, meta & ITEM_COMPRESSED ? item_size(it, g.meta) : 0);
    compressor_replace(c, &g, twin, meta);
    return true;
}

/* Evicts so many bytes, to spare the reserve.  It may be far more, which then fills the reserve. */
static void
room_evict(struct store_ctx *c, size_t bytes)
{
    struct slab *s = &c->store->slab;
    int64_t wanted = slab_free_bytes(s) + (int64_t)bytes;

    for (size_t rounds = bytes / s->table.page_size + 1;
         rounds > 0 && slab_free_bytes(s) < wanted &&
         alloc_by_removal(c, &s->classes[s->table.count]);
         rounds--) {
    }
}

static enum compressor_result
pinned_pack(struct store_ctx *c, struct compressor_kind *k, struct item *it,
            enum compressor_source from)
{
    struct store *s = c->store;
    size_t len = item_value_len(it);
    struct slice bytes =
        value_is_random(s, it)
            ? (struct slice){ NULL, 0 }
            : packed_value_encode(c, k->dictionary, it, len - len / COMPRESSOR_GAIN_MIN);
    struct item_lock g;

    if (len <= PACKED_BLOCK && bytes.len > 0) {
        compressor_train_note(k, len, bytes.len);
    }
    if (bytes.len == 0) {
        if (pinned_lock(s, it, &g)) {
            packed_set_note(it, PACKED_IN_VAIN);
            item_unlock(&g);
        }
        metric_add(c->metrics, M_COMPRESS_FAILS, 1);
        return COMPRESSOR_NO_GAIN;
    }
    bool has_room =
        from != COMPRESSOR_FROM_FREE ||
        slab_free_bytes(&s->slab) >= (int64_t)(bytes.len + ROOM_PAGES * s->slab.table.page_size);
    if (from == COMPRESSOR_FROM_EVICTED && s->config.evict) {
        room_evict(c, bytes.len);
    }
    struct item *twin = has_room ? twin_make(c, it, bytes.len) : NULL;
    if (twin != NULL) {
        item_write(c, twin, 0, bytes.ptr, bytes.len);
    }
    free((void *)(uintptr_t)bytes.ptr);
    if (twin == NULL) {
        return COMPRESSOR_NO_ROOM;
    }
    bool is_linked = twin_link(c, it, twin);
    metric_add(c->metrics, M_COMPRESSIONS, is_linked);
    return is_linked ? COMPRESSOR_DONE : COMPRESSOR_BUSY;
}

/* Returns false unless the chunk is a living item that compressor_accepts_large(). */
static bool
large_pin(struct store_ctx *c, struct item *it)
{
    struct item_lock g;

    if (!item_lock_try(c->store, it, &g)) {
        return false;
    }
    bool is_fit = compressor_accepts_large(&c->store->slab, it) && !item_is_dead(c, it);
    if (is_fit) {
        store_pin(c, it);
    }
    item_unlock(&g);
    return is_fit;
}

size_t
compressor_copy_large(struct store_ctx *c, struct item *it, char *to, size_t room)
{
    struct value_cursor v;
    size_t done = 0, len;

    if (!large_pin(c, it)) {
        return 0;
    }
    value_cursor_init(&v, c->store, it);
    for (bool fits = v.left <= PACKED_BLOCK && !value_is_random(c->store, it);
         fits && v.left > 0 && done < room; done += len) {
        const char *span = value_cursor_span(&v, c->store, &len);

        len = len < room - done ? len : room - done;
        memcpy(to + done, span, len);
        value_cursor_advance(&v, c->store, len);
    }
    store_unpin(c, it);
    return done;
}

enum compressor_result
compressor_pack(struct store_ctx *c, struct compressor_kind *k, struct item *it,
                enum compressor_source from)
{
    if (!large_pin(c, it)) {
        return COMPRESSOR_BUSY;
    }
    enum compressor_result ret = pinned_pack(c, k, it, from);
    store_unpin(c, it);
    return ret;
}

void
compressor_unpack(struct store_ctx *c, struct item *it, int64_t free_bytes)
{
    uint32_t len = packed_note(it);
    struct item *plain = free_bytes >= len ? unfolding_open(c, it, UNFOLDING_WINDOW) : NULL;
    struct item *twin = plain != NULL ? twin_make(c, it, len) : NULL;

    if (twin != NULL) {
        struct value_cursor to;
        struct slice block;

        for (value_cursor_init(&to, c->store, twin); to.left > 0;) {
            block.ptr = unfolding_span(plain, len - to.left, &block.len);
            (void)value_cursor_write(&to, c->store, block);
        }
        metric_add(c->metrics, M_COMPRESS_UNDONE, twin_link(c, it, twin));
    }
    store_drop(c, plain);
}
