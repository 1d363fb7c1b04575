/*
 * scan.c - iterates over all items by bucket (replication, snapshots, dumps) or by slab class.
 *
 * Tested in t/unit/store/store.c and corners.c.
 */
#include "store/compress/compressed_item.h"
#include "store/compress/unfolding.h"
#include "store/item_lock.h"

#include <limits.h>

/* An item copied or pinned under the bucket lock, for the callback after unlocking. */
struct shown {
    unsigned wanted; /* input: enum store_scan_kind */
    bool corrupt;
    struct store_record record;
    unsigned kind; /* a bit of enum store_scan_kind; 0: it is dead */
    uint64_t key[34];
    uint64_t value[ITEM_BIG / 8 + 2];
};

/* Returns false if the item is corrupt.  Bucket locked. */
static bool
shown_take_value(struct store_ctx *c, struct item *it, struct shown *ret)
{
    uint32_t meta = item_meta(it);

    if ((meta & ITEM_COMPRESSED) && (ret->wanted & STORE_NO_DECOMPRESSION)) {
        return true;
    }
    if ((meta & ITEM_COMPRESSED) && !(meta & ITEM_IS_BIG)) {
        ret->record.value.ptr = (char *)ret->value;
        return compressed_item_decode_locked(c, it, (char *)ret->value);
    }
    if (meta & ITEM_IS_BIG) {
        atomic_fetch_add_explicit(&item_big(it)->refs, 1, memory_order_relaxed);
        ret->record.pinned = it;
    } else {
        ret->record.value.ptr =
            item_get_bytes(it, meta_value_at(meta), item_size(it, meta), ret->value);
    }
    return true;
}

/* Bucket locked. */
static void
shown_take(struct store_ctx *c, struct item *it, struct shown *ret)
{
    struct store *s = c->store;
    uint32_t meta = item_meta(it), n = meta_key_len(meta), at = meta_key_at(meta);

    ret->corrupt = false;
    store_describe(s, it, &ret->record);
    ret->record.class_id = slab_shown_class(&s->slab, it, meta);
    ret->record.key = slice_of(item_get_bytes(it, at, n, ret->key), n);
    ret->kind = meta_is_unverified(meta) ? STORE_UNVERIFIED : STORE_VERIFIED;
    if (item_is_stub(&s->slab, it, meta) && !meta_is_deletion(meta)) {
        ret->record.place = stub_place(it, meta);
        ret->kind = meta_is_leftover(meta) ? STORE_LEFTOVERS : ret->kind;
    }
    if (item_is_dead(c, it)) {
        ret->kind = 0;
        /* a copy of the store lacks it */
        tombstone_gc_note_item(c, it);
    }
    if (meta & ITEM_TOMBSTONE) {
        ret->record.tombstone = meta_is_deletion(meta);
        ret->record.stale = ret->record.win_sent = false;
    }
    if (ret->record.tombstone) {
        if (ret->record.expires <= c->sec + 1) { /* the receiver must keep it too */
            ret->record.expires = c->sec + TUNED(s, tombstone_life);
        }
        return;
    }
    ret->record.value = slice_of(NULL, item_plain_size(&s->slab, it, meta));
    if ((ret->kind & ret->wanted) && !(ret->wanted & STORE_NO_VALUES) && ret->record.place == 0 &&
        !shown_take_value(c, it, ret)) {
        ret->corrupt = true;
        ret->kind = 0;
        tombstone_gc_note_item(c, it);
    }
}

static void
shown_give(struct store_ctx *c, struct shown *one, store_scan_fn *each, void *arg)
{
    one->record.as_of = store_settled_version(c);
    each(arg, &one->record);
    if (one->record.pinned != NULL) {
        store_unpin(c, one->record.pinned);
    }
}

#define CHAIN_END UINT_MAX
#define AHEAD     2 /* buckets */
#define LINKS_AHEAD 2 /* ... of their chains */
#define WALK_CHUNKS 64u /* per call of store_walk_class() */

_Static_assert(STORE_GROUP_SHIFT == SLOT_TAG_SHIFT + 4, "the high half of a tag is the group");

/* Returns the handle in slot i; 0 if it is empty, or if a scan of these kinds skips its group. */
static inline uint64_t
slot_wanted(const struct bucket *b, unsigned i, unsigned kinds)
{
    return kinds >> 16 >> (bucket_tag(b, i) >> 4) & 1 ? 0 : bucket_handle(b, i);
}

