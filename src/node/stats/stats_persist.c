/*
 * stats_persist.c - answers "stats persist".
 *
 * Tested in t/system/persist.py.
 */
#include "node/stats/stats.h"
#include "node/wal/wal_buffer.h"

static const char *
state_text(struct node *n, const struct metrics_sum *now)
{
    if (atomic_load_explicit(&n->recovering, memory_order_relaxed)) {
        return "recovering";
    }
    if (now->value[M_DISK_FAILED] != 0) {
        return wal_buffer_is_read_only(n->wal) ? "readonly" : "failed";
    }
    return now->value[M_DISK_BEHIND] != 0 ? "behind" : "ok";
}

/* Returns how much of the disk has been read, in percent; 100 only once recovery has ended. */
static int64_t
recovery_progress(const struct metrics_sum *now)
{
    int64_t all = now->value[M_RECOVERY_BYTES];
    int64_t percent = all > 0 ? now->value[M_RECOVERED_BYTES] * 100 / all : 0;

    return now->value[M_RECOVERY_USEC] != 0 ? 100 : percent < 99 ? percent : 99;
}

void
stats_persist_emit(struct stats_sink *s)
{
    struct node *n = s->worker->node;
    struct metrics_sum counts;

    if (!n->wal) {
        stats_emit(s, "persist", "no");
        /* Probes must also see a start that reads only flash.  A cluster is joined after that. */
        if (settings_has_flash(n->settings) && !s->worker->view &&
            atomic_load_explicit(&n->recovering, memory_order_relaxed)) {
            stats_emit(s, "state", "recovering");
            stats_emit(s, "recovery_progress", "0");
        }
        return;
    }
    node_metrics(n, &counts); /* "stats reset" leaves this group alone */
#define STATS_ROWS ROWS_OF_PERSIST
#include "node/stats/stats_rows.def"
}
