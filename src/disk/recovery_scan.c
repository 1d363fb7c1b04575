/*
 * recovery_scan.c - first pass: selects the files, locates their blocks and indexes removed keys.
 */
#include "base/array.h"
#include "base/hash.h"
#include "disk/damage.h"
#include "disk/recovery_scan_impl.h"
#include "disk/truncation.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define EXTENT_BYTES (1u << 20) /* more is read at a time only if a block is longer */
#define RECORD_BYTES 17u        /* no record is shorter */

void
recovery_scan_report(const struct recovery_scan *r, const char *fmt, ...)
{
    char text[256];
    va_list args;

    va_start(args, fmt);
    vsnprintf(text, sizeof text, fmt, args);
    va_end(args);
    if (r->config.report) {
        r->config.report(r->config.arg, text);
    }
}

/* Reports missing or damaged data; with strict, returns an error. */
PRINTF(4, 5)
static err_t recovery_scan_complain(struct recovery_scan *r, uint64_t bytes, struct err_detail *d,
                                    const char *fmt, ...)
{
    struct err_detail text;
    va_list args;

    va_start(args, fmt);
    vsnprintf(text.text, sizeof text.text, fmt, args);
    va_end(args);
    r->sum.damaged++;
    r->sum.damaged_bytes += bytes;
    if (r->config.strict) {
        return err_set(d, ERR_CORRUPT, "%s", text.text);
    }
    recovery_scan_report(r, "%s", text.text);
    return ERR_OK;
}

/* Reports progress. Returns an error if the caller cancels. */
static err_t
recovery_scan_go_on(struct recovery_scan *r, uint64_t bytes, struct err_detail *d)
{
    r->looked += bytes;
    if (r->looked - r->told_at < EXTENT_BYTES || !r->config.go_on) {
        return ERR_OK;
    }
    r->told_at = r->looked;
    return r->config.go_on(r->config.arg, r->looked)
               ? ERR_OK
               : err_set(d, ERR_TIMEOUT, "the data directory was not read completely");
}

/* -- files ------------------------------------------------------------------------------------- */

static err_t
file_open(struct recovery_scan *r, struct file_list_file *f, struct block_reader *w,
          bool *ret_damaged, struct err_detail *d)
{
    struct file_head expected = f->head;
    char name[DATADIR_NAME_MAX];
    err_t e;

    expected.node = r->config.dir->node;
    datadir_name(expected.kind, expected.number, false, name);
    e = block_reader_open(w, r->config.dir->vfs, name, &expected, f->bytes, ret_damaged, d);
    if (e) {
        return e == ERR_UNKNOWN ? ERR_IO : e;
    }
    f->head = w->head;
    if (f->head.node != expected.node && f->head.node != 0 && expected.node != 0) {
        block_reader_close(w);
        return err_set(d, ERR_CORRUPT, "%s belongs to another node, %016llx", name,
                       (unsigned long long)f->head.node);
    }
    return ERR_OK;
}

/* -- blocks ------------------------------------------------------------------------------------ */

/* Adds a block for the second pass. */
static bool
extent_add(struct recovery_scan *r, const struct file_list_file *f, uint64_t from, uint64_t to)
{
    struct extent *last = r->extent_count > 0 ? &r->extents[r->extent_count - 1] : NULL;
    size_t file = (size_t)(f - r->files.list);

    r->sum.bytes += to - from;
    if (last && last->file == file && last->to == from && to - last->from <= EXTENT_BYTES) {
        last->to = to;
        return true;
    }
    if (!array_reserve(&r->extents, &r->extent_cap, r->extent_count, sizeof *last)) {
        return false;
    }
    r->extents[r->extent_count++] = (struct extent){ .from = from, .to = to, .file = file };
    return true;
}

/* Applies a block's flush state. The last block sets the pending flush; the floor only rises. */
static void
flushes_hear(struct recovery_scan *r, const struct file_list_file *f, const struct block *b)
{
    uint64_t told = 2 * f->head.number - (f->head.kind == FILE_SNAPSHOT);

    r->sum.flushed = b->flushed > r->sum.flushed ? b->flushed : r->sum.flushed;
    if (told >= r->told && (f->head.kind == FILE_LOG || b->kind == BLOCK_INDEX)) {
        r->told = told;
        r->sum.flush_at = b->flush_at;
        r->sum.flush_version = b->flush_version;
    }
}