/*
 * The last item of a bucket's chain before its n-th slot, counted from 1; returns the number of its
 * slot, 0: there is none.  Bucket locked.
 */
static unsigned
bucket_before(struct store_ctx *c, struct bucket *b, unsigned n, struct shown *ret)
{
    struct store *s = c->store;
    uint64_t found = 0;
    unsigned number = 0;

    for (unsigned at = 1; b != NULL; b = bucket_next(&s->table, b)) {
        for (unsigned i = 0; i < HASHTABLE_SLOTS && at < n; i++, at++) {
            uint64_t handle = slot_wanted(b, i, ret->wanted);
            if (handle != 0) {
                found = handle;
                number = at;
            }
        }
    }
    if (number != 0) {
        shown_take(c, slab_item(&s->slab, found), ret);
    }
    return number;
}

/* Replaces a pinned packed item by its value.  Drops it if that fails, as an eviction would. */
static void
shown_unfold(struct store_ctx *c, struct shown *one)
{
    struct store_record *r = &one->record;
    struct item *packed = r->pinned;

    r->pinned = unfolding_open(c, packed, UNFOLDING_WHOLE);
    if (r->pinned == NULL) {
        if (one->kind != STORE_UNVERIFIED || r->version > c->store->lone_until) {
            tombstone_gc_note(c, store_hash(r->key), r);
        }
        (void)store_drop_foreign(c, r->key, store_hash(r->key), r->version);
        one->kind = 0;
    }
    store_unpin(c, packed);
}

/* Passes the item to each(), or drops it. Bucket not locked. */
static void
shown_end(struct store_ctx *c, struct shown *one, unsigned kinds, store_scan_fn *each, void *arg)
{
    const struct store_record *r = &one->record;
    struct store_txn t;

    if (r->pinned != NULL && meta_is_packed(item_meta(r->pinned))) {
        shown_unfold(c, one);
    }
    if (one->corrupt && store_drop_foreign(c, r->key, store_hash(r->key), r->version)) {
        metric_add(c->metrics, M_COMPRESS_CORRUPT, 1);
    }
    /* The node stays degraded until the last unverified record is gone, and the crawler may never
     * come for a few dead ones.  A snapshot lacks the touch of a dead stub, so a restart would
     * bring that value back with its first expiry time.  Locking a key removes its dead item. */
    if (one->kind == 0 && ((kinds & STORE_ANY) == STORE_UNVERIFIED ||
                           (kinds & STORE_REMOVES_DEAD) || (r->place != 0 && r->touches != 0))) {
        store_lock_fields(c, r->key, store_hash(r->key), &t);
        store_unlock(&t);
    }
    if (one->kind & kinds) {
        shown_give(c, one, each, arg);
    }
}

/*
 * Visits a bucket one item at a time, so that each() runs unlocked. A concurrent change may repeat
 * an item but never hides one: the scan goes backward, and items move only toward the front of the
 * chain or, in a split, to a higher bucket.
 */
static void
scan_bucket(struct store_ctx *c, uint64_t index, unsigned kinds, store_scan_fn *each, void *arg)
{
    struct shown one;
    unsigned n = CHAIN_END;

    one.wanted = kinds;
    for (;;) {
        struct bucket *b = hashtable_lock(&c->store->table, index);
        n = bucket_before(c, b, n, &one);
        bucket_unlock(b);
        if (n == 0) {
            return;
        }
        metric_add(c->metrics, M_SCANNED, 1);
        shown_end(c, &one, kinds, each, arg);
    }
}

void
store_show(struct store_ctx *c, uint64_t hash, unsigned kinds, store_scan_fn *each, void *arg)
{
    struct bucket *b = hashtable_lock(&c->store->table, hash);
    struct item *it = store_find_hash(c->store, b, hash);
    struct shown one;

    one.wanted = kinds;
    if (it != NULL) {
        shown_take(c, it, &one);
    }
    bucket_unlock(b);
    if (it != NULL) {
        shown_end(c, &one, kinds, each, arg);
    }
}

