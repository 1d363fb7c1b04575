/*
 * stub.c - makes, finds and removes the stubs of store_flash.h, and keeps the live map exact.
 */
#include "store/flash/stub.h"
#include "store/compress/compressed_item.h"
#include "store/evict/evict_rank.h"
#include "store/evict/pool_limits.h"
#include "store/item_lock.h"

#include <assert.h>
#include <stdlib.h>

#define STUB_UNKNOWN_EXPIRY UINT32_MAX /* of a leftover that only a touch can have kept alive */
#define READS_KEPT          1u /* when a value is written, so that later reads can be told */

static_assert(STORE_FLASH_VALUE_MIN > SHORT_VALUE_MAX, "a SHORT item never becomes a stub");

bool
store_flash_attach(struct store *s, struct live_map *map, uint32_t value_min)
{
    struct store_flash *f = aligned_alloc(alignof(struct store_flash), sizeof *f);

    assert(s->flash == NULL && value_min >= STORE_FLASH_VALUE_MIN);
    if (f == NULL) {
        return false;
    }
    memset(f, 0, sizeof *f);
    f->map = map;
    f->value_min = value_min;
    f->regions = calloc(map->shape.regions, sizeof *f->regions);
    f->offered = calloc(SPILL_OFFERED, sizeof *f->offered);
    if (f->regions == NULL || f->offered == NULL ||
        !evict_ghosts_init(&f->evicted, s->config.memory_limit) ||
        !pool_count_attach_flash(s, map)) {
        stub_free_flash(f);
        return false;
    }
    s->flash = f;
    pool_limits_renew(s);
    return true;
}

void
stub_free_flash(struct store_flash *f)
{
    if (f != NULL) {
        free(f->regions);
        free(f->offered);
        evict_ghosts_fini(&f->evicted);
        free(f);
    }
}

/* -- counts ------------------------------------------------------------------------------------ */

static void
region_count(struct store *s, const struct item *it, int sign)
{
    uint32_t meta = item_meta(it);
    struct stub_region *r =
        &s->flash->regions[live_map_region(s->flash->map, stub_place(it, meta))];

    atomic_fetch_add(&r->bytes, sign * (int64_t)stub_value_len(&s->slab, it, meta));
    atomic_fetch_add(&r->values, sign);
}

struct store_region_use
store_region_use(const struct store *s, uint32_t region)
{
    const struct stub_region *r = &s->flash->regions[region];

    return (struct store_region_use){ .values = (uint64_t)atomic_load(&r->values),
                                      .bytes = (uint64_t)atomic_load(&r->bytes),
                                      .has_failed = atomic_load(&r->has_failed) };
}

void
store_region_fail(struct store *s, uint32_t region, bool has_failed)
{
    if (atomic_exchange(&s->flash->regions[region].has_failed, has_failed) != has_failed) {
        atomic_fetch_add(&s->flash->failed, has_failed ? 1 : UINT32_MAX);
    }
}

bool
store_has_unreadable(const struct store *s)
{
    const struct store_flash *f = s->flash;

    for (uint32_t i = 0; atomic_load(&f->failed) != 0 && i < f->map->shape.regions; i++) {
        if (atomic_load(&f->regions[i].has_failed) && atomic_load(&f->regions[i].values) > 0) {
            return true;
        }
    }
    return false;
}

bool
stub_is_unreadable(const struct store *s, const struct item *it)
{
    uint32_t meta = item_meta(it);

    return s->flash != NULL && item_is_stub(&s->slab, it, meta) &&
           store_region_use(s, live_map_region(s->flash->map, stub_place(it, meta))).has_failed;
}

bool
stub_is_unlisted(const struct store *s, const struct item *it)
{
    uint32_t meta = item_meta(it);

    return s->flash != NULL && item_is_stub(&s->slab, it, meta) &&
           !live_map_has(s->flash->map, stub_place(it, meta));
}

void
store_flash_logs_touches(struct store *s)
{
    s->flash->logs_touches = true;
}

/* The file has the expiry time that the value was written with. After a crash, that must not let it
 * live longer than a touch has said. */
