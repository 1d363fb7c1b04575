/*
 * stats_persist.c - answers "stats persist".
 *
 * Tested in t/system/persist.py.
 */
#include "node/stats/stats.h"
#include "node/wal/wal_buffer.h"

/* Rows of "stats persist" that are a metric each. */
static const struct {
    const char *name;
    enum metric metric;
} persist_rows[] = {
    { "disk_bytes", M_DISK_BYTES },
    { "aside_bytes", M_DISK_ASIDE },
    { "disk_errors", M_DISK_ERRORS },
    { "journal_bytes", M_JOURNAL_BYTES },
    { "journal_syncs", M_JOURNAL_SYNCS },
    { "journal_sync_us", M_JOURNAL_SYNC_USEC },
    { "journal_sync_max_us", M_JOURNAL_SYNC_MAX },
    { "journal_waits", M_JOURNAL_WAITS },
    { "journal_missed", M_JOURNAL_MISSED },
    { "snapshots", M_SNAPSHOTS },
    { "snapshot_running", M_SNAPSHOT_RUNNING },
    { "snapshot_time", M_SNAPSHOT_TIME },
    { "snapshot_records", M_SNAPSHOT_RECORDS },
    { "snapshot_bytes", M_SNAPSHOT_BYTES },
    { "snapshot_us", M_SNAPSHOT_USEC },
    { "recovered_records", M_RECOVERED },
    { "recovered_bytes", M_RECOVERED_BYTES },
    { "recovery_bytes", M_RECOVERY_BYTES },
    { "recovery_us", M_RECOVERY_USEC },
    { "recovery_torn_bytes", M_RECOVERY_TORN },
    { "recovery_damaged_bytes", M_RECOVERY_DAMAGED },
    { "recovery_dropped_records", M_RECOVERY_DROPPED },
};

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
    struct metrics_sum now;

    if (!n->wal) {
        stats_emit(s, "persist", "no");
        return;
    }
    node_metrics(n, &now);
    stats_emit(s, "persist", "yes");
    stats_emit(s, "state", state_text(n, &now));
    stats_emit_number(s, "recovery_progress", recovery_progress(&now));
    stats_emit(s, "data_dir", n->settings->disk.data_dir);
    stats_emit(s, "fsync", n->settings->disk.fsync);
    for (size_t i = 0; i < sizeof persist_rows / sizeof persist_rows[0]; i++) {
        stats_emit_number(s, persist_rows[i].name, now.value[persist_rows[i].metric]);
    }
}
