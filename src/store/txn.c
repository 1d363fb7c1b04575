/*
 * txn.c - reads, publishes and changes one key under its bucket's lock.
 *
 * Tested in t/unit/store/store.c.
 */
#include "store/compress/compressed_item.h"
#include "store/compress/packed_value.h"
#include "store/compress/unfolding.h"
#include "store/evict/evict_rank.h"
#include "store/evict/pool_count.h"
#include "store/sizing/sizing_note.h"

#include <assert.h>

#define UNCACHED_BUCKETS 32768u

/* The slot and item of the key, tombstones included. */
static inline __attribute__((always_inline)) void
txn_find(struct store_txn *t)
{
    const struct store *s = t->ctx->store;
    uint8_t tag = slot_tag_of(t->hash);

    for (struct bucket *b = t->bucket; b != NULL; b = bucket_next(&s->table, b)) {
        for (uint64_t set = bucket_matches(b, tag); set != 0; set &= set - 1) {
            unsigned i = bucket_first(set);
            struct item *it = slab_item(&s->slab, bucket_handle(b, i));
            uint32_t meta = item_meta(it);
            if (meta_key_len(meta) == t->key.len && item_key_is(it, meta_key_at(meta), t->key)) {
                t->slot = &b->slot[i];
                t->raw = it;
                return;
            }
        }
    }
}

static void
txn_set_old(struct store_txn *t, struct item *it)
{
    t->old = it;
    if (it != NULL) {
        store_fill_hit(t->ctx, it, &t->hit);
    }
}

/* Unlinks and frees t->raw. */
static void
txn_unlink_raw(struct store_txn *t)
{
    struct item *it = t->raw;

    assert(it != NULL && t->slot != NULL);
    evict_unlink(t->ctx, it, t->bucket, t->slot);
    if (t->found != STORE_EXPIRED) {
        sizing_note_absent(t->ctx, t->hash, false);
    }
    item_release(t->ctx, it);
    t->raw = NULL;
    t->slot = NULL;
    t->old = NULL;
}

/* The same for an item or tombstone that has expired or was flushed. */
static inline __attribute__((always_inline)) void
txn_unlink_dead(struct store_txn *t)
{
    struct store_ctx *c = t->ctx;
    uint32_t meta = item_meta(t->raw);

    if (t->found == STORE_EXPIRED && !(meta & ITEM_TOMBSTONE)) {
        if (!seen_is_fetched(item_reads(t->raw))) {
            metric_add(c->metrics, M_EXPIRED_UNFETCHED, 1);
        }
        removal_causes_add(&c->store->causes, t->hash, KEY_FATE_EXPIRED,
                           explain_expiry_second(c, item_ext(t->raw, meta).expires));
    } else {
        explain_note_dead(c, t->hash, t->raw, t->found);
        if (t->found == STORE_FLUSHED) {
            /* The key is in use, and the rest of the flush is about to overwrite its note. */
            (void)store_explain_miss(c, t->hash);
            evicted_log_flushed(c, t->raw);
        }
        t->found = meta & ITEM_TOMBSTONE ? STORE_MISS : t->found;
    }
    tombstone_gc_note_item(c, t->raw);
    txn_unlink_raw(t);
}

static inline __attribute__((always_inline)) void
txn_begin(struct store_ctx *c, struct slice key, uint64_t hash, struct store_txn *t)
{
    t->ctx = c;
    t->key = key;
    t->hash = hash;
    t->found = STORE_MISS;
    t->changed = false;
    t->old = t->raw = NULL;
    t->slot = NULL;
    t->bucket = hashtable_lock(&c->store->table, hash);
    txn_find(t);
}

static inline __attribute__((always_inline)) void
txn_lock(struct store_ctx *c, struct slice key, uint64_t hash, struct store_txn *t,
         const bool keeps_leftover)
{
    txn_begin(c, key, hash, t);
    if (t->raw == NULL) {
        return;
    }
    t->found = store_liveness(c->store, c->sec, t->raw);
    if (t->found == STORE_HIT) {
        txn_set_old(t, t->raw);
    } else if (t->found != STORE_MISS) { /* a tombstone stays until it expires */
        txn_unlink_dead(t);
    } else if (!keeps_leftover && meta_is_leftover(item_meta(t->raw))) {
        txn_unlink_raw(t);
    }
}

void
store_lock_fields(struct store_ctx *c, struct slice key, uint64_t hash, struct store_txn *t)
{
    txn_lock(c, key, hash, t, false);
}

void
store_lock_any(struct store_ctx *c, struct slice key, uint64_t hash, struct store_txn *t)
{
    txn_lock(c, key, hash, t, true);
}

