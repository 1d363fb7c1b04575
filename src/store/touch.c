/*
 * touch.c - changes the expiry time of an item.
 *
 * Tested in t/unit/store/touch.c.
 */
#include "store/compress/compressed_item.h"
#include "store/flash/stub_layout.h"
#include "store/store_impl.h"
#include "store/touch_rank.h"
#include <assert.h>

/* Gives t->raw room for an expiry time. Returns false if out of memory, or if it is corrupt. */
static bool
raw_extend(struct store_txn *t)
{
    struct store_ctx *c = t->ctx;
    uint32_t meta = item_meta(t->raw);
    bool is_hidden = t->old == NULL, ret;

    if (meta & ITEM_HAS_EXT) {
        return true;
    }
    if (item_is_stub(&c->store->slab, t->raw, meta)) {
        return stub_extend(t);
    }
    if ((meta & ITEM_COMPRESSED) && c->decoded != t->raw) {
        c->decoded = compressed_item_decode_locked(c, t->raw, c->plain) ? t->raw : NULL;
        if (c->decoded == NULL) {
            return false;
        }
    }
    t->old = t->raw;
    store_fill_hit(c, t->old, &t->hit);
    ret = store_reshape(t, store_old_value(t), ITEM_HAS_EXT);
    t->old = is_hidden ? NULL : t->old;
    return ret;
}

bool
touch_apply(struct store_txn *t, uint32_t expires, uint32_t touches)
{
    struct store_ctx *c = t->ctx;
    struct item_ext was = item_ext(t->raw, item_meta(t->raw));

    if (was.expires == expires && was.touches == touches) {
        return true;
    }
    if (!raw_extend(t)) {
        return false;
    }
    struct item *it = t->raw;
    struct item_ext x = item_ext(it, item_meta(it));

    stub_note_expiry(c->store, it, x.expires, expires);
    x.expires = expires;
    x.touches = (uint16_t)touches;
    item_set_ext(it, item_meta(it), x);
    if ((item_meta(it) & ITEM_TEMP) && !evict_is_temporary(c, expires)) {
        item_change_bits(it, ITEM_TEMP, 0);
        tally_add(&c->tallies[item_class(c->store, it)].items_temp, -1);
    }
    reclaim_note(c->store, it, expires);
    if (t->old != NULL) {
        store_fill_hit(c, it, &t->hit);
    }
    return true;
}

bool
store_set_expiry(struct store_txn *t, uint32_t expires)
{
    assert(t->bucket != NULL && t->old != NULL);
    uint32_t meta = item_meta(t->old), next = item_ext(t->old, meta).touches + 1u;
    bool is_apart = atomic_load_explicit(&t->ctx->store->kept_since, memory_order_relaxed) != 0;

    /* A node that is out of reach may have given the item another expiry time meanwhile. */
    if (expires == t->hit.expires &&
        (!is_apart || touch_rank_at(t->ctx->wall, t->hit.version) < next)) {
        return true;
    }
    uint32_t rank = touch_rank_at(t->ctx->wall, t->hit.version);

    rank = rank > next ? rank : next;
    /* The rank must not wrap. A value on flash is bound to its version, so it keeps the last. */
    if (rank > UINT16_MAX && store_txn_place(t) != 0) {
        rank = UINT16_MAX;
    } else if (rank > UINT16_MAX) {
        if (!store_new_version(t, item_own_cas(t->old, meta))) {
            return false;
        }
        rank = 0;
    }
    if (!touch_apply(t, expires, rank)) {
        return false;
    }
    t->changed = true;
    return true;
}

bool
touch_merge(struct store_txn *t, const struct store_record *r)
{
    uint32_t meta = t->raw != NULL ? item_meta(t->raw) : 0;

    return t->raw != NULL && !meta_is_deletion(meta) && item_load_version(t->raw) == r->version &&
           (r->touches > item_ext(t->raw, meta).touches ||
            (r->touches == UINT16_MAX && r->expires > item_ext(t->raw, meta).expires + 1)) &&
           touch_apply(t, r->expires, r->touches);
}

bool
store_merge_touch(struct store_ctx *c, const struct store_record *record)
{
    struct store_txn t;

    store_lock_any(c, record->key, store_hash(record->key), &t);
    bool ret = touch_merge(&t, record);

    if (ret && meta_is_leftover(item_meta(t.raw))) {
        verify_set_marks(c, t.raw, 0);
    }
    if (ret && record->is_new) {
        standing_raise(&t, &(struct store_record){ .standing = STORE_KEPT, .is_new = true });
    }
    store_unlock(&t);
    return ret;
}
