/*
 * recovery_apply.h - inserts the records from disk/recovery_scan.h into the store.
 *
 * If the store is too small, an evicted record could be replaced by an older version from another
 * file or thread.  So evictions are recorded, and a final sweep removes older versions.  For the
 * same reason time must not advance: call store_turn() with one time, and never store_tick().
 *
 * Uses no thread or clock; recovery.c or the simulator drives it.
 */
#pragma once
#include "base/buf.h"
#include "disk/recovery_scan.h"
#include "disk/tombstone_index.h"
#include "store/store.h"
#include <stdatomic.h>
#include <stdbool.h>

/* Per-thread state.  Set ctx and in_cluster, and zero the rest; see recovery_apply_fini(). */
struct recovery_apply {
    struct store_ctx      *ctx;  /* not owned */
    bool                   in_cluster;
    struct tombstone_index gone; /* evicted or refused records */
    struct buf             notes; /* the same as log entries, for the next start */
    size_t                 uncompressed; /* bytes of records since store_compress_all() */
    uint64_t               refused, evicted; /* records that did not fit */
    bool                   lost; /* out of memory to track them: any record may be stale */
};

/* Call first.  Restores the flush state and version counter of the last run. */
void recovery_apply_begin(struct store_ctx *ctx, const struct recovery_scan_sum *sum);
/* True if the record was stored.  Owner thread. */
bool recovery_apply_record(struct recovery_apply *r, const struct record *record);
/*
 * Removes stale records from the next part of the store, after all threads have finished loading.
 * Returns false at the end.  Threads may run it in parallel, each with its ctx, sharing *cursor,
 * which starts at 0.
 */
bool recovery_apply_sweep(const struct recovery_apply *all, unsigned count, struct store_ctx *ctx,
                          _Atomic uint64_t *cursor);
/* True if any record was evicted or refused. */
bool recovery_apply_was_short(const struct recovery_apply *all, unsigned count);
void recovery_apply_fini(struct recovery_apply *r);
