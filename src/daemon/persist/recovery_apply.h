/*
 * recovery_apply.h - what disk/recovery_scan.h gives, into the store.
 *
 * The store may be too small for it.  What then has to go again could leave the key to an older
 * record that comes later, from another file or by another thread; so it is noted, and in the end
 * whatever is older than that goes as well.  For the same reason time must stand still meanwhile:
 * store_turn() with one time, and no store_tick().
 *
 * It starts no thread and reads no clock: daemon/persist/recovery drives it, and so does the
 * simulator.
 */
#pragma once
#include "base/buf.h"
#include "disk/recovery_scan.h"
#include "disk/tombstone_index.h"
#include "store/store.h"
#include <stdatomic.h>
#include <stdbool.h>

/* What one thread puts back.  Zeroed but for ctx; ends with recovery_apply_fini(). */
struct recovery_apply {
    struct store_ctx      *ctx;  /* kept */
    struct tombstone_index gone; /* what did not stay */
    struct buf             notes; /* the same for the log, which the next start reads: entries */
    bool                   lost; /* there was no memory to note it: nothing can be trusted */
};

/* First of all: the store goes on where the last run ended, with its flushes, and above its
 * versions. */
void recovery_apply_begin(struct store_ctx *ctx, const struct recovery_scan_sum *sum);
/* True if the record is in the store now.  The thread's own. */
bool recovery_apply_record(struct recovery_apply *r, const struct record *record);
/*
 * When all threads are done: looks through the next part of the store for what must not
 * stay.  False: there is no more.  Several may do it, each by its ctx; *cursor, which starts at 0,
 * is for all.
 */
bool recovery_apply_sweep(const struct recovery_apply *all, unsigned count, struct store_ctx *ctx,
                          _Atomic uint64_t *cursor);
/* True if anything did not stay. */
bool recovery_apply_was_short(const struct recovery_apply *all, unsigned count);
void recovery_apply_fini(struct recovery_apply *r);