void
stub_note_expiry(struct store *s, const struct item *it, uint32_t was, uint32_t expires)
{
    uint32_t meta = item_meta(it);

    if (s->flash != NULL && !s->flash->logs_touches && item_is_stub(&s->slab, it, meta) &&
        expires != 0 && (was == 0 || expires < was) && was != STUB_UNKNOWN_EXPIRY) {
        live_map_set(s->flash->map, stub_place(it, meta), false);
    }
}

void
stub_count(struct store_ctx *c, const struct item *it, int sign)
{
    struct store_flash *f = c->store->flash;
    uint32_t meta = item_meta(it);

    if (f == NULL) {
        return; /* a corrupt compressed item */
    }
    if (meta_is_leftover(meta)) {
        atomic_fetch_add(&f->leftovers, sign);
        store_raise(&f->leftover_version, item_load_version(it));
    }
    live_map_set(f->map, stub_place(it, meta), sign > 0);
    metric_add(c->metrics, M_FLASH_OBJECTS, sign);
    metric_add(c->metrics, M_FLASH_BYTES,
               sign * (int64_t)stub_value_len(&c->store->slab, it, meta));
}

void
stub_release(struct store *s, const struct item *it)
{
    if (s->flash != NULL) {
        region_count(s, it, -1);
    }
}

/* In this order, so that a kill in between loses no earlier flush. */
void
stub_save_flush_locked(struct store *s)
{
    uint32_t at = atomic_load(&s->flush_at);

    if (s->flash != NULL) {
        atomic_store(&s->flash->map->floor, atomic_load(&s->floor));
        atomic_store(&s->flash->map->flush_version, atomic_load(&s->flush_version));
        atomic_store(&s->flash->map->flush_at, at != 0 ? store_epoch(s) + at : 0);
    }
}

/* -- new stubs --------------------------------------------------------------------------------- */

/* Returns a private stub, or NULL if out of memory. */
static struct item *
stub_make(struct store_ctx *c, const struct store_record *r, uint32_t marks, uint32_t layout)
{
    const struct store_spec spec = { .key = r->key,
                                     .value_len = STUB_BYTES,
                                     .client_flags = r->client_flags,
                                     .expires = r->expires,
                                     .cas = r->cas,
                                     .key_binary = r->key_binary };
    struct item *it =
        item_make(c, &spec, ITEM_COMPRESSED | (r->touches != 0 ? ITEM_HAS_EXT : layout));
    char bytes[STUB_BYTES];

    if (it == NULL) {
        return NULL;
    }
    stub_encode((uint32_t)r->value.len, r->place, bytes);
    item_write(c, it, 0, bytes, sizeof bytes);
    item_store_version(it, r->version);
    item_change_bits(it, 0, marks);
    if (r->touches != 0) {
        struct item_ext x = item_ext(it, item_meta(it));

        x.touches = (uint16_t)r->touches;
        item_set_ext(it, item_meta(it), x);
    }
    region_count(c->store, it, 1);
    return it;
}

/* The stub is in the table now.  Bucket locked. */
static void
stub_enter(struct store_ctx *c, struct item *it, uint32_t seen)
{
    uint32_t meta = item_meta(it) | ITEM_IS_LINKED;

    item_age_set_seen(&c->store->age, it, meta, seen);
    item_count(c, it, 1);
    reclaim_note(c->store, it, item_ext(it, meta).expires);
}

bool
stub_is_claimed(const struct store_flash *f, uint64_t hash)
{
    for (unsigned i = atomic_load(&f->ctx_count); i-- > 0;) {
        if (atomic_load_explicit(&f->claimed[i].hash, memory_order_relaxed) == hash) {
            return true;
        }
    }
    return false;
}

/* True if the locked item still has the value that the record was taken from. */
static bool
raw_may_move(const struct store_txn *t, const struct store_record *r, bool is_rewrite)
{
    const struct store *s = t->ctx->store;
    uint32_t meta = item_meta(t->raw), marks = meta & ITEM_MARKS;

    return item_load_version(t->raw) == r->version &&
           item_plain_size(&s->slab, t->raw, meta) == r->value.len &&
           (marks == 0 || marks == ITEM_UNVERIFIED || marks == ITEM_LEFTOVER) &&
           item_is_stub(&s->slab, t->raw, meta) == is_rewrite &&
           (is_rewrite || !stub_is_claimed(s->flash, t->hash));
}

