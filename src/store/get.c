/*
 * get.c - looks up a key without a lock (seqlock).
 *
 * A lookup reads the bucket's sequence before and after the bucket and the item, and retries if it
 * changed. Data read in between may be torn or belong to another item. So lengths are clamped to
 * the page, and nothing is used before the second check. Tested in t/unit/store/store.c and
 * t/stress/store.c.
 */
#include "store/compress/compressed_item.h"
#include "store/compress/packed_value.h"
#include "store/compress/unfolding.h"
#include "store/evict/evict_rank.h"
#include "store/sizing/sizing_note.h"

#define OPTIMISTIC_ROUNDS 16
#define FLASH_HOT_SAMPLE  32u /* reads of a hot value on flash for each that reports it */

/* Result of one attempt. */
struct probe {
    struct bucket *bucket;
    uint32_t seq;
    struct item *item; /* NULL: no such key */
    uint32_t meta;
    uint32_t key_at; /* meta_key_at(meta) */
    uint32_t seen;
};

/* True if the slot's item has this key; tentative until probe_ok(). */
static bool
slot_matches(const struct store *s, uint64_t handle, struct slice key, struct probe *p)
{
    struct item *it = slab_item(&s->slab, handle);
    uint32_t meta = item_meta(it), key_at = meta_key_at(meta);
    uint32_t small = meta >> ITEM_SIZE_SHIFT & ITEM_SIZE_MASK; /* bytes that probe_copy() reads */

    if (meta_key_len(meta) != key.len || meta_kind(meta) != ITEM_LINKED ||
        slab_room(&s->slab, it) < key_at + key.len + small || !item_key_is(it, key_at, key)) {
        return false;
    }
    p->item = it;
    p->meta = meta;
    p->key_at = key_at;
    return true;
}

/* Returns false if the bucket has changed. */
static bool
probe_chain(const struct store *s, struct slice key, uint64_t hash, struct probe *p)
{
    uint8_t tag = slot_tag_of(hash);
    unsigned links = 0;

    p->item = NULL;
    for (const struct bucket *b = p->bucket;;) {
        for (uint64_t set = bucket_matches(b, tag); set != 0; set &= set - 1) {
            uint64_t handle = bucket_handle(b, bucket_first(set));

            if (!bucket_read_ok(p->bucket, p->seq)) {
                return false; /* the handle may be torn */
            }
            if (slot_matches(s, handle, key, p)) {
                return true;
            }
        }
        b = bucket_next(&s->table, b);
        if (b == NULL) {
            return true;
        }
        /* A chain that is being rebuilt may seem endless: check the sequence. */
        if (++links % 64 == 0 && !bucket_read_ok(p->bucket, p->seq)) {
            return false;
        }
    }
}

static bool
probe_ok(const struct store *s, uint64_t hash, const struct probe *p)
{
    /* In this order: between the two, a merge could undo a split. */
    return p->bucket == hashtable_bucket(&s->table, hash) && bucket_read_ok(p->bucket, p->seq);
}

/* Inlined, so that store_get() does not recompute values that it has. */
static inline __attribute__((always_inline)) void
hit_fill_as(const struct store_ctx *c, const struct item *it, uint32_t meta, uint32_t seen,
            struct store_hit *ret)
{
    const struct store *s = c->store;
    struct item_ext x = item_ext(it, meta);
    uint32_t key_at = meta_key_at(meta);
    uint64_t own = meta & ITEM_HAS_CAS ? item_load_word(it, key_at - 8) : 0;

    ret->value = (struct slice){ NULL, 0 };
    ret->pinned = NULL;
    ret->version = item_load_version(it);
    ret->value_len = item_plain_size(&s->slab, it, meta);
    ret->client_flags = meta & ITEM_HAS_FLAGS ? item_flags(it, meta) : x.flags;
    ret->expires = x.expires;
    ret->accessed = item_age_second(seen, c->sec);
    ret->cas = s->config.no_cas ? 0 : own != 0 ? own : ret->version;
    ret->class_id = slab_class_of(&s->slab, it);
    if (meta & ITEM_IS_BIG) {
        ret->class_id = slab_shown_class(&s->slab, it, meta);
    }
    ret->size = key_at + meta_key_len(meta) + ret->value_len;
    ret->fetched = seen_is_fetched(seen);
    ret->stale = (meta & ITEM_STALE) != 0;
    ret->win_sent = (meta & ITEM_WIN_SENT) != 0;
    ret->key_binary = (meta & ITEM_KEY_BINARY) != 0;
}

