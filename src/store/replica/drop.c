/*
 * drop.c - drops a state of a key on behalf of replication, and notes that it has existed.
 *
 * A state is a version and the rank of its last touch (store/touch_rank.h).  Tested in
 * t/unit/node/replication/record_drop.c.
 */
#include "base/num.h"
#include "store/store_impl.h"
#include "store/store_pools.h"

#include <assert.h>

/* Returns <0, 0 or >0 if the linked item has an earlier state than r, the same or a later one. */
static int
raw_order(const struct store_txn *t, const struct store_record *r)
{
    uint64_t version = item_load_version(t->raw);

    return version != r->version
               ? num_order(version, r->version)
               : num_order(item_ext(t->raw, item_meta(t->raw)).touches, r->touches);
}

static bool
raw_must_go(const struct store_txn *t, const struct store_record *r, enum store_drop_cause cause)
{
    bool is_unverified = meta_is_unverified(item_meta(t->raw));

    if (cause == STORE_DROP_HANDED_OFF) {
        return is_unverified && raw_order(t, r) <= 0;
    }
    if (is_unverified) { /* that very state may yet be confirmed */
        return raw_order(t, r) < 0;
    }
    return cause == STORE_DROP_ENDED ? raw_order(t, r) <= 0 : merge_compare(t, r) < 0;
}

static bool
txn_hand_off(struct store_txn *t, const struct store_record *r)
{
    struct gone_list *log = &t->ctx->gone;
    uint32_t logged = log->count;

    if (t->raw == NULL || !raw_must_go(t, r, STORE_DROP_HANDED_OFF)) {
        return false;
    }
    store_forget_as(t, KEY_FATE_DROPPED); /* the value lives on, so no note may doubt it */
    if (log->count > logged) {
        log->gone[logged].is_learned = true;
    }
    return true;
}

static bool
txn_outdate(struct store_txn *t, const struct store_record *r, enum store_drop_cause cause)
{
    struct store_ctx *c = t->ctx;

    if (t->raw == NULL) {
        if (key_fate_is_cause(removal_causes_find(&c->store->causes, t->hash).kind)) {
            explain_note(c, t->hash, KEY_FATE_DROPPED); /* that cause was of an earlier value */
        }
    } else if (raw_must_go(t, r, cause)) {
        store_forget(t);
    }
    tombstone_gc_note(c, t->hash, r);
    return true;
}

static bool
state_decline(struct store_ctx *c, uint64_t hash, const struct store_record *r)
{
    struct store_txn t;

    if (store_pool_is_reserved(c->store, r->key)) {
        return false;
    }
    store_observe_version(c, r->version);
    store_lock_any(c, r->key, hash, &t);
    bool is_absent = t.raw == NULL;

    if (is_absent) {
        tombstone_gc_note(c, hash, r);
    }
    store_unlock(&t);
    return is_absent;
}

bool
store_drop_record(struct store_ctx *c, const struct store_record *r, enum store_drop_cause cause)
{
    uint64_t hash = store_hash(r->key);
    struct store_txn t;

    assert(r->version != 0);
    if (cause != STORE_DROP_HANDED_OFF && store_is_future(c, r->version)) {
        return false; /* store_merge() would have rejected it */
    }
    if (cause == STORE_DROP_DECLINED) {
        return state_decline(c, hash, r);
    }
    store_lock_fields(c, r->key, hash, &t);
    bool ret = cause == STORE_DROP_HANDED_OFF ? txn_hand_off(&t, r) : txn_outdate(&t, r, cause);

    store_unlock(&t);
    return ret;
}

struct store_record
store_tombstone_for(const struct store_ctx *c, const struct store_record *r, enum store_bound bound)
{
    struct store_record ret = store_tombstone_over(c, r->key, r->version);

    assert(r->version != 0);
    if (bound == STORE_THIS_STATE) { /* a tombstone wins a tie */
        ret.version = r->version;
        ret.touches = r->touches;
    } else {
        ret.version = r->version > 1 ? r->version - 1 : r->version;
    }
    return ret;
}
