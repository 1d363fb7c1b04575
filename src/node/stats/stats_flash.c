/*
 * stats_flash.c - answers "stats flash".
 *
 * Tested in t/unit/node/stats/stats.c.
 */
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