/* Puts the value of a compressed item into the ctx.  Removes a corrupt item or a stub like an
 * evicted one. */
static __attribute__((noinline)) void
txn_decompress(struct store_txn *t)
{
    struct store_ctx *c = t->ctx;
    bool is_stub = item_is_stub(&c->store->slab, t->old, item_meta(t->old));

    if (item_meta(t->old) & ITEM_IS_BIG) {
        assert(c->opened == NULL);
        if ((c->opened = unfolding_open(c, t->old, UNFOLDING_WHOLE)) != NULL) {
            return;
        }
        metric_add(c->metrics, M_COMPRESS_CORRUPT, !packed_value_is_intact(c->store, t->old));
    } else if (!is_stub && compressed_item_decode_locked(c, t->old, c->plain)) {
        c->decoded = t->old;
        return;
    } else {
        metric_add(c->metrics, is_stub ? M_FLASH_MISSES : M_COMPRESS_CORRUPT, 1);
    }
    tombstone_gc_note_item(c, t->raw);
    store_forget_as(t, KEY_FATE_UNREADABLE);
}

void
store_lock_value(struct store_txn *t)
{
    if (t->old != NULL && (item_meta(t->old) & ITEM_COMPRESSED)) {
        txn_decompress(t);
    }
}

void
store_lock(struct store_ctx *c, struct slice key, uint64_t hash, struct store_txn *t)
{
    store_lock_fields(c, key, hash, t);
    store_lock_value(t);
}

void
store_lock_to_expire(struct store_ctx *c, struct slice key, uint64_t hash, struct store_txn *t)
{
    store_lock_fields(c, key, hash, t);
    if (t->old != NULL && (item_meta(t->old) & ITEM_COMPRESSED) && store_txn_place(t) == 0) {
        txn_decompress(t);
    }
}

uint64_t
store_txn_place(const struct store_txn *t)
{
    uint32_t meta = t->old != NULL ? item_meta(t->old) : 0;

    return item_is_stub(&t->ctx->store->slab, t->old, meta) ? stub_place(t->old, meta) : 0;
}

struct slice
store_old_value(const struct store_txn *t)
{
    uint32_t meta = item_meta(t->old);

    if (meta & ITEM_COMPRESSED) {
        assert(t->ctx->decoded == t->old); /* not after store_lock_fields() */
        return slice_of(t->ctx->plain, t->hit.value_len);
    }
    return slice_of((const char *)t->old + meta_value_at(meta), t->hit.value_len);
}

/* A split reads every item of the bucket. In a large store, each would be a cache miss. */
static __attribute__((noinline)) bool
bucket_split(struct store *s)
{
    uint64_t count = atomic_load_explicit(&s->table.count, memory_order_relaxed);

    if (count > UNCACHED_BUCKETS) {
        store_prefetch_after(s, hashtable_index(count, count));
    }
    return hashtable_split(&s->table, store_hash_of_handle, s);
}

void
store_unlock(struct store_txn *t)
{
    assert(t->bucket != NULL);
    bucket_unlock(t->bucket);
    t->bucket = NULL;
    if (__builtin_expect(t->ctx->opened != NULL, 0)) {
        store_unpin(t->ctx, t->ctx->opened);
        t->ctx->opened = NULL;
    }
    struct hashtable *table = &t->ctx->store->table;
    /* Writers grow the table, a few buckets per batch of new keys. */
    for (int i = 0; i < 2 * KEYS_STEP && hashtable_wants_growth(table); i++) {
        if (!bucket_split(t->ctx->store)) {
            break;
        }
    }
}

/* Counts that the key's dead item, which store_lock() removed, has made room for a new one. */
static void
txn_count_reclaimed(struct store_txn *t, const struct item *it)
{
    tally_add(&t->ctx->sweeps[item_class(t->ctx->store, it)].reclaimed, 1);
    metric_add(t->ctx->metrics, M_RECLAIMED, 1);
    metric_add(t->ctx->metrics, M_WRITER_RECLAIMED, 1);
}

/* Tells eviction of the new item, which replaces one of so many bytes. */
static inline void
txn_note_link(struct store_txn *t, uint32_t had, const struct store_record *from)
{
    uint32_t growth = t->hit.size > had ? t->hit.size - had : 0;
    bool is_copy = from != NULL && from->standing == STORE_KEPT;

    if (from != NULL && !standing_ages_others(from)) {
        evict_rank_note_bulk(t->ctx, growth);
        return;
    }
    sizing_note_access(t->ctx, t->hash, t->hit.size,
                       is_copy ? SIZING_FEED_COPY : SIZING_FEED_WRITE);
    if (growth > 0) {
        evict_rank_note_growth(t->ctx, growth);
    }
}

