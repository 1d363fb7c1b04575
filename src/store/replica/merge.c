/*
 * merge.c - merges records into the store and resolves conflicts by version.
 */
#include "store/compress/compressed_item.h"
#include "store/compress/packed_value.h"

#include <assert.h>

uint32_t
merge_marks(const struct store_record *r)
{
    return r->tombstone ? (uint32_t)ITEM_TOMBSTONE
                        : (r->stale ? (uint32_t)ITEM_STALE : 0) |
                              (r->win_sent ? (uint32_t)ITEM_WIN_SENT : 0);
}

static uint64_t
value_rank(struct store_ctx *c, struct item *it)
{
    struct value_cursor v;
    size_t n;
    struct hash_stream h;

    if (meta_is_packed(item_meta(it))) { /* any record replaces a corrupt one */
        return packed_value_is_intact(c->store, it) ? packed_value_hash(c->store, it) : 0;
    }
    if (item_meta(it) & ITEM_COMPRESSED) {
        c->decoded = NULL;
        n = item_plain_size(&c->store->slab, it, item_meta(it));
        return compressed_item_decode_locked(c, it, c->plain) ? hash_bytes(c->plain, n) : 0;
    }
    hash_stream_init(&h);
    value_cursor_init(&v, c->store, it);
    for (void *p; (p = value_cursor_span(&v, c->store, &n)) != NULL;
         value_cursor_advance(&v, c->store, n)) {
        hash_stream_add(&h, p, n);
    }
    return hash_stream_end(&h);
}

int
merge_compare(const struct store_txn *t, const struct store_record *r)
{
    uint64_t have = item_load_version(t->raw);
    uint16_t touches = item_ext(t->raw, item_meta(t->raw)).touches;
    uint32_t marks = item_meta(t->raw) & ITEM_MARKS, theirs = merge_marks(r);

    if (have != r->version) {
        return have > r->version ? 1 : -1;
    }
    if (touches != r->touches) {
        return touches > r->touches ? 1 : -1;
    }
    return marks > theirs ? 1 : marks < theirs ? -1 : 0;
}

/* True if the linked item is at least as new as the record. */
static bool
raw_wins(struct store_ctx *c, const struct store_txn *t, const struct store_record *r)
{
    int order = merge_compare(t, r);

    if (order != 0 || r->tombstone || item_is_stub(&c->store->slab, t->raw, item_meta(t->raw))) {
        return order >= 0;
    }
    return value_rank(c, t->raw) >=
           (r->item != NULL ? value_rank(c, r->item) : hash_bytes(r->value.ptr, r->value.len));
}

static struct store_spec
record_spec(const struct store_record *r)
{
    return (struct store_spec){ .key = r->key,
                                .value_len = (uint32_t)r->value.len,
                                .client_flags = r->client_flags,
                                .expires = r->expires,
                                .cas = r->cas,
                                .key_binary = r->key_binary };
}

static struct item *
record_item(struct store_ctx *c, const struct store_record *r)
{
    struct store_spec spec = record_spec(r);
    struct item *it = item_make(c, &spec, r->touches != 0 ? ITEM_HAS_EXT : 0);

    if (it != NULL) {
        item_write(c, it, 0, r->value.ptr, r->value.len);
    }
    return it;
}

static void
record_finish(struct item *it, const struct store_record *r)
{
    uint32_t meta = item_meta(it);

    item_change_bits(it, 0, merge_marks(r));
    item_store_version(it, r->version);
    if (meta & ITEM_HAS_EXT) {
        struct item_ext x = item_ext(it, meta);
        x.touches = (uint16_t)(r->touches < UINT16_MAX ? r->touches : UINT16_MAX);
        x.expires = r->import == STORE_IMPORT_REGION ? r->expires : x.expires;
        item_set_ext(it, meta, x);
    }
}

/* Stores the record. Returns false if it is dead, or out of memory. */
static bool
txn_take(struct store_txn *t, struct store_record *r)
{
    struct store_ctx *c = t->ctx;

    if (item_judge(c->store, c->sec, r->version, r->expires, 0) != STORE_HIT ||
        (r->tombstone && !tombstone_gc_has_room(c->store))) {
        return false;
    }
    struct item *it = r->item != NULL ? r->item : record_item(c, r);
    r->item = NULL;
    if (it == NULL) {
        return false;
    }
    record_finish(it, r);
    return store_link(t, it, r);
}

/* Decides on a record for an absent or unverified key. */
static enum store_merged
txn_judge_new(const struct store_txn *t, struct store_record *r)
{
    struct store_ctx *c = t->ctx;

    if (prefix_rules_kill(&c->store->prefixes, r->key, r->version)) {
        return STORE_OLDER; /* as if the key had a tombstone */
    }
    if (t->raw != NULL) {
        uint64_t have = item_load_version(t->raw);
        bool is_touched = have == r->version && !r->outranks_touches && !r->tombstone &&
                          !meta_is_deletion(item_meta(t->raw)) &&
                          item_ext(t->raw, item_meta(t->raw)).touches > r->touches;

        return (have > r->version || is_touched) && have > c->store->lone_until ? STORE_OLDER
                                                                                : STORE_MERGED;
    }
    if (r->only_over) {
        tombstone_gc_note(c, t->hash, r);
        return STORE_OLDER;
    }
    enum tombstone_gc_verdict verdict = tombstone_gc_judge_transit(c, t->hash, r);
    r->in_doubt = verdict == RECORD_IN_DOUBT && (r->ignores & STORE_DOUBTS_OWN) != 0;
    if (verdict == RECORD_CURRENT || r->in_doubt) {
        return STORE_MERGED;
    }
    if (r->tombstone) {
        return STORE_OLDER;
    }
    metric_add(c->metrics, M_PURGED_RECORDS, 1);
    return STORE_PURGED;
}

