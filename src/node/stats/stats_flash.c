/*
 * stats_flash.c - answers "stats flash" and "stats extstore".
 *
 * Tested in t/unit/node/stats/stats.c and t/system/flash_seen.py.
 */
#include "node/flash/flash.h"
#include "node/stats/history.h"
#include "node/stats/stats.h"
#include "types/flash_state.h"

int64_t
stats_flash_fragmented(const struct metrics_sum *counts)
{
    int64_t bytes = counts->value[M_FLASH_BYTES_FILLED] - counts->value[M_FLASH_BYTES];

    return bytes > 0 ? bytes : 0; /* different threads count the two */
}

void
stats_flash_emit(struct stats_sink *s)
{
    struct node *n = s->worker->node;
    const char *limited_by = history_flash_limit(n->history);
    struct metrics_sum counts;

    if (!settings_has_flash(n->settings)) {
        stats_emit(s, "flash", "no");
        return;
    }
    node_metrics(n, &counts); /* "stats reset" leaves this group alone */
#define STATS_ROWS ROWS_OF_FLASH
#include "node/stats/stats_rows.def"
}

void
stats_flash_emit_regions(struct stats_sink *s)
{
    const struct node *n = s->worker->node;

    for (unsigned i = 0; i < flash_region_count(n); i++) {
        struct flash_region_stats region = flash_region_stats(n, i);
        /* Sequence numbers start at random, and a row holds a signed number. */
        uint64_t sequence = region.sequence & INT64_MAX, bytes = region.live_bytes;

        stats_set_prefix(s, "%u", i);
#define STATS_ROWS ROWS_OF_REGION
#include "node/stats/stats_rows.def"
    }
}
