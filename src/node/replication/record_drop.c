#include "node/replication/record_drop.h"
#include "node/core/worker.h"
#include "node/wal/wal_buffer.h"
#include "store/store.h"
#include "types/record.h"

#include <assert.h>

bool
record_drop(struct worker *w, const struct store_record *r, enum store_drop_cause cause)
{
    /* The store logs an item that it removes.  In any other case, the log may still have an
     * earlier state of the key, because it can miss an eviction. */
    bool was_stored = cause == STORE_DROP_ENDED || cause == STORE_DROP_HANDED_OFF;

    if (!store_drop_record(w->ctx, r, cause)) {
        return false;
    }
    if (!was_stored) {
        wal_buffer_put_absence(w->node->wal, w->index, w->ctx, r);
    }
    return true;
}

void
record_drop_note_miss(struct worker *w, const struct record *miss)
{
    assert(record_is_miss(miss));
    struct removal_note note =
        store_note_miss(w->ctx, miss->key, store_hash(miss->key), miss->version);

    if (w->node->wal != NULL) {
        wal_buffer_put_removal(w->node->wal, w->index, &note);
    }
}