static void
version_see(struct recovery_scan *r, uint64_t version)
{
    if (version <= RECORD_VERSION_MAX && version > r->sum.version) {
        r->sum.version = version;
    }
}

/* Indexes the versions that an entry invalidates. Returns false if out of memory. */
static bool
entry_bury(struct recovery_scan *r, const struct entry *e)
{
    const struct record *record = &e->record;

    /* The store gets a tenant's flush before any record, so that dead ones evict no others. */
    if (e->is_note && removal_note_is_of_scope(&e->removal)) {
        if (r->config.removed != NULL && e->version <= RECORD_VERSION_MAX) {
            r->config.removed(r->config.arg, &e->removal);
        }
        return true;
    }
    if (e->is_note && e->removal.kind == REMOVAL_NOTE_PREFIX) {
        r->prefix_lengths[e->removal.scale / 64] |= UINT64_C(1) << e->removal.scale % 64;
        return tombstone_index_add(&r->prefixes, e->hash, e->version, TOMBSTONE_INDEX_ALL_TOUCHES);
    }
    if (e->is_note && e->removal.is_learned) {
        r->handed_off = e->version > r->handed_off ? e->version : r->handed_off;
        return tombstone_index_add(&r->tombstones, e->hash, e->version, TOMBSTONE_INDEX_HANDED_OFF);
    }
    if (e->is_note) {
        return tombstone_index_add(&r->tombstones, e->hash, e->version,
                                   TOMBSTONE_INDEX_ALL_TOUCHES);
    }
    if (recovery_scan_is_over(r, record)) {
        return tombstone_index_add(&r->tombstones, hash_bytes(record->key.ptr, record->key.len),
                                   record->version, record->touches);
    }
    /* The ring has given the key back, and the node has copied the same version again. */
    if (record->version <= r->handed_off && !record->tombstone) {
        tombstone_index_revoke(&r->tombstones, hash_bytes(record->key.ptr, record->key.len),
                               record->version);
    }
    return true;
}

/* The same for an entry of a damaged block: it is not loaded, but invalidates older versions. */
static bool
entry_salvage(struct recovery_scan *r, const struct entry *e)
{
    const struct record *record = &e->record;
    uint64_t hash;

    if (e->is_note && removal_note_is_of_scope(&e->removal)) {
        return true; /* a wrong entry would keep its scope from ever being whole */
    }
    if (e->is_note || recovery_scan_is_over(r, record)) {
        return entry_bury(r, e);
    }
    hash = hash_bytes(record->key.ptr, record->key.len);
    return record->touches > 0 ? tombstone_index_add(&r->tombstones, hash, record->version,
                                                     (uint16_t)(record->touches - 1))
                               : tombstone_index_add(&r->tombstones, hash, record->version - 1,
                                                     TOMBSTONE_INDEX_ALL_TOUCHES);
}

static err_t
out_of_memory(struct err_detail *d)
{
    return err_set(d, ERR_NOMEM, "out of memory for recovery");
}

/* -- the log ----------------------------------------------------------------------------------- */

/* Searches a damaged payload for intact entries at every offset. False matches name keys that do
 * not exist. Most have implausible versions and are skipped to save memory. */
static bool
payload_salvage(struct recovery_scan *r, struct slice payload)
{
    struct slice rest;
    struct entry e;

    for (; payload.len > 0; payload = slice_from(payload, 1)) {
        rest = payload;
        if (entry_read(&rest, &e) == BLOCK_OK &&
            (e.is_note ? e.version : e.record.version) / 2 <= r->sum.version &&
            !entry_salvage(r, &e)) {
            return false;
        }
    }
    return true;
}