static void
presence_set(void *arg, const struct store_record *r)
{
    *(enum store_presence *)arg = r->tombstone ? STORE_HAS_TOMBSTONE : STORE_HAS_VALUE;
}

enum store_presence
store_presence_of(struct store_ctx *c, uint64_t hash)
{
    enum store_presence ret = STORE_NO_RECORD;

    store_show(c, hash, STORE_ANY | STORE_NO_VALUES, presence_set, &ret);
    return ret;
}

static inline void
items_prefetch(const struct store *s, uint64_t index, unsigned kinds)
{
    const struct hashtable *t = &s->table;
    const struct bucket *b = &t->buckets[index + AHEAD];

    if (index + 2 * AHEAD >= atomic_load_explicit(&t->count, memory_order_acquire)) {
        return;
    }
    __builtin_prefetch(bucket_next(t, b + AHEAD));
    for (int links = 0; b != NULL && links < LINKS_AHEAD; links++, b = bucket_next(t, b)) {
        for (unsigned i = 0; i < HASHTABLE_SLOTS; i++) {
            uint64_t handle = slot_wanted(b, i, kinds);

            if (handle != 0) {
                const char *it = (const char *)slab_item(&s->slab, handle);

                __builtin_prefetch(it);
                __builtin_prefetch(it + 64);
            }
        }
    }
}

void
store_prefetch_after(const struct store *s, uint64_t index)
{
    items_prefetch(s, index, STORE_ANY);
}

bool
store_scan_kinds(struct store_ctx *c, uint64_t *cursor, unsigned budget, unsigned kinds,
                 store_scan_fn *each, void *arg)
{
    struct hashtable *t = &c->store->table;

    for (unsigned i = 0; i < budget; i++) {
        enum hashtable_scan next = hashtable_scan_at(t, cursor);

        if (next == HASHTABLE_SCAN_END) {
            return true;
        }
        if (next == HASHTABLE_SCAN_BUCKET) {
            items_prefetch(c->store, *cursor % HASHTABLE_BUCKETS_MAX, kinds);
            scan_bucket(c, (*cursor)++, kinds, each, arg);
        }
    }
    return hashtable_scan_at(t, cursor) == HASHTABLE_SCAN_END;
}

bool
store_scan(struct store_ctx *c, uint64_t *cursor, unsigned budget, store_scan_fn *each, void *arg)
{
    return store_scan_kinds(c, cursor, budget, STORE_VERIFIED, each, arg);
}

_Static_assert(HASHTABLE_BUCKETS_MAX >> STORE_CURSOR_BUCKET_BITS == 1, "see the header");

unsigned
store_scan_percent(const struct store *s, uint64_t cursor)
{
    uint64_t count = atomic_load(&s->table.count), at = cursor % HASHTABLE_BUCKETS_MAX;

    return at < count ? (unsigned)(at * 100 / count) : 100;
}

/* Takes the item in a chunk of a class; false if it holds no live one.  Class locked. */
static bool
chunk_show_locked(struct store_ctx *c, struct slab_class *k, uint64_t number, struct shown *ret)
{
    struct store *s = c->store;
    char *start = slab_page_start(&s->slab, k->pages[number / k->per_page]);
    struct item *chunk = (struct item *)(void *)(start + number % k->per_page * k->chunk);
    struct item *it = item_lock_item(&s->slab, chunk);
    struct item_lock g;

    if (it == NULL || store_liveness(s, c->sec, it) != STORE_HIT || !item_lock_try(s, it, &g)) {
        return false;
    }
    shown_take(c, it, ret);
    item_unlock(&g);
    return true;
}

bool
store_walk_class(struct store_ctx *c, uint8_t class_id, uint64_t *cursor, store_scan_fn *each,
                 void *arg)
{
    bool more = class_id >= 1 && class_id <= c->store->slab.table.count;
    struct shown one;

    one.wanted = STORE_NO_VALUES;
    for (unsigned n = 0; more && n < WALK_CHUNKS; n++) {
        struct slab_class *k = &c->store->slab.classes[class_id];

        spin_lock(&k->lock);
        more = *cursor < (uint64_t)k->page_count * k->per_page;
        bool found = more && chunk_show_locked(c, k, (*cursor)++, &one);
        spin_unlock(&k->lock);
        if (found) {
            shown_give(c, &one, each, arg);
        }
    }
    return !more;
}