/* Replaces t->raw by a stub for the record, with the item's own expiry time. */
static bool
raw_replace(struct store_txn *t, struct store_record r, uint32_t layout, uint32_t seen)
{
    struct store_ctx *c = t->ctx;
    struct item_ext x = item_ext(t->raw, item_meta(t->raw));
    struct item *it;

    r.expires = x.expires;
    r.touches = x.touches;
    if ((it = stub_make(c, &r, item_meta(t->raw) & ITEM_MARKS, layout)) == NULL) {
        return false;
    }
    slot_set_handle(t->slot, slab_handle(&c->store->slab, it));
    item_count(c, t->raw, -1);
    item_change_bits(t->raw, ITEM_IS_LINKED, 0);
    item_release(c, t->raw);
    stub_enter(c, it, seen);
    t->old = t->old != NULL ? it : NULL;
    t->raw = it;
    return true;
}

bool
stub_extend(struct store_txn *t)
{
    const struct store *s = t->ctx->store;
    uint32_t meta = item_meta(t->raw);
    struct store_record r;

    store_describe(s, t->raw, &r);
    r.key = t->key;
    r.value.len = stub_value_len(&s->slab, t->raw, meta);
    r.place = stub_place(t->raw, meta);
    return raw_replace(t, r, ITEM_HAS_EXT, item_age_seen(&s->age, t->raw, meta));
}

bool
store_stub_link(struct store_ctx *c, const struct store_record *record, bool is_rewrite)
{
    struct store *s = c->store;
    struct store_txn t;

    store_lock_any(c, record->key, store_hash(record->key), &t);
    bool ret = t.raw != NULL && raw_may_move(&t, record, is_rewrite);

    if (ret) {
        uint32_t seen = item_age_seen(&s->age, t.raw, item_meta(t.raw));
        struct item_ext x = item_ext(t.raw, item_meta(t.raw));

        seen = (seen & SEEN_FREQ_MASK) > READS_KEPT ? (seen & ~SEEN_FREQ_MASK) | READS_KEPT : seen;
        ret = raw_replace(&t, *record, 0, seen);
        if (ret && x.touches != record->touches) { /* while its block was written */
            stub_note_expiry(s, t.raw, record->expires, x.expires);
        }
    }
    store_unlock(&t);
    return ret;
}

bool
store_stub_load(struct store_ctx *c, const struct store_record *record, bool is_leftover)
{
    struct store *s = c->store;
    struct store_record r = *record;
    struct item *it = NULL;
    struct store_txn t;

    if (is_leftover && r.expires != 0 && r.expires <= c->sec) {
        r.expires = STUB_UNKNOWN_EXPIRY;
    }
    if (item_judge(s, c->sec, r.version, r.expires, 0) != STORE_HIT ||
        prefix_rules_kill(&s->prefixes, record->key, record->version) ||
        (store_room(s, 0) == STORE_ROOM_NONE && !store_pool_is_reserved(s, r.key))) {
        return false;
    }
    store_lock_any(c, record->key, store_hash(record->key), &t);
    if (t.raw == NULL) {
        it = stub_make(c, &r, is_leftover ? ITEM_LEFTOVER : 0, 0);
    }
    if (it != NULL && !hashtable_insert(&s->table, t.bucket, t.hash, slab_handle(&s->slab, it))) {
        store_drop(c, it);
        it = NULL;
    }
    if (it != NULL) {
        store_count_key(c, 1);
        stub_enter(c, it, standing_seen(c, record));
    }
    store_unlock(&t);
    return it != NULL;
}

/* -- existing stubs ---------------------------------------------------------------------------- */

static bool
txn_has_stub(const struct store_txn *t)
{
    return t->raw != NULL && item_is_stub(&t->ctx->store->slab, t->raw, item_meta(t->raw));
}

static bool
txn_has_place(const struct store_txn *t, uint64_t place)
{
    return txn_has_stub(t) && stub_place(t->raw, item_meta(t->raw)) == place;
}