/* Rereads a damaged range to salvage entries. */
static err_t
loss_salvage(struct recovery_scan *r, const struct file_list_file *f, const char *name,
             const struct damage *loss, struct err_detail *d)
{
    struct block_compress z = { 0 };
    struct block_reader w;
    uint64_t from = loss->offset > FILE_HEAD ? loss->offset : FILE_HEAD;
    err_t ret = block_reader_open_at(&w, r->config.dir->vfs, name, &f->head, from,
                                     loss->offset + loss->bytes, d);

    while (!ret && block_reader_next(&w) == BLOCK_READER_DAMAGE) {
        /* If the notes of a compressed block are damaged, its entries may be intact. */
        ret = payload_salvage(r, w.payload) &&
                      payload_salvage(r, block_compress_decode(&z, w.payload))
                  ? ERR_OK
                  : out_of_memory(d);
    }
    block_compress_fini(&z);
    block_reader_close(&w);
    return ret;
}

/* Reports a segment's damage, once its synced length is known. Lowers *end, the segment's end
 * offset, to the first torn write. */
static err_t
losses_judge(struct recovery_scan *r, const struct damage_list *l, const struct file_list_file *f,
             const char *name, uint64_t *end, struct err_detail *d)
{
    uint64_t torn = 0, first = 0;
    struct err_detail text;
    err_t e = ERR_OK;

    for (size_t i = 0; i < l->count && !e; i++) {
        const struct damage *loss = &l->list[i];
        if (damage_is_torn(l, loss)) {
            *end = loss->offset < *end ? loss->offset : *end;
            first = torn == 0 ? loss->offset : first;
            torn += loss->is_mended ? 0 : loss->bytes;
            continue;
        }
        damage_describe(loss, name, &text);
        e = recovery_scan_complain(r, loss->bytes, d, "%s", text.text);
        e = e || loss->is_mended ? e : loss_salvage(r, f, name, loss, d);
    }
    if (torn > 0 && !e) {
        r->sum.torn_bytes += torn;
        recovery_scan_report(r, "%s, offset %llu: incomplete last write; %llu bytes truncated",
                             name, (unsigned long long)first, (unsigned long long)torn);
    }
    return e;
}

/* Reads a valid block. */
static err_t
segment_take(struct recovery_scan *r, const struct file_list_file *f, const struct block_reader *w,
             bool only_gone, struct damage_list *losses, struct err_detail *d)
{
    struct slice payload = w->payload;
    struct entry e;

    while (payload.len > 0 && entry_read(&payload, &e) == BLOCK_OK) {
        bool is_touch = !e.is_note && record_is_touch(&e.record);

        if (!entry_bury(r, &e) ||
            (is_touch && !touch_index_add(&r->touches,
                                          hash_bytes(e.record.key.ptr, e.record.key.len),
                                          &e.record))) {
            return out_of_memory(d);
        }
        version_see(r, e.is_note ? e.version : e.record.version);
        r->sum.records += !only_gone && !e.is_note && !is_touch &&
                          !recovery_scan_is_over(r, &e.record);
    }
    if ((payload.len > 0 &&
         !damage_add(losses, (struct damage){ w->offset, w->bytes, 0, false })) ||
        (!only_gone && !extent_add(r, f, w->offset, w->offset + w->bytes))) {
        return out_of_memory(d);
    }
    return ERR_OK;
}

/* Reports missing segments. A crash may lose an unsynced segment while a later one survives. */
static err_t
missing_judge(struct recovery_scan *r, uint64_t from, uint64_t to, bool is_synced,
              struct err_detail *d)
{
    if (is_synced) {
        return recovery_scan_complain(r, 0, d, "segments %llu to %llu of the log are missing",
                                      (unsigned long long)from, (unsigned long long)to);
    }
    recovery_scan_report(r, "segments %llu to %llu of the log were never synced, and are missing",
                         (unsigned long long)from, (unsigned long long)to);
    return ERR_OK;
}

/* Reads a segment's blocks; *end: offset after the last block or damage. */
static err_t
segment_read(struct recovery_scan *r, const struct file_list_file *f, struct block_reader *w,
             bool only_gone, struct damage_list *losses, uint64_t *end, struct err_detail *d)
{
    enum block_reader_found found;
    err_t e = ERR_OK;

    while (!e && (found = block_reader_next(w)) != BLOCK_READER_END) {
        losses->synced = w->block.synced > losses->synced ? w->block.synced : losses->synced;
        *end = (w->offset + w->bytes + BLOCK_ALIGN - 1) / BLOCK_ALIGN * BLOCK_ALIGN;
        if (found == BLOCK_READER_BLOCK) {
            flushes_hear(r, f, &w->block);
            e = segment_take(r, f, w, only_gone, losses, d);
        }
        if (!e && (found == BLOCK_READER_DAMAGE || w->is_mended) &&
            !damage_add(losses, damage_found(w))) {
            e = out_of_memory(d);
        }
        e = e ? e : recovery_scan_go_on(r, w->bytes, d);
    }
    return e;
}