/* Puts a private item where the key's slot is, or into a new one.  Drops it and returns false if
 * the table has no room.  from: the record of another node, or NULL. */
static bool
txn_link(struct store_txn *t, struct item *it, uint32_t seen, const struct store_record *from)
{
    struct store_ctx *c = t->ctx;
    struct store *s = c->store;
    struct item *raw = t->raw;
    uint64_t handle = slab_handle(&s->slab, it);
    uint32_t had = t->old != NULL ? t->hit.size : 0, meta = item_meta(it);

    assert(!(meta & ITEM_IS_LINKED) && meta_key_len(meta) == t->key.len);
    assert(!meta_grows(meta)); /* readers trust the chain to reach to the value's end */
    if (raw != NULL) {
        slot_set_handle(t->slot, handle);
        uint32_t was = item_meta(raw);
        (void)item_count_in_class(c, raw, was, -1);
        if (pool_count_is_on(s)) {
            pool_count_overwrite(c, raw, it);
        }
        if (__builtin_expect(was & ITEM_COMPRESSED, 0)) {
            had = meta_value_at(was) + item_size(raw, was);
        }
        item_change_bits(raw, ITEM_IS_LINKED, 0);
        item_release(c, raw);
    } else {
        t->slot = hashtable_insert(&s->table, t->bucket, t->hash, handle);
        if (t->slot == NULL) {
            store_drop(c, it);
            return false;
        }
        store_count_key(c, 1);
        if (t->found == STORE_EXPIRED || t->found == STORE_FLUSHED) {
            txn_count_reclaimed(t, it);
        }
    }
    uint32_t expires = item_ext(it, meta).expires;
    bool temporary = evict_is_temporary(c, expires) && !(meta & ITEM_TOMBSTONE);
    meta |= ITEM_IS_LINKED | (temporary ? ITEM_TEMP : 0);
    item_age_set_seen(&s->age, it, meta, seen);
    unsigned class_id = item_count_in_class(c, it, meta, 1);
    if (raw == NULL && pool_count_is_on(s)) {
        pool_count_new_key(t, it, meta, class_id);
    }
    slab_note_plain(&s->slab, it, meta);
    if (expires != 0) {
        reclaim_note(s, it, expires);
    }
    t->raw = it;
    t->found = meta & ITEM_TOMBSTONE ? STORE_MISS : STORE_HIT;
    txn_set_old(t, t->found == STORE_HIT ? it : NULL);
    if (meta & ITEM_TOMBSTONE) {
        sizing_note_absent(c, t->hash, false);
    } else {
        txn_note_link(t, had, from);
    }
    if (raw == NULL && TUNED(s, items_max) != 0) {
        evict_to_count(c);
    }
    return true;
}

bool
store_link(struct store_txn *t, struct item *it, const struct store_record *r)
{
    bool replaces_value = t->raw != NULL && !r->tombstone && !meta_is_deletion(item_meta(t->raw));

    return txn_link(t, it, replaces_value ? standing_seen_over(t, r) : standing_seen(t->ctx, r), r);
}

void
store_forget(struct store_txn *t)
{
    removals_on_dropped(&t->ctx->store->removals, t->hash);
    store_forget_as(t, KEY_FATE_DROPPED);
}

void
store_forget_as(struct store_txn *t, enum key_fate_kind cause)
{
    if (cause != KEY_FATE_NONE && !meta_is_deletion(item_meta(t->raw))) {
        explain_note(t->ctx, t->hash, cause);
    }
    evicted_log_note(t->ctx, t->raw);
    txn_unlink_raw(t);
    t->found = STORE_MISS;
}

static uint64_t
txn_publish(struct store_txn *t, struct item **item, uint64_t v)
{
    struct store_ctx *c = t->ctx;
    struct item *it = *item;
    uint32_t freq = t->old != NULL ? item_reads(t->old) & SEEN_FREQ_MASK
                                   : evict_rank_recall(c->store, t->hash);

    *item = NULL;
    item_store_version(it, v);
    metric_add(c->metrics, M_TOTAL_ITEMS, 1);
    if (!txn_link(t, it, item_age_stamp(&c->store->age, c->sec) | freq, NULL)) {
        return 0;
    }
    t->changed = true;
    return v;
}

FLATTEN uint64_t
store_publish(struct store_txn *t, struct item **item)
{
    uint64_t old = t->raw != NULL ? item_load_version(t->raw) : 0;

    return txn_publish(t, item, store_next_version(t->ctx, old));
}

