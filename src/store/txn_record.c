/*
 * txn_record.c - describes the result of a transaction as a record for replication.
 */
#include "store/evict/evict_rank.h"
#include "store/store_impl.h"

#include <assert.h>

void
store_describe(const struct store *s, const struct item *it, struct store_record *ret)
{
    uint32_t meta = item_meta(it), seen = item_age_seen(&s->age, it, meta);
    uint32_t now = atomic_load_explicit(&s->now, memory_order_relaxed);
    struct item_ext x = item_ext(it, meta);

    *ret = (struct store_record){
        .client_flags = item_flags(it, meta),
        .expires = x.expires,
        .touches = x.touches,
        .version = item_load_version(it),
        .cas = item_own_cas(it, meta),
        .tombstone = (meta & ITEM_TOMBSTONE) != 0,
        .stale = (meta & ITEM_STALE) != 0,
        .win_sent = (meta & ITEM_WIN_SENT) != 0,
        .key_binary = (meta & ITEM_KEY_BINARY) != 0,
        .accessed = item_age_second(seen, now),
        .fetched = seen_is_fetched(seen),
        .standing = seen_is_spare(seen) ? STORE_SPARE : STORE_WRITTEN,
        .frequency = seen & SEEN_FREQ_MASK,
        .is_new = !seen_is_spare(seen) && evict_rank_age(s, it, seen, now) <= evict_rank_window(s),
        .size = item_total_bytes(s, it),
    };
}

/* Returns a version for a delete without a tombstone; later writes of all threads exceed it. */
static uint64_t
absence_version(struct store_txn *t)
{
    uint64_t v = store_next_version(t->ctx, t->raw != NULL ? item_load_version(t->raw) : 0);

    store_note_removed(t->ctx, v);
    return v;
}

static struct store_record
absence_record(const struct store_txn *t, uint64_t version)
{
    unsigned life = TUNED(t->ctx->store, tombstone_life);

    return (struct store_record){ .key = t->key,
                                  .expires = t->ctx->sec + (life != 0 ? life : 1),
                                  .version = version,
                                  .tombstone = true };
}

bool
store_txn_record(struct store_txn *t, struct store_record *ret)
{
    assert(t->bucket != NULL);
    if (!t->changed) {
        return false;
    }
    if (t->old == NULL) {
        if (t->raw == NULL && t->gone == 0) {
            t->gone = absence_version(t);
        }
        *ret = absence_record(t, t->raw != NULL ? item_load_version(t->raw) : t->gone);
        return true;
    }
    const struct store_hit *h = &t->hit;
    struct item *it = t->old;
    uint32_t meta = item_meta(it);
    /* Set every field, or the compiler zeroes the struct first, at a third of the total cost. */
    *ret = (struct store_record){
        .key = t->key,
        .value = slice_of((const char *)it + meta_value_at(meta), h->value_len),
        .item = NULL,
        .pinned = NULL,
        .client_flags = h->client_flags,
        .expires = h->expires,
        .touches = item_ext(it, meta).touches,
        .version = h->version,
        .cas = item_own_cas(it, meta),
        .tombstone = false,
        .stale = h->stale,
        .win_sent = h->win_sent,
        .key_binary = h->key_binary,
        .only_over = false,
        .as_of = 0,
        .ignores = 0,
        .in_doubt = false,
        .frequency = item_reads(it) & SEEN_FREQ_MASK,
        .standing = STORE_WRITTEN,
        .is_bulk = false,
        .is_dated = false,
        .is_new = false,
        .outranks_touches = false,
        .accessed = 0,
        .size = 0,
        .fetched = false,
        .place = 0,
    };
    if (meta & ITEM_IS_BIG) {
        store_fetch(t);
        ret->value.ptr = NULL;
        ret->pinned = t->hit.pinned;
    } else if (meta & ITEM_COMPRESSED) {
        ret->place = store_txn_place(t);
        ret->value = ret->place != 0 ? slice_of(NULL, h->value_len) : store_old_value(t);
    }
    return true;
}

bool
store_txn_record_plain(const struct store_txn *t, struct store_plain *ret)
{
    const struct item *it = t->old;

    assert(t->bucket != NULL);
    if (!t->changed || it == NULL) {
        return false;
    }
    uint32_t meta = item_meta(it);
    if (meta & (ITEM_LAYOUT | ITEM_MARKS | ITEM_KEY_BINARY | ITEM_COMPRESSED)) {
        return false;
    }
    *ret = (struct store_plain){
        .bytes = (const char *)it + meta_key_at(meta),
        .key_len = meta_key_len(meta),
        .value_len = item_size(it, meta),
        .version = item_load_version(it),
        .frequency = item_reads(it) & SEEN_FREQ_MASK,
    };
    return true;
}

uint64_t
store_txn_miss_version(struct store_txn *t)
{
    assert(t->bucket != NULL && t->old == NULL && !t->changed);
    return store_next_version(t->ctx, 0);
}

bool
store_txn_absent_record(struct store_txn *t, struct store_record *ret)
{
    assert(t->bucket != NULL);
    if (t->old != NULL || t->changed) {
        return false;
    }
    *ret = absence_record(t, absence_version(t));
    ret->only_over = true;
    tombstone_gc_note(t->ctx, t->hash, ret); /* a replica may miss the record */
    return true;
}