/* i: index of the file. last: number of the previous segment. only_gone: ignore live records. */
static err_t
recovery_scan_segment(struct recovery_scan *r, size_t i, uint64_t last, bool only_gone,
                      struct err_detail *d)
{
    struct file_list_file *f = &r->files.list[i];
    struct datadir *dir = r->config.dir;
    struct damage_list losses = { 0 };
    char name[DATADIR_NAME_MAX];
    uint64_t end = FILE_HEAD;
    struct block_reader w = { 0 };
    bool is_damaged, was_synced;
    err_t e = file_open(r, f, &w, &is_damaged, d);

    if (e) {
        return e;
    }
    if (is_damaged && f->bytes > 0 &&
        !damage_add(&losses, (struct damage){ 0, FILE_HEAD, w.error, false })) {
        e = out_of_memory(d);
    }
    e = e ? e : segment_read(r, f, &w, only_gone, &losses, &end, d);
    block_reader_close(&w);
    was_synced = losses.synced > 0; /* including its directory entry */
    if (!e && !truncation_look(&losses, end, dir->vfs, &r->files, i)) {
        e = out_of_memory(d);
    }
    datadir_name(f->head.kind, f->head.number, false, name);
    e = e ? e : losses_judge(r, &losses, f, name, &end, d);
    if (!e && f->head.number > last + 1) {
        e = missing_judge(r, last + 1, f->head.number - 1, was_synced, d);
    }
    r->sum.segments++;
    dir->end = f->head.number + 1 == dir->next ? end : 0;
    damage_free(&losses);
    return e;
}

static err_t
recovery_scan_log(struct recovery_scan *r, struct err_detail *d)
{
    const struct file_list *files = &r->files;
    uint64_t from = r->sum.snapshot, last = from > 0 ? from - 1 : 0;
    size_t i = 0;
    err_t e = ERR_OK;

    if (from == 0 && files->segments > 0 && files->list[0].head.number > 1) {
        from = files->list[0].head.number + 1; /* the start is lost: read this for removals only */
    }
    while (i + 1 < files->segments && files->list[i + 1].head.number < from) {
        i++; /* one earlier segment is enough */
    }
    for (; i < files->segments && !e; i++) {
        uint64_t number = files->list[i].head.number;
        e = recovery_scan_segment(r, i, last, number < from, d);
        last = number > last ? number : last;
    }
    return e;
}

/* -- snapshots --------------------------------------------------------------------------------- */

/* Locates a snapshot's blocks; the second pass checks their payloads. */
static err_t
recovery_scan_snapshot(struct recovery_scan *r, struct file_list_file *f, bool *ret_whole,
                       struct err_detail *d)
{
    struct block_reader w = { 0 };
    char name[DATADIR_NAME_MAX];
    struct err_detail text;
    enum block_reader_found found;
    bool is_damaged;
    err_t e = file_open(r, f, &w, &is_damaged, d);

    if (e) {
        return e;
    }
    *ret_whole = false;
    w.heads_only = true;
    datadir_name(f->head.kind, f->head.number, false, name);
    e = is_damaged ? recovery_scan_complain(r, FILE_HEAD, d, "%s, offset 0: damaged header", name)
                   : ERR_OK;
    while (!e && !*ret_whole && (found = block_reader_next(&w)) != BLOCK_READER_END) {
        struct damage loss = damage_found(&w);
        if (found == BLOCK_READER_DAMAGE || w.is_mended) {
            damage_describe(&loss, name, &text);
            e = recovery_scan_complain(r, loss.bytes, d, "%s", text.text);
        }
        e = e ? e : recovery_scan_go_on(r, w.bytes, d);
        if (e || found == BLOCK_READER_DAMAGE) {
            continue;
        }
        flushes_hear(r, f, &w.block);
        if (w.block.kind == BLOCK_INDEX) {
            r->sum.records += w.block.count < f->bytes / RECORD_BYTES ? w.block.count
                                                                      : f->bytes / RECORD_BYTES;
            *ret_whole = true;
        } else if (!extent_add(r, f, w.offset, w.offset + w.bytes)) {
            e = out_of_memory(d);
        }
    }
    if (!e && !*ret_whole) {
        e = recovery_scan_complain(r, 0, d, "%s is incomplete, it has no index", name);
    }
    block_reader_close(&w);
    return e;
}