uint64_t
store_publish_derived(struct store_txn *t, struct item **item)
{
    return t->old != NULL ? txn_publish(t, item, store_derived_version(t)) : store_publish(t, item);
}

bool
store_overwrite(struct store_ctx *c, const struct store_spec *spec, uint64_t hash,
                const char *value, struct store_txn *t)
{
    struct store *s = c->store;
    uint32_t wanted = ITEM_IS_LINKED | (spec->expires || spec->client_flags ? ITEM_HAS_EXT : 0) |
                      spec->value_len << ITEM_SIZE_SHIFT | (uint32_t)spec->key.len;

    /* Without eviction, a full store refuses every set, as memcached does. */
    if (spec->value_len >= ITEM_BIG || spec->client_flags > UINT16_MAX || spec->cas != 0 ||
        spec->key_binary || !s->config.evict || evict_is_temporary(c, spec->expires)) {
        return false;
    }
    txn_begin(c, spec->key, hash, t);
    struct item *it = t->raw;
    uint32_t meta = it != NULL ? item_meta(it) : 0;

    if ((meta & ~(uint32_t)ITEM_SHORT) != wanted || store_liveness(s, c->sec, it) != STORE_HIT) {
        bucket_unlock(t->bucket);
        return false;
    }
    item_store_version(it, store_next_version(c, item_load_version(it)));
    item_put_bytes(it, meta_value_at(meta), value, spec->value_len);
    item_age_set_seen(&s->age, it, meta,
                      item_age_stamp(&s->age, c->sec) | (item_reads(it) & SEEN_FREQ_MASK));
    if (meta & ITEM_HAS_EXT) {
        item_set_ext(it, meta, (struct item_ext){ spec->expires, 0, (uint16_t)spec->client_flags });
        reclaim_note(s, it, spec->expires);
    }
    slab_note_plain(&s->slab, it, meta);
    metric_add(c->metrics, M_TOTAL_ITEMS, 1);
    t->found = STORE_HIT;
    t->changed = true;
    txn_set_old(t, it);
    sizing_note_access(c, hash, t->hit.size, SIZING_FEED_WRITE);
    return true;
}

bool
store_reshape(struct store_txn *t, struct slice value, uint32_t layout)
{
    uint64_t version = item_load_version(t->old);
    struct item *it = item_reshape(t->ctx, t->old, value, layout);

    if (it == NULL) {
        return false;
    }
    item_store_version(it, version);
    return txn_link(t, it, item_age_seen(&t->ctx->store->age, t->old, item_meta(t->old)), NULL);
}

/* Gives the old item these layout bits. Returns false if out of memory. */
static bool
txn_require(struct store_txn *t, uint32_t layout)
{
    return (item_meta(t->old) & layout) == layout || store_reshape(t, store_old_value(t), layout);
}

bool
store_copy_value(struct store_txn *t, void *room)
{
    assert(t->bucket != NULL && t->old != NULL);
    if (item_meta(t->old) & ITEM_IS_BIG) {
        return false;
    }
    struct slice value = store_old_value(t);
    memcpy(room, value.ptr, value.len);
    return true;
}

/* Returns the item that has the plain bytes of a large old value; NULL if that is small. */
static struct item *
txn_large_value(const struct store_txn *t)
{
    uint32_t meta = item_meta(t->old);

    assert(!meta_is_packed(meta) || t->ctx->opened != NULL); /* not after store_lock_fields() */
    return !(meta & ITEM_IS_BIG) ? NULL : meta & ITEM_COMPRESSED ? t->ctx->opened : t->old;
}

void
store_fetch(struct store_txn *t)
{
    assert(t->bucket != NULL && t->old != NULL);
    struct item *it = txn_large_value(t);

    if (it != NULL) {
        atomic_fetch_add_explicit(&item_big(it)->refs, 1, memory_order_relaxed);
        t->hit.pinned = it;
        return;
    }
    struct slice value = store_old_value(t);
    t->hit.value = slice_of(memcpy(t->ctx->scratch, value.ptr, value.len), value.len);
}

/* Writes a value at the cursor: that of `from`, or bytes if from is NULL. */
static void
value_copy(const struct store *s, struct value_cursor *to, struct item *from, struct slice bytes)
{
    struct value_cursor v;

    if (from == NULL) {
        (void)value_cursor_write(to, s, bytes);
        return;
    }
    value_cursor_init(&v, s, from);
    while ((bytes.ptr = value_cursor_span(&v, s, &bytes.len)) != NULL) {
        (void)value_cursor_write(to, s, bytes);
        value_cursor_advance(&v, s, bytes.len);
    }
}