/* Locks the key with this hash, and copies it to room.  Returns false if there is none. */
static bool
txn_lock_hash(struct store_ctx *c, uint64_t hash, uint64_t room[KEY_MAX / 8 + 3],
              struct store_txn *t)
{
    struct bucket *b = hashtable_lock(&c->store->table, hash);
    const struct item *it = store_find_hash(c->store, b, hash);
    struct slice key = { 0 };

    if (it != NULL) {
        key.len = meta_key_len(item_meta(it));
        key.ptr = item_get_bytes(it, meta_key_at(item_meta(it)), (uint32_t)key.len, room);
    }
    bucket_unlock(b);
    if (it != NULL) {
        store_lock_any(c, key, hash, t);
    }
    return it != NULL;
}

enum store_stub
store_stub_find(struct store_ctx *c, struct store_record *record)
{
    const struct store *s = c->store;
    struct store_txn t;
    enum store_stub ret = STORE_STUB_GONE;

    store_lock_any(c, record->key, store_hash(record->key), &t);
    if (txn_has_place(&t, record->place)) {
        uint32_t meta = item_meta(t.raw), seen = item_age_seen(&s->age, t.raw, meta);
        uint32_t age = evict_rank_age(s, t.raw, seen, c->sec);
        struct item_ext x = item_ext(t.raw, meta);

        if (x.touches != record->touches) {
            record->touches = x.touches;
            record->expires = x.expires;
        }
        ret = (seen & SEEN_FREQ_MASK) > READS_KEPT ? STORE_STUB_READ : STORE_STUB_COLD;
        if (seen_is_spare(seen)) {
            ret = STORE_STUB_SPARE;
        } else if (age <= evict_rank_window(s) &&
                   (x.touches != 0 || atomic_load(&s->keeps) != NULL ||
                    evict_rank_window_has_bulk(s))) {
            ret = age <= evict_rank_window(s) / 4 ? STORE_STUB_NEWEST : STORE_STUB_RENEWED;
        }
    }
    store_unlock(&t);
    return ret;
}

enum store_eviction
store_stub_evict(struct store_ctx *c, struct slice key, uint64_t place, bool may_keep)
{
    struct store_txn t;

    store_lock_any(c, key, store_hash(key), &t);
    if (!txn_has_place(&t, place)) {
        store_unlock(&t);
        return STORE_EVICTION_ABSENT;
    }
    struct item_lock g = {
        .bucket = t.bucket, .slot = t.slot, .it = t.raw, .hash = t.hash, .meta = item_meta(t.raw)
    };

    if (standing_keeps(c, &g) && may_keep) {
        store_unlock(&t);
        return STORE_EVICTION_KEPT;
    }
    evict_ghosts_add(&c->store->flash->evicted, t.hash, 1);
    item_lock_evict(c, &c->store->slab.classes[item_class(c->store, t.raw)], &g,
                    REMOVE_EVICT_FLASH);
    return STORE_EVICTION_DONE;
}

void
stub_note_miss(struct store_ctx *c, uint64_t hash)
{
    if (evict_ghosts_take(&c->store->flash->evicted, hash) == 1) {
        metric_add(c->metrics, M_FLASH_EVICTED_MISSES, 1);
    }
}

void
store_stub_note_saved(struct store_ctx *c, const struct store_record *record)
{
    struct store_txn t;

    store_lock_any(c, record->key, store_hash(record->key), &t);
    if (txn_has_place(&t, record->place)) {
        live_map_set(c->store->flash->map, record->place, true);
    }
    store_unlock(&t);
}

bool
store_stub_drop(struct store_ctx *c, uint64_t hash, uint64_t place)
{
    uint64_t key[KEY_MAX / 8 + 3];
    struct store_txn t;

    if (!txn_lock_hash(c, hash, key, &t)) {
        return false;
    }
    bool ret = txn_has_place(&t, place);
    if (ret) {
        tombstone_gc_note_item(c, t.raw);
        store_forget_as(&t, KEY_FATE_UNREADABLE);
    }
    store_unlock(&t);
    return ret;
}