/* True if all segments in [from, to) exist. */
static bool
segments_reach(const struct file_list *files, uint64_t from, uint64_t to)
{
    for (size_t i = 0; i < files->segments && from < to; i++) {
        from += files->list[i].head.number == from;
    }
    return from >= to;
}

/* Selects the newest complete snapshot, else the remains of the newest. Those lack records, but
 * the log invalidates all that are stale. */
static err_t
recovery_scan_choose(struct recovery_scan *r, struct err_detail *d)
{
    struct file_list *files = &r->files;
    size_t extents;
    uint64_t bytes, newest;
    bool is_whole = false;
    err_t e;

    if (files->count == files->segments) {
        return ERR_OK;
    }
    newest = files->list[files->count - 1].head.number;
    r->sum.snapshot = newest;
    e = recovery_scan_snapshot(r, &files->list[files->count - 1], &is_whole, d);
    extents = r->extent_count;
    bytes = r->sum.bytes;
    for (size_t i = files->count - 1; i-- > files->segments && !is_whole && !e;) {
        uint64_t number = files->list[i].head.number;
        if (!segments_reach(files, number, newest)) {
            break; /* the changes since then are unknown */
        }
        e = recovery_scan_snapshot(r, &files->list[i], &is_whole, d);
        if (is_whole) { /* instead of the newest */
            r->sum.snapshot = number;
            r->extent_count -= extents;
            if (r->extent_count > 0) {
                memmove(r->extents, r->extents + extents, r->extent_count * sizeof *r->extents);
            }
            r->sum.bytes -= bytes;
        } else {
            r->extent_count = extents;
            r->sum.bytes = bytes;
        }
    }
    return e;
}

/* -- interface --------------------------------------------------------------------------------- */

/* Applies a pending flush that is due by now. */
static void
flushes_settle(struct recovery_scan *r)
{
    struct recovery_scan_sum *sum = &r->sum;

    if (sum->flush_at != 0 && sum->flush_at <= r->config.now) {
        sum->flushed = sum->flush_version > sum->flushed ? sum->flush_version : sum->flushed;
        sum->flush_at = 0;
    }
    version_see(r, sum->flushed);
}

err_t
recovery_scan_open(const struct recovery_scan_config *config, struct recovery_scan **ret,
                   struct err_detail *d)
{
    struct recovery_scan *r = calloc(1, sizeof *r);
    err_t e;

    *ret = NULL;
    if (!r) {
        return err_set(d, ERR_NOMEM, "out of memory for reading the data directory");
    }
    r->config = *config;
    e = file_list_read(config->dir->vfs, &r->files, d);
    e = e ? e : recovery_scan_choose(r, d);
    r->sum.log_bytes = 0 - r->sum.bytes;
    e = e ? e : recovery_scan_log(r, d);
    r->sum.log_bytes += r->sum.bytes;
    if (e) {
        recovery_scan_free(r);
        return e;
    }
    flushes_settle(r);
    r->sum.gone = r->tombstones.count;
    *ret = r;
    return ERR_OK;
}

void
recovery_scan_free(struct recovery_scan *r)
{
    if (r) {
        tombstone_index_free(&r->tombstones);
        touch_index_fini(&r->touches);
        tombstone_index_free(&r->prefixes);
        free(r->extents);
        file_list_free(&r->files);
        free(r);
    }
}

void
recovery_scan_get_sum(struct recovery_scan *r, struct recovery_scan_sum *ret)
{
    uint64_t version = atomic_load_explicit(&r->version, memory_order_relaxed);

    *ret = r->sum;
    ret->damaged += atomic_load_explicit(&r->damaged, memory_order_relaxed);
    ret->damaged_bytes += atomic_load_explicit(&r->damaged_bytes, memory_order_relaxed);
    ret->version = version > ret->version ? version : ret->version;
}
