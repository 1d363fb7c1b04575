/*
 * stats_regions.c - answers "stats regions".
 *
 * Tested in t/cluster/regions.py.
 */
#include "node/core/regions.h"
#include "node/stats/stats.h"
#include "store/store_replication.h"

static void
region_emit(struct stats_sink *s, const struct regions_row *row, usec_t clock)
{
    usec_t until = row->synced_until != 0 ? store_time_of(row->synced_until) : 0;

    stats_set_prefix(s, "%s", row->name);
#define STATS_ROWS ROWS_OF_OTHER_REGION
#include "node/stats/stats_rows.def"
}

void
stats_regions_emit(struct stats_sink *s)
{
    struct node *n = s->worker->node;
    struct regions_row row[REGIONS_MAX];
    unsigned count = regions_rows(n, row);
    usec_t clock = store_time_of(store_version_at(n->store, s->worker->now));

#define STATS_ROWS ROWS_OF_REGIONS
#include "node/stats/stats_rows.def"
    for (unsigned i = 1; i < count; i++) {
        region_emit(s, &row[i], clock);
    }
}
