/*
 * verify.c - hides records that may be outdated until they have been compared with their primary's.
 *
 * Such an unverified record counts as absent for clients.  An older record does not replace it.  It
 * becomes visible again if the primary confirms its version, or if this node becomes the primary.
 * Otherwise the node offers it to the primary (node/replication/resync/handoff.h).
 *
 * An unverified value has the marks TOMBSTONE and STALE, which no other item has together; an
 * unverified deletion has WIN_SENT too.  The former marks are lost, so a value that a client had
 * marked becomes a deletion.
 */
#include "store/compress/compressed_item.h"
#include "types/record.h"

#include <assert.h>

void
verify_set_marks(struct store_ctx *c, struct item *it, uint32_t marks)
{
    bool is_unlisted = stub_is_unlisted(c->store, it);

    item_count(c, it, -1);
    item_change_bits(it, ITEM_MARKS, marks);
    item_count(c, it, 1);
    if (is_unlisted) {
        stub_note_expiry(c->store, it, 0, 1);
    }
    slab_note_plain(&c->store->slab, it, item_meta(it)); /* the compressor skips unverified items */
}

bool
store_mark_unverified(struct store_ctx *c, struct slice key, uint64_t hash, uint64_t newest)
{
    struct store_txn t;

    store_lock_fields(c, key, hash, &t);
    bool ret = t.raw != NULL && !meta_is_unverified(item_meta(t.raw)) &&
               item_load_version(t.raw) <= newest;
    if (ret) {
        atomic_fetch_add_explicit(&c->store->unverified_total, 1, memory_order_release);
        verify_set_marks(c, t.raw, item_meta(t.raw) & ITEM_MARKS ? ITEM_MARKS : ITEM_UNVERIFIED);
    }
    store_unlock(&t);
    return ret;
}

/* True if the hidden item has the record's value and marks, and now its expiry time too. */
static bool
raw_takes(struct store_txn *t, const struct store_record *r)
{
    const struct store *s = t->ctx->store;
    uint32_t meta = item_meta(t->raw);
    struct item_ext x = item_ext(t->raw, meta);

    if (item_load_version(t->raw) != r->version || merge_marks(r) != 0 || meta_is_deletion(meta) ||
        item_plain_size(&s->slab, t->raw, meta) != r->value.len || stub_is_unreadable(s, t->raw)) {
        return false;
    }
    /* Two clocks may round an expiry time differently. */
    return (x.touches == r->touches && x.expires - r->expires + 1 <= 2) ||
           touch_apply(t, r->expires, r->touches);
}

/* Makes a leftover an item if the record would be stored and equals it.  Else removes it. */
static bool
leftover_confirm(struct store_txn *t, struct store_record *r)
{
    struct store_txn absent = *t;

    absent.raw = NULL;
    if (merge_decide(&absent, r) != STORE_MERGED || r->in_doubt || !raw_takes(t, r)) {
        store_forget(t);
        return false;
    }
    verify_set_marks(t->ctx, t->raw, 0);
    item_age_set_seen(&t->ctx->store->age, t->raw, item_meta(t->raw), standing_seen(t->ctx, r));
    metric_add(t->ctx->metrics, M_CONFIRMED, 1);
    return true;
}

static enum store_merged
txn_confirm(struct store_txn *t, struct store_record *r)
{
    if (t->raw != NULL && meta_is_leftover(item_meta(t->raw)) && leftover_confirm(t, r)) {
        return STORE_MERGED;
    }
    if (t->raw != NULL && !meta_is_unverified(item_meta(t->raw))) {
        if ((item_meta(t->raw) & ITEM_MARKS) == merge_marks(r) && touch_merge(t, r) &&
            !r->is_bulk && r->standing != STORE_SPARE) {
            item_age_set_seen(&t->ctx->store->age, t->raw, item_meta(t->raw),
                              standing_seen(t->ctx, r));
        }
        standing_raise(t, r);
        return merge_compare(t, r) >= 0 ? STORE_OLDER : STORE_MISSING;
    }
    enum store_merged ret = merge_decide(t, r);
    if (ret != STORE_MERGED) {
        return ret;
    }
    if (t->raw == NULL) {
        return STORE_MISSING;
    }
    /* The item keeps its age, unless it has missed a touch. */
    r->is_new = r->is_new && r->touches != item_ext(t->raw, item_meta(t->raw)).touches;
    if (!raw_takes(t, r)) {
        return STORE_MISSING;
    }
    verify_set_marks(t->ctx, t->raw, 0);
    standing_raise(t, r);
    metric_add(t->ctx->metrics, M_CONFIRMED, 1);
    return ret;
}