bool
store_concat(struct store_txn *t, bool prepend, struct slice bytes, struct item *from)
{
    struct store_ctx *c = t->ctx;
    assert(t->bucket != NULL && t->old != NULL);
    uint32_t had = t->hit.value_len;
    uint32_t more = from != NULL ? item_value_len(from) : (uint32_t)bytes.len;
    struct store_spec spec = { .key = t->key,
                               .value_len = had + more,
                               .client_flags = t->hit.client_flags,
                               .expires = t->hit.expires,
                               .key_binary = t->hit.key_binary };
    /* The old item is linked and its bucket held, so making room cannot take it. */
    struct item *it = item_make(c, &spec, 0);

    if (it == NULL) {
        return false;
    }
    struct item *big = txn_large_value(t);
    struct slice small = big == NULL ? store_old_value(t) : bytes;
    struct value_cursor to;
    value_cursor_init(&to, c->store, it);
    value_copy(c->store, &to, prepend ? from : big, prepend ? bytes : small);
    value_copy(c->store, &to, prepend ? big : from, prepend ? small : bytes);
    assert(to.left == 0);
    return store_publish_derived(t, &it) != 0;
}

bool
store_new_version(struct store_txn *t, uint64_t cas)
{
    assert(t->bucket != NULL && t->old != NULL);
    cas = t->ctx->store->config.no_cas ? 0 : cas;
    if (cas != 0 && !txn_require(t, ITEM_HAS_CAS)) {
        return false;
    }
    uint32_t meta = item_meta(t->old);
    if (meta & ITEM_HAS_CAS) {
        item_store_word(t->old, meta_cas_at(meta), cas);
    }
    item_store_version(t->old, store_derived_version(t));
    t->changed = true;
    txn_set_old(t, t->old);
    return true;
}

bool
store_rewrite(struct store_txn *t, struct slice bytes, uint64_t cas)
{
    assert(t->bucket != NULL && t->old != NULL);
    uint32_t meta = item_meta(t->old);

    if (meta & ITEM_IS_BIG || bytes.len != t->hit.value_len ||
        ((meta & ITEM_COMPRESSED) && !store_reshape(t, store_old_value(t), meta & ITEM_LAYOUT)) ||
        !store_new_version(t, cas)) {
        return false;
    }
    meta = item_meta(t->old);
    item_put_bytes(t->old, meta_value_at(meta), bytes.ptr, bytes.len);
    return true;
}

/* Stores a tombstone or, without room for one, notes the removal. */
static void
txn_bury(struct store_txn *t)
{
    struct store_ctx *c = t->ctx;
    struct store_spec spec = { .key = t->key, .expires = c->sec + TUNED(c->store, tombstone_life) };
    struct item *it = tombstone_gc_has_room(c->store) ? item_make(c, &spec, 0) : NULL;
    uint64_t v = store_next_version(c, t->raw != NULL ? item_load_version(t->raw) : 0);

    if (it != NULL) {
        item_change_bits(it, 0, ITEM_TOMBSTONE);
        item_store_version(it, v);
        if (txn_link(t, it, item_age_stamp(&c->store->age, c->sec), NULL)) {
            return;
        }
    }
    if (t->raw != NULL) {
        txn_unlink_raw(t);
    }
    tombstone_gc_note(c, t->hash, &(struct store_record){ .key = t->key, .version = v });
    metric_add(c->metrics, M_TOMBSTONES_PURGED, 1);
    t->gone = v;
}

void
store_remove(struct store_txn *t)
{
    store_remove_as(t, KEY_FATE_DELETED);
}

void
store_remove_as(struct store_txn *t, enum key_fate_kind cause)
{
    assert(t->bucket != NULL);
    if (t->old != NULL || (t->raw != NULL && !meta_is_deletion(item_meta(t->raw)))) {
        removal_causes_add(&t->ctx->store->causes, t->hash, cause, t->ctx->sec);
    }
    t->gone = 0;
    if (t->ctx->store->config.tombstone_life != 0) {
        txn_bury(t);
    } else if (t->raw != NULL) {
        txn_unlink_raw(t);
    }
    t->changed = true;
    t->found = STORE_MISS;
}

void
store_mark(struct store_txn *t, bool stale, bool win_sent)
{
    assert(t->bucket != NULL && t->old != NULL);
    item_change_bits(t->old, ITEM_STALE | ITEM_WIN_SENT,
                     (stale ? (uint32_t)ITEM_STALE : 0) | (win_sent ? (uint32_t)ITEM_WIN_SENT : 0));
    t->changed = true;
    t->hit.stale = stale;
    t->hit.win_sent = win_sent;
}