static __attribute__((noinline)) void
hit_fill_any(const struct store_ctx *c, const struct item *it, uint32_t meta, struct store_hit *ret)
{
    hit_fill_as(c, it, meta, item_age_seen(&c->store->age, it, meta), ret);
}

/* Most items have none of the rare bits; the compiler leaves out what those need. */
static inline __attribute__((always_inline)) void
hit_fill(const struct store_ctx *c, const struct item *it, uint32_t meta, uint32_t seen,
         struct store_hit *ret)
{
    const uint32_t marks = ITEM_KEY_BINARY | ITEM_STALE | ITEM_WIN_SENT | ITEM_COMPRESSED;
    const uint32_t rare = marks | ITEM_IS_BIG | ITEM_HAS_FLAGS | ITEM_HAS_CAS;

    if (__builtin_expect((meta & rare) == 0, 1)) {
        hit_fill_as(c, it, meta & ~rare, seen, ret);
    } else if ((meta & (marks | ITEM_LAYOUT)) == ITEM_LAYOUT) {
        hit_fill_as(c, it, (meta & ~marks & ~(uint32_t)ITEM_SHORT) | ITEM_LAYOUT, seen, ret);
    } else {
        hit_fill_any(c, it, meta, ret);
    }
}

void
store_fill_hit(const struct store_ctx *c, const struct item *it, struct store_hit *ret)
{
    uint32_t meta = item_meta(it);

    hit_fill(c, it, meta, item_age_seen(&c->store->age, it, meta), ret);
}

/* The seen word after a hit now. */
static uint32_t
seen_after_hit(const struct store_ctx *c, uint32_t seen)
{
    uint32_t freq = seen & SEEN_FREQ_MASK;

    return item_age_stamp(&c->store->age, c->sec) | SEEN_FETCHED |
           (freq < SEEN_FREQ_MASK ? freq + 1 : freq);
}

static inline void
hit_count(struct store_ctx *c, uint8_t class_id, uint32_t meta, uint32_t seen)
{
    tally_add(&c->tallies[class_id].hits[meta & ITEM_TEMP ? HITS_TEMP : seen & SEEN_FREQ_MASK], 1);
}

/* True if a get renews the age of an item with this `seen` word. As in memcached, the first one
 * does not: many items are read exactly once, and are worth no more afterwards. */
static inline bool
get_renews(const struct store *s, uint32_t seen)
{
    return (seen & SEEN_FETCHED) || TUNED(s, flat);
}

static inline void
seen_update(struct store_ctx *c, struct item *it, uint32_t meta, uint32_t now, bool renews)
{
    if (renews) {
        item_age_set_seen(&c->store->age, it, meta, now);
    } else {
        item_age_set_reads(it, meta, now & SEEN_READS);
    }
}

/* Updates the item's `seen` word if it changes. Locks the bucket briefly, so that the chunk
 * cannot be reused. The update is skipped if the bucket has changed. */
static void
probe_bump(struct store_ctx *c, const struct probe *p, uint64_t hash, const struct store_hit *hit)
{
    uint32_t seen = p->seen, now = seen_after_hit(c, seen);

    hit_count(c, hit->class_id, p->meta, seen);
    if (seen == now) {
        sizing_note_repeat(c, hash, hit->size);
        return;
    }
    if (bucket_touch(p->bucket, p->seq)) {
        seen_update(c, p->item, p->meta, now, get_renews(c->store, seen));
        bucket_untouch(p->bucket, p->seq);
        sizing_note_access(c, hash, hit->size, SIZING_FEED_HIT);
    } else {
        metric_add(c->metrics, M_BUMPS_DROPPED, 1);
    }
}

enum use {
    USE_GET,   /* a client only reads the item */
    USE_TOUCH, /* it also changes it */
    USE_OTHER, /* no fetch and no hit */
};

static inline __attribute__((always_inline)) void
item_use(struct store_ctx *c, struct item *it, uint64_t hash, uint32_t bytes, enum use use)
{
    uint32_t meta = item_meta(it), seen = item_age_seen(&c->store->age, it, meta);
    uint32_t now = seen_after_hit(c, seen);

    now &= use != USE_OTHER ? ~0u : seen | ~SEEN_FETCHED;
    if (now != seen) {
        seen_update(c, it, meta, now, use != USE_GET || get_renews(c->store, seen));
        sizing_note_access(c, hash, bytes, use != USE_OTHER ? SIZING_FEED_HIT : SIZING_FEED_USE);
    } else if (use != USE_OTHER) {
        sizing_note_repeat(c, hash, bytes);
    }
}

