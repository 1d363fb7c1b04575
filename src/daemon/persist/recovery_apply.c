#include "daemon/persist/recovery_apply.h"
#include "node/wal/record_convert.h"
#include "proto/block.h"
#include "store/store_admin.h"
#include "store/store_replication.h"

#define SWEEP_BUCKETS 4096u /* per sweep step */
#define COMPRESS_BYTES (64u << 10) /* of records between two calls of the compressor */

void
recovery_apply_begin(struct store_ctx *ctx, const struct recovery_scan_sum *sum)
{
    int64_t at = sum->flush_at - store_epoch(store_of(ctx));

    /* Most log records repeat keys of the snapshot. */
    store_expect(ctx, (uint64_t)((double)sum->records * (double)(sum->bytes - sum->log_bytes) /
                                 (double)(sum->bytes > 0 ? sum->bytes : 1)));
    store_resume(ctx, sum->version);
    if (sum->flushed > 0) {
        store_flush_below(ctx, 0, sum->flushed);
    }
    if (sum->flush_at != 0) {
        store_flush_below(ctx, at <= STORE_CLOCK_START ? 0 : (uint32_t)at, sum->flush_version);
    }
}

static void
gone_note(struct recovery_apply *r, uint64_t hash, uint64_t version, uint16_t touches)
{
    char note[BLOCK_NOTE];

    entry_write_note(hash, version, note);
    r->lost = !tombstone_index_add(&r->gone, hash, version, touches) ||
              !buf_add(&r->notes, note, sizeof note) || r->lost;
}

bool
recovery_apply_record(struct recovery_apply *r, const struct record *record)
{
    struct store_record here = record_convert_to_store(store_of(r->ctx), record, 0);
    enum store_merged merged;
    struct removal_note gone;

    /* Otherwise the record would outrank its own value on flash, and bring it back to memory. */
    if (record_is_touch(record) || (record->touches != 0 && !record->tombstone)) {
        (void)store_merge_touch(r->ctx, &here);
    }
    if (record_is_touch(record)) {
        return false;
    }
    /* The record was current at shutdown; removals apply only to replicated records. */
    here.as_of = UINT64_MAX;
    /* Reads that count as hints would make the other nodes copy these keys in place of hot ones. */
    if (r->in_cluster && !here.tombstone) {
        here.standing = STORE_MOVED;
        here.is_bulk = true;
    }
    if (here.tombstone && here.expires != 0 && here.expires <= store_seconds(r->ctx)) {
        /* A node that was away still needs it. */
        here.expires = store_tombstone_over(r->ctx, here.key, here.version).expires;
    }
    merged = store_merge(r->ctx, &here);
    if (merged == STORE_FUTURE) { /* newer than all of the log: it is from a snapshot */
        store_resume(r->ctx, record->version);
        merged = store_merge(r->ctx, &here);
    }
    if (merged == STORE_REFUSED || merged == STORE_FUTURE) {
        gone_note(r, store_hash(record->key), record->version, record->touches);
        r->refused += !record->tombstone;
    }
    /* The files may hold several times what fits uncompressed, so recovery waits for that. */
    r->uncompressed += here.key.len + here.value.len;
    if (r->uncompressed >= COMPRESS_BYTES) {
        r->uncompressed = 0;
        store_compress_all(r->ctx);
    }
    while (store_next_evicted(r->ctx, &gone)) {
        gone_note(r, gone.hash, gone.version, TOMBSTONE_INDEX_ALL_TOUCHES);
        r->evicted++;
    }
    return merged == STORE_MERGED;
}

bool
recovery_apply_was_short(const struct recovery_apply *all, unsigned count)
{
    for (unsigned i = 0; i < count; i++) {
        if (all[i].gone.count > 0) {
            return true;
        }
    }
    return false;
}

/* -- final sweep ------------------------------------------------------------------------------- */

struct sweep {
    const struct recovery_apply *all;
    unsigned                     count;
    struct store_ctx            *ctx;
};

static void
sweep_record(void *arg, const struct store_record *r)
{
    const struct sweep *s = arg;
    uint64_t hash = store_hash(r->key);

    for (unsigned i = 0; i < s->count; i++) {
        if (tombstone_index_covers(&s->all[i].gone, hash, r->version, (uint16_t)r->touches)) {
            (void)store_drop_foreign(s->ctx, r->key, hash, r->version);
            return;
        }
    }
}

bool
recovery_apply_sweep(const struct recovery_apply *all, unsigned count, struct store_ctx *ctx,
                     _Atomic uint64_t *cursor)
{
    struct sweep s = { .all = all, .count = count, .ctx = ctx };
    uint64_t at = atomic_fetch_add_explicit(cursor, SWEEP_BUCKETS, memory_order_relaxed);

    return !store_scan_kinds(ctx, &at, SWEEP_BUCKETS, STORE_VERIFIED | STORE_NO_VALUES,
                             sweep_record, &s);
}

void
recovery_apply_fini(struct recovery_apply *r)
{
    tombstone_index_free(&r->gone);
    buf_free(&r->notes);
}