enum store_merged
store_verify(struct store_ctx *c, const struct store_record *record)
{
    struct store_record copy = *record;
    struct store_txn t;

    assert(record->version != 0 && !record->tombstone);
    if (store_is_future(c, record->version)) {
        return STORE_FUTURE;
    }
    store_observe_version(c, record->version);
    store_lock_any(c, record->key, store_hash(record->key), &t);
    enum store_merged ret = txn_confirm(&t, &copy);
    store_unlock(&t);
    return ret;
}

uint64_t
store_unverified_total(const struct store *s)
{
    return atomic_load_explicit(&s->unverified_total, memory_order_acquire);
}

int64_t
store_unverified(const struct store *s)
{
    return atomic_load_explicit(&s->unverified, memory_order_relaxed);
}

/* -- offers ------------------------------------------------------------------------------------ */

static bool
txn_is_unverified(const struct store_txn *t)
{
    return t->raw != NULL && meta_is_unverified(item_meta(t->raw));
}

/* This node's doubts do not count: a newer record would have replaced the unverified one. */
static bool
txn_may_be_outdated(const struct store_txn *t, uint64_t as_of)
{
    struct store_record r = { .key = t->key,
                              .version = item_load_version(t->raw),
                              .touches = item_ext(t->raw, item_meta(t->raw)).touches,
                              .as_of = as_of,
                              .ignores = STORE_DOUBTS_OWN };

    return tombstone_gc_judge(t->ctx->store, t->hash, &r) != RECORD_CURRENT;
}

bool
store_revive(struct store_ctx *c, struct slice key, uint64_t hash, uint64_t as_of)
{
    struct store_txn t;

    store_lock_fields(c, key, hash, &t);
    bool ret = txn_is_unverified(&t);
    if (ret && meta_is_deletion(item_meta(t.raw))) {
        verify_set_marks(c, t.raw, ITEM_TOMBSTONE);
    } else if (ret && txn_may_be_outdated(&t, as_of)) {
        store_forget(&t);
        ret = false;
    } else if (ret) {
        verify_set_marks(c, t.raw, 0);
    }
    store_unlock(&t);
    return ret;
}

void
store_keep_unverified(struct store_ctx *c, struct slice key, uint64_t hash, uint64_t version)
{
    struct store_txn t;

    store_lock_fields(c, key, hash, &t);
    if (txn_is_unverified(&t) && item_load_version(t.raw) == version &&
        !meta_is_deletion(item_meta(t.raw))) {
        if (txn_may_be_outdated(&t, UINT64_MAX) || stub_is_unreadable(c->store, t.raw)) {
            store_forget(&t);
        } else {
            verify_set_marks(c, t.raw, 0);
            metric_add(c->metrics, M_CONFIRMED, 1);
        }
    }
    store_unlock(&t);
}

static enum store_merged
txn_judge_offer(const struct store_txn *t, const struct store_record *r)
{
    struct store_ctx *c = t->ctx;
    enum store_found found = item_judge(c->store, c->sec, r->version, r->expires, 0);

    if (t->raw != NULL && item_load_version(t->raw) >= r->version) {
        return STORE_OLDER;
    }
    /* Invariant: an older tombstone vouches for no value.  A repair may have put it over a still
     * older value, after the key's newest record was gone. */
    if (t->raw != NULL && (r->tombstone || !meta_is_deletion(item_meta(t->raw)))) {
        return STORE_MISSING;
    }
    if (prefix_rules_kill(&c->store->prefixes, r->key, r->version)) {
        return STORE_REFUSED;
    }
    if (found != STORE_HIT) {
        return STORE_REFUSED;
    }
    return tombstone_gc_judge(c->store, t->hash, r) == RECORD_CURRENT ? STORE_MISSING
                                                                      : STORE_PURGED;
}

enum store_merged
store_decide_handoff(struct store_ctx *c, const struct store_record *record)
{
    struct store_txn t;

    if (store_is_future(c, record->version)) {
        return STORE_FUTURE;
    }
    store_observe_version(c, record->version);
    store_lock_fields(c, record->key, store_hash(record->key), &t);
    enum store_merged ret = txn_judge_offer(&t, record);
    store_unlock(&t);
    return ret;
}

struct store_record
store_tombstone_over(const struct store_ctx *c, struct slice key, uint64_t version)
{
    return (struct store_record){ .key = key,
                                  .version = version < RECORD_VERSION_MAX ? version + 1 : version,
                                  .expires = c->sec + TUNED(c->store, tombstone_life),
                                  .tombstone = true };
}

void
store_offer_tombstone(struct store_ctx *c, struct store_record tombstone)
{
    uint64_t hash = store_hash(tombstone.key);

    assert(tombstone.tombstone);
    tombstone.as_of = UINT64_MAX; /* the note of a newer record must not reject it */
    if (store_merge(c, &tombstone) == STORE_MERGED) {
        (void)store_mark_unverified(c, tombstone.key, hash, tombstone.version);
        explain_note(c, hash, KEY_FATE_DROPPED); /* no client has deleted the key */
    }
}
