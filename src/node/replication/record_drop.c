#include "node/replication/record_drop.h"
#include "node/core/worker.h"
#include "node/wal/wal_buffer.h"

bool
record_drop(struct worker *w, const struct store_record *r, enum store_drop_cause cause)
{
    /* The store logs an item that it removes.  Of any other state, the log may have an earlier
     * one whose eviction it has missed. */
    bool was_stored = cause == STORE_DROP_ENDED || cause == STORE_DROP_HANDED_OFF;

    if (!store_drop_record(w->ctx, r, cause)) {
        return false;
    }
    if (!was_stored) {
        wal_buffer_put_absence(w->node->wal, w->index, w->ctx, r);
    }
    return true;
}
