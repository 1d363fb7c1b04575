/*
 * recovery_scan_step.c - second pass: delivers the live records, in any number of threads.
 *
 * Tested in t/unit/disk/recovery_scan.c.
 */
#include "base/hash.h"
#include "disk/damage.h"
#include "disk/recovery_scan_impl.h"

#include <errno.h>

#define LOOKUPS 16u

/* A batch of records with index slots and store buckets being prefetched. */
struct lookups {
    struct entry entries[LOOKUPS];
    uint64_t     hashes[LOOKUPS];
    unsigned     count;
};

/* True if the index covers the record. A tombstone covers itself, so it needs a higher rank. */
static bool
record_is_gone(const struct recovery_scan *r, const struct record *record, uint64_t hash)
{
    uint64_t version = record->version;
    uint16_t touches = record->touches;

    if (record->tombstone) {
        touches++;
        version += touches == 0;
    }
    return version <= RECORD_VERSION_MAX &&
           tombstone_index_covers(&r->tombstones, hash, version, touches);
}

static bool
record_has_deleted_prefix(const struct recovery_scan *r, const struct record *record)
{
    for (size_t len = 1; record->version <= r->prefixes.newest && len <= record->key.len; len++) {
        if ((r->prefix_lengths[len / 64] >> len % 64 & 1) != 0 &&
            tombstone_index_covers(&r->prefixes, hash_bytes(record->key.ptr, len), record->version,
                                   record->touches)) {
            return true;
        }
    }
    return false;
}

static void
lookups_give(struct lookups *l, const struct recovery_scan *r, recovery_scan_fn *each, void *arg)
{
    bool may[LOOKUPS];

    for (unsigned i = 0; i < l->count; i++) {
        may[i] = l->entries[i].record.version <= r->tombstones.newest &&
                 tombstone_index_may_hold(&r->tombstones, l->hashes[i]);
    }
    if (r->config.soon != NULL) {
        r->config.soon(r->config.arg, l->hashes, l->count);
    }
    for (unsigned i = 0; i < l->count; i++) {
        if (!may[i] || !record_is_gone(r, &l->entries[i].record, l->hashes[i])) {
            each(arg, &l->entries[i].record);
        }
    }
    l->count = 0;
}

/* Reports a removed version, so that a returning node cannot resurrect an older one. */
static void
removal_give(const struct recovery_scan *r, const struct removal_note *note)
{
    if (r->config.removed != NULL && note->version <= RECORD_VERSION_MAX) {
        r->config.removed(r->config.arg, note);
    }
}

static void
key_give(const struct recovery_scan *r, uint64_t hash, uint64_t version, uint16_t touches,
         uint32_t digest)
{
    removal_give(r, &(struct removal_note){ .kind = REMOVAL_NOTE_KEY, .touches = touches,
                                            .digest = digest, .hash = hash, .version = version });
}

/* Another region may have kept the flush out, and still lack this delete. */
static void
flushed_give(const struct recovery_scan *r, const struct record *record)
{
    const struct pools *p = r->config.pools;

    if (record->tombstone && !record_is_touch(record) && p != NULL && p->has_regions &&
        p->pool[pools_id_of(p, record->key)].regions == POOL_REGIONS_WRITES) {
        key_give(r, hash_bytes(record->key.ptr, record->key.len), record->version, 0, 0);
    }
}

static bool
record_has_expired(const struct recovery_scan *r, const struct record *record)
{
    uint64_t kept = r->config.keeps_deletions_above;

    return record->expires != 0 && record->expires <= r->config.now &&
           !(record->tombstone && kept != 0 && record->version > kept);
}

/* Only a value on flash needs the touch itself; all others have got it from the index. */
static void
touch_give(const struct recovery_scan *r, struct record *touch, uint64_t hash,
           recovery_scan_fn *each, void *arg)
{
    /* The node has lacked the value when the touch came: wal_buffer_put_absence(). */
    if (touch->version > 1 && tombstone_index_covers(&r->tombstones, hash, touch->version - 1,
                                                     TOMBSTONE_INDEX_ALL_TOUCHES)) {
        key_give(r, hash, touch->version, touch->touches,
                 pools_digest_at_one(r->config.pools, touch->key));
    }
    if (!r->config.gives_touches) {
        return;
    }
    if (tombstone_index_covers(&r->tombstones, hash, touch->version, touch->touches)) {
        touch->expires = 1;
    }
    each(arg, touch);
}

