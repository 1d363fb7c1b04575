#include "node/wal/wal_upkeep.h"
#include "node/core/node.h"
#include "node/core/regions.h"
#include "node/core/worker.h"
#include "node/wal/wal_buffer.h"
#include "store/store_replication.h"

bool
wal_upkeep_turn_end(struct worker *w)
{
    struct wal_buffer *j = w->node->wal;

    if (!j) {
        return false;
    }
    wal_buffer_put_evicted(j, w->index, w->ctx);
    wal_buffer_await(j, w->index, w->wal_waits.first || worker_first_blocked(w, BLOCKED_WAL));
    return wal_buffer_is_urgent(j, w->index);
}

void
wal_upkeep_put_region_marks(struct node *n, usec_t now)
{
    if (!n->wal || !regions_marks_are_due(n, now)) {
        return;
    }
    struct store_region_marks marks = store_region_marks(n->store);

    if (marks.mark != 0) {
        wal_buffer_put_note(n->wal, n->worker_count, REMOVAL_NOTE_MARK_HASH, marks.mark);
    }
    wal_buffer_put_note(n->wal, n->worker_count, REMOVAL_NOTE_SINCE_HASH, marks.since);
    for (enum store_region_fact fact = 0; fact < STORE_REGION_FACTS; fact++) {
        struct removal_note note = store_raise_region_fact(n->store, fact, 0);

        if (note.version != 0) {
            wal_buffer_put_removal(n->wal, n->worker_count, &note);
        }
    }
}