bool
store_stub_claim(struct store_ctx *c, uint64_t hash, struct store_hit *ret)
{
    struct store *s = c->store;
    struct bucket *b = hashtable_lock(&s->table, hash);
    const struct item *it = store_find_hash(s, b, hash);
    uint32_t meta = it != NULL ? item_meta(it) : 0;
    bool is_stub =
        item_is_stub(&s->slab, it, meta) && !meta_is_leftover(meta) && !item_is_dead(c, it);
    unsigned count = atomic_load(&s->flash->ctx_count);

    while (count <= c->index &&
           !atomic_compare_exchange_weak(&s->flash->ctx_count, &count, c->index + 1)) {
    }
    atomic_store_explicit(&s->flash->claimed[c->index].hash, hash, memory_order_relaxed);
    if (is_stub) {
        store_fill_hit(c, it, ret);
        ret->place = stub_place(it, meta);
    }
    bucket_unlock(b);
    return is_stub;
}

void
store_stub_release_claims(struct store *s)
{
    atomic_store(&s->flash->ctx_count, 0);
}

static void
txn_note_restored(struct store_txn *t, const struct store_restored *restored)
{
    struct store_record record;

    t->changed = true;
    if (store_txn_record(t, &record)) {
        restored->note(restored->arg, &record);
        if (record.pinned != NULL) {
            store_unpin(t->ctx, record.pinned);
        }
    }
}

bool
store_stub_restore(struct store_ctx *c, uint64_t hash, uint64_t version, struct slice value,
                   const struct store_restored *restored)
{
    uint64_t key[KEY_MAX / 8 + 3];
    struct store_txn t;

    if (!txn_lock_hash(c, hash, key, &t)) {
        return false;
    }
    bool ret = txn_has_stub(&t) && !meta_is_leftover(item_meta(t.raw));
    if (ret) {
        t.old = t.raw; /* also if it is unverified; it keeps its marks */
        store_fill_hit(c, t.old, &t.hit);
        ret = t.hit.version == version && t.hit.value_len == value.len &&
              store_reshape(&t, value, item_meta(t.old) & ITEM_LAYOUT);
    }
    if (ret && restored != NULL && t.old != NULL) {
        txn_note_restored(&t, restored);
    }
    store_unlock(&t);
    return ret;
}

void
store_note_lost(struct store_ctx *c, const struct store_record *record)
{
    tombstone_gc_note(c, store_hash(record->key), record);
}

void
store_leave_over(struct store_ctx *c, struct slice key)
{
    struct store_txn t;

    store_lock_any(c, key, store_hash(key), &t);
    if (txn_has_stub(&t) && !meta_is_deletion(item_meta(t.raw))) {
        atomic_store(&c->store->flash->map->has_leftovers, 1);
        verify_set_marks(c, t.raw, ITEM_LEFTOVER);
    } else if (t.raw != NULL) {
        store_forget(&t);
    }
    store_unlock(&t);
}

uint64_t
store_leftover_version(const struct store *s)
{
    const struct store_flash *f = s->flash;

    return f != NULL && atomic_load(&f->leftovers) > 0 ? atomic_load(&f->leftover_version) : 0;
}

/* -- loose items ------------------------------------------------------------------------------- */

struct item *
store_loose_item(char *value, uint32_t len, struct store_loose *owner)
{
    struct item *it = (struct item *)(void *)(value - STORE_LOOSE_HEAD);

    assert((uintptr_t)value % 8 == 0 && len > 0 && meta_key_at(ITEM_IS_BIG) == STORE_LOOSE_HEAD);
    item_store_version(it, (uintptr_t)owner);
    item_store_meta(it, ITEM_IS_BIG);
    atomic_store_explicit(&item_big(it)->size, len, memory_order_relaxed);
    atomic_store_explicit(&item_big(it)->refs, 1, memory_order_relaxed);
    atomic_store_explicit(&item_big(it)->piece, 0, memory_order_relaxed);
    return it;
}

bool
store_is_loose(const struct item *item)
{
    return item_load_meta(item) == ITEM_IS_BIG; /* it has no key */
}

void
stub_release_loose(struct item *it)
{
    struct store_loose *owner = (struct store_loose *)(uintptr_t)item_load_version(it);

    owner->release(owner);
}