/* Calls each() for the possibly live records of a payload. Returns its highest version. */
static uint64_t
payload_give(const struct recovery_scan *r, enum file_kind kind, struct slice payload,
             recovery_scan_fn *each, void *arg)
{
    uint64_t newest = 0;
    struct removal_note run = { 0 };
    struct lookups l;

    l.count = 0;
    while (payload.len > 0 && entry_read(&payload, &l.entries[l.count]) == BLOCK_OK) {
        struct entry *e = &l.entries[l.count];
        struct record *record = &l.entries[l.count].record;

        if (e->is_note && (kind == FILE_SNAPSHOT || removal_note_is_rule(&e->removal))) {
            removal_note_follow(&run, &e->removal);
            removal_give(r, &e->removal);
            continue;
        }
        if (e->is_note) {
            if (!e->removal.is_learned) {
                key_give(r, e->hash, e->version, e->removal.touches, e->removal.digest);
            }
            continue;
        }
        newest = record->version > newest ? record->version : newest;
        if (record->version <= r->sum.flushed || record_has_deleted_prefix(r, record)) {
            flushed_give(r, record);
            continue;
        }
        l.hashes[l.count] = hash_bytes(record->key.ptr, record->key.len);
        touch_index_apply(&r->touches, l.hashes[l.count], record);
        if (record_is_touch(record)) {
            touch_give(r, record, l.hashes[l.count], each, arg);
            continue;
        }
        if (record->only_over || record_has_expired(r, record)) {
            key_give(r, l.hashes[l.count], record->version, record->touches,
                     pools_digest_at_one(r->config.pools, record->key));
            continue;
        }
        tombstone_index_prefetch(&r->tombstones, l.hashes[l.count++]);
        if (l.count == LOOKUPS) {
            lookups_give(&l, r, each, arg);
        }
    }
    lookups_give(&l, r, each, arg);
    return newest;
}

static void
version_raise(struct recovery_scan *r, uint64_t to)
{
    uint64_t have = atomic_load_explicit(&r->version, memory_order_relaxed);

    while (have < to && !atomic_compare_exchange_weak_explicit(
                            &r->version, &have, to, memory_order_relaxed, memory_order_relaxed)) {
    }
}

/* Reports damage or a repair that the first pass did not see. */
static err_t
damage_find(struct recovery_scan *r, const char *name, const struct damage *loss,
            struct err_detail *d)
{
    struct err_detail text;

    atomic_fetch_add_explicit(&r->damaged, 1, memory_order_relaxed);
    atomic_fetch_add_explicit(&r->damaged_bytes, loss->bytes, memory_order_relaxed);
    damage_describe(loss, name, &text);
    if (r->config.strict) {
        return err_set(d, ERR_CORRUPT, "%s", text.text);
    }
    recovery_scan_report(r, "%s", text.text);
    return ERR_OK;
}

static err_t
extent_read(struct recovery_scan *r, const struct extent *x, recovery_scan_fn *each, void *arg,
            struct err_detail *d)
{
    const struct file_head *head = &r->files.list[x->file].head;
    char name[DATADIR_NAME_MAX];
    enum block_reader_found found;
    struct block_reader w;
    err_t e;

    datadir_name(head->kind, head->number, false, name);
    e = block_reader_open_at(&w, r->config.dir->vfs, name, head, x->from, x->to, d);
    if (e) {
        return damage_find(r, name, &(struct damage){ x->from, x->to - x->from, EIO, false }, d);
    }
    while (!e && (found = block_reader_next(&w)) != BLOCK_READER_END) {
        struct damage loss = damage_found(&w);
        /* The first pass has reported repairs in the log. */
        if (found == BLOCK_READER_DAMAGE || (w.is_mended && head->kind == FILE_SNAPSHOT)) {
            e = damage_find(r, name, &loss, d);
        }
        if (!e && found == BLOCK_READER_BLOCK) {
            version_raise(r, payload_give(r, head->kind, w.payload, each, arg));
        }
    }
    if (!e && w.offset < x->to) { /* shorter than in the first pass */
        e = damage_find(r, name, &(struct damage){ w.offset, x->to - w.offset, w.error, false }, d);
    }
    block_reader_close(&w);
    return e;
}

bool
recovery_scan_step(struct recovery_scan *r, recovery_scan_fn *each, void *arg, err_t *ret,
                   struct err_detail *d)
{
    size_t i = atomic_fetch_add_explicit(&r->taken, 1, memory_order_relaxed);

    *ret = ERR_OK;
    if (i >= r->extent_count) {
        return false;
    }
    *ret = extent_read(r, &r->extents[i], each, arg, d);
    atomic_fetch_add_explicit(&r->done, r->extents[i].to - r->extents[i].from,
                              memory_order_relaxed);
    return *ret == ERR_OK;
}

uint64_t
recovery_scan_done(const struct recovery_scan *r)
{
    return atomic_load_explicit(&r->done, memory_order_relaxed);
}