enum store_merged
merge_decide(const struct store_txn *t, struct store_record *r)
{
    const struct store_ctx *c = t->ctx;
    bool lives = item_judge(c->store, c->sec, r->version, r->expires, 0) == STORE_HIT;

    return lives ? txn_judge_new(t, r) : STORE_REFUSED;
}

static enum store_merged
txn_merge(struct store_txn *t, struct store_record *r)
{
    bool held = t->raw != NULL && !meta_is_unverified(item_meta(t->raw));

    if (held && raw_wins(t->ctx, t, r)) {
        standing_raise(t, r);
        return STORE_OLDER;
    }
    enum store_merged ret = held ? STORE_MERGED : txn_judge_new(t, r);
    if (ret != STORE_MERGED) {
        return ret;
    }
    bool had_value = r->tombstone && t->raw != NULL && !meta_is_deletion(item_meta(t->raw));
    bool is_stored = txn_take(t, r);
    if (r->tombstone ? had_value || explain_may_be_elsewhere(t->ctx, t->hash) : !is_stored) {
        explain_note_record(t->ctx, t->hash, r);
    }
    if (is_stored) {
        if (!held && !r->tombstone) {
            removals_on_stored(&t->ctx->store->removals, t->hash, r->version, r->touches);
        }
        return ret;
    }
    /* Older versions must neither stay visible nor return. */
    if (t->raw != NULL) {
        store_forget_as(t, KEY_FATE_NONE);
    }
    tombstone_gc_note(t->ctx, t->hash, r);
    metric_add(t->ctx->metrics, M_TOMBSTONES_PURGED,
               r->tombstone && t->ctx->store->config.tombstone_life != 0);
    t->gone = r->version;
    return r->tombstone ? STORE_MERGED : STORE_REFUSED;
}

/* Returns STORE_MERGED if a record from outside the cluster may be merged like any other. */
static enum store_merged
txn_judge_import(const struct store_txn *t, struct store_record *r)
{
    struct store *s = t->ctx->store;
    bool is_held = t->raw != NULL && !meta_is_unverified(item_meta(t->raw)) &&
                   item_load_version(t->raw) >= r->version;

    if (r->import != STORE_IMPORT_REGION) {
        r->as_of = r->version + 1; /* evictions of its own batch cast no doubt */
    }
    enum tombstone_gc_verdict verdict = tombstone_gc_judge(s, t->hash, r);

    if (verdict == RECORD_OUTDATED) {
        return STORE_OLDER;
    }
    if (r->import == STORE_IMPORT_TRUSTED) {
        return STORE_MERGED;
    }
    if (r->import == STORE_IMPORT_REGION) {
        bool has_value = t->raw != NULL && !meta_is_deletion(item_meta(t->raw));

        r->ignores = STORE_DOUBTS_OWN; /* those that matter are in the verdict */
        return verdict == RECORD_IN_DOUBT && !has_value ? STORE_PURGED : STORE_MERGED;
    }
    /* A client that has found no key must not get the value later, without its change. */
    enum tombstone_gc_verdict miss = tombstone_gc_judge(s, t->hash ^ REMOVALS_MISS_BITS, r);

    if (is_held || miss == RECORD_OUTDATED || store_is_flushed(s, r->key, r->version)) {
        return STORE_OLDER;
    }
    bool has_doubt = verdict == RECORD_IN_DOUBT || miss == RECORD_IN_DOUBT ||
                     r->version < s->removals.lost || r->import == STORE_IMPORT_DOUBTFUL;

    return has_doubt ? STORE_PURGED : STORE_MERGED;
}

enum store_merged
store_merge_lock(struct store_ctx *c, struct store_record *record, struct store_txn *t)
{
    enum store_merged ret = STORE_FUTURE;

    assert(record->version != 0 && record->pinned == NULL);
    if (store_is_future(c, record->version)) {
        metric_add(c->metrics, M_VERSIONS_REFUSED, 1);
    } else {
        store_observe_version(c, record->version);
        store_lock_fields(c, record->key, store_hash(record->key), t);
        ret = record->import == STORE_NO_IMPORT ? STORE_MERGED : txn_judge_import(t, record);
        ret = ret == STORE_MERGED ? txn_merge(t, record) : ret;
        t->changed = ret == STORE_MERGED;
    }
    store_drop(c, record->item);
    record->item = NULL;
    return ret;
}

enum store_merged
store_merge(struct store_ctx *c, struct store_record *record)
{
    struct store_txn t;
    enum store_merged ret = store_merge_lock(c, record, &t);

    if (ret != STORE_FUTURE) {
        store_unlock(&t);
    }
    return ret;
}

bool
store_drop_foreign(struct store_ctx *c, struct slice key, uint64_t hash, uint64_t newest)
{
    struct store_txn t;
    bool ret;

    store_lock_fields(c, key, hash, &t);
    ret = t.raw != NULL && item_load_version(t.raw) <= newest;
    if (ret) {
        store_forget(&t);
    }
    store_unlock(&t);
    return ret;
}