void
store_use(struct store_txn *t)
{
    item_use(t->ctx, t->old, t->hash, t->hit.size, USE_OTHER);
}

static inline __attribute__((always_inline)) void
txn_bump(struct store_txn *t, enum use use)
{
    hit_count(t->ctx, t->hit.class_id, item_meta(t->old), item_reads(t->old));
    item_use(t->ctx, t->old, t->hash, t->hit.size, use);
}

void
store_bump(struct store_txn *t)
{
    if (t->old != NULL) {
        txn_bump(t, USE_TOUCH);
    }
}

struct item *
store_find_hash(const struct store *s, const struct bucket *b, uint64_t hash)
{
    for (; b != NULL; b = bucket_next(&s->table, b)) {
        for (unsigned i = 0; i < HASHTABLE_SLOTS; i++) {
            uint64_t handle = bucket_handle(b, i);
            if (bucket_tag(b, i) == slot_tag_of(hash) && store_hash_of_handle(s, handle) == hash) {
                return slab_item(&s->slab, handle);
            }
        }
    }
    return NULL;
}

bool
store_count_access(struct store_ctx *c, uint64_t hash)
{
    struct store *s = c->store;
    struct bucket *b = hashtable_lock(&s->table, hash);
    struct item *it = store_find_hash(s, b, hash);
    bool lives = it != NULL && store_liveness(s, c->sec, it) == STORE_HIT;

    if (lives && seen_is_spare(item_reads(it))) {
        item_age_set_reads(it, item_meta(it), SEEN_FREQ_MASK - 1);
    }
    if (lives) {
        item_use(c, it, hash, item_total_bytes(s, it), USE_OTHER);
    }
    bucket_unlock(b);
    return lives;
}

/* Slow path under the lock: after too many retries, and for dead items. */
static enum store_found
get_locked(struct store_ctx *c, struct slice key, uint64_t hash, int options, struct store_hit *ret)
{
    struct store_txn t;

    store_lock_fields(c, key, hash, &t);
    if (t.old != NULL && meta_is_packed(item_meta(t.old)) &&
        unfolding_is_crowded(c->store, t.hit.value_len)) {
        store_unlock(&t);
        return STORE_MISS; /* too many clients do not read their replies */
    }
    if (t.old != NULL && !item_is_stub(&c->store->slab, t.old, item_meta(t.old))) {
        store_lock_value(&t);
    } else if (t.old != NULL && !(options & STORE_NO_VALUE)) {
        t.found = STORE_ON_FLASH;
        t.hit.place = stub_place(t.old, item_meta(t.old));
        t.hit.is_hot = false;
    }
    if (t.old != NULL) {
        if (t.found == STORE_HIT && !(options & STORE_NO_VALUE)) {
            store_fetch(&t);
        }
        *ret = t.hit;
        if (!(options & STORE_PEEK)) {
            txn_bump(&t, USE_GET);
        }
    } else if (!(options & STORE_PEEK)) {
        sizing_note_absent(c, hash, true);
    }
    store_unlock(&t);
    return t.found;
}

/* Pins a large value. Returns false if the bucket has changed or is locked. Locks it briefly,
 * because a writer drops the table's reference under the same lock. */
static bool
probe_pin(const struct probe *p, struct store_hit *ret)
{
    if (!bucket_touch(p->bucket, p->seq)) {
        return false;
    }
    atomic_fetch_add_explicit(&item_big(p->item)->refs, 1, memory_order_relaxed);
    bucket_untouch(p->bucket, p->seq);
    ret->pinned = p->item;
    return true;
}

/* Replaces a pinned packed item by its value.  Returns false if that fails. */
static __attribute__((noinline)) bool
hit_unfold(struct store_ctx *c, uint64_t hash, uint32_t seen, struct store_hit *ret)
{
    struct item *packed = ret->pinned;

    ret->pinned = unfolding_is_crowded(c->store, ret->value_len)
                      ? NULL
                      : unfolding_open(c, packed, UNFOLDING_WINDOW);
    store_unpin(c, packed);
    compressor_note_read(c, hash, seen);
    /* At once if it is short, because the time slice measures only commands. */
    if (ret->pinned != NULL && ret->value_len <= PACKED_BLOCK) {
        (void)unfolding_span(ret->pinned, 0, &(size_t){ 0 });
    }
    return ret->pinned != NULL;
}

/* Copies the value to the scratch buffer. */
static void
probe_copy(struct store_ctx *c, const struct probe *p, struct store_hit *ret)
{
    uint32_t at = p->key_at + meta_key_len(p->meta);

    ret->value = slice_of(item_get_bytes(p->item, at, ret->value_len, c->scratch), ret->value_len);
}

/* Decompresses the value to the scratch buffer, or reads a stub.  Returns STORE_MISS if that fails,
 * or the bucket has changed.  get_locked() then finds out whether the item is corrupt. */
static __attribute__((noinline)) enum store_found
probe_decompress(struct store_ctx *c, struct probe p, uint64_t hash, struct store_hit *ret)
{
    if (item_is_stub(&c->store->slab, p.item, p.meta)) {
        ret->place = stub_place(p.item, p.meta);
        ret->is_hot = compressor_read_is_hot(c, p.seen, FLASH_HOT_SAMPLE);
        return bucket_read_ok(p.bucket, p.seq) ? STORE_ON_FLASH : STORE_MISS;
    }
    if (!compressed_item_decode(c, p.item, p.meta, (char *)c->scratch) ||
        !bucket_read_ok(p.bucket, p.seq)) {
        return STORE_MISS;
    }
    ret->value = slice_of(c->scratch, ret->value_len);
    compressor_note_read(c, hash, p.seen);
    return STORE_HIT;
}

/* An option: the key's item was not flushed a moment ago, so no later item of it is. */
#define GET_NOT_FLUSHED 0x100

/* For an item that may be flushed or deleted by prefix. *ret has its version. */
static __attribute__((cold, noinline)) enum store_found
get_flushed(struct store_ctx *c, struct slice key, uint64_t hash, int options,
            struct store_hit *ret)
{
    return store_is_flushed(c->store, key, ret->version)
               ? get_locked(c, key, hash, options, ret)
               : store_get(c, key, hash, options | GET_NOT_FLUSHED, ret);
}

enum store_found
store_get(struct store_ctx *c, struct slice key, uint64_t hash, int options, struct store_hit *ret)
{
    const struct store *s = c->store;

    for (int round = 0; round < OPTIMISTIC_ROUNDS; round++) {
        struct probe p = { .bucket = hashtable_bucket(&s->table, hash) };
        p.seq = bucket_read_begin(p.bucket);
        if (!probe_chain(s, key, hash, &p)) {
            continue;
        }
        if (p.item == NULL) {
            if (!probe_ok(s, hash, &p)) {
                continue;
            }
            if (!(options & STORE_PEEK)) {
                evict_rank_note_miss(s, hash);
                sizing_note_absent(c, hash, true);
                if (__builtin_expect(s->flash != NULL, 0)) {
                    stub_note_miss(c, hash);
                }
            }
            return STORE_MISS;
        }
        p.seen = item_age_seen(&s->age, p.item, p.meta);
        hit_fill(c, p.item, p.meta, p.seen, ret);
        bool with_value = !(options & STORE_NO_VALUE);
        bool is_copied = !(p.meta & (ITEM_IS_BIG | ITEM_COMPRESSED));
        if (with_value && is_copied) {
            probe_copy(c, &p, ret);
        }
        if (!probe_ok(s, hash, &p)) {
            continue;
        }
        if (item_may_be_flushed(s, ret->version) && !(options & GET_NOT_FLUSHED)) {
            return get_flushed(c, key, hash, options, ret);
        }
        enum store_found found = item_judge_unflushed(s, c->sec, ret->expires, p.meta);
        if (found == STORE_EXPIRED) {
            break; /* get_locked() removes it */
        }
        if (found == STORE_MISS) {
            return found;
        }
        if (with_value && !is_copied &&
            (p.meta & ITEM_IS_BIG ? !probe_pin(&p, ret)
                                  : (found = probe_decompress(c, p, hash, ret)) == STORE_MISS)) {
            continue;
        }
        if (with_value && !is_copied && meta_is_packed(p.meta) &&
            !hit_unfold(c, hash, p.seen, ret)) {
            break; /* get_locked() finds out why */
        }
        if (!(options & STORE_PEEK)) {
            probe_bump(c, &p, hash, ret);
        }
        return found;
    }
    return get_locked(c, key, hash, options, ret);
}
