/*
 * stats_regions.c - answers "stats regions".
 *
 * Tested in t/cluster/regions.py and t/scenarios/regions_display.py.
 */
#include "node/core/regions.h"
#include "node/stats/stats.h"
#include "settings/region_list.h"
#include "store/store_replication.h"

unsigned
stats_regions_rows(struct node *n, struct regions_row *ret)
{
    struct regions_row known[REGIONS_MAX];
    unsigned count = regions_rows(n, known);
    char own[SETTINGS_TEXT_MAX];
    char others[SETTINGS_TEXT_MAX];
    struct region_list list;
    struct err_detail why;

    if (!region_list_is_set(n->settings)) {
        return 0;
    }
    /* The two may be read between their changes, and not fit together. */
    if (region_list_parse(settings_text(n->settings, SETTING_region, own),
                          settings_text(n->settings, SETTING_regions, others), &list, &why)) {
        memcpy(ret, known, count * sizeof *known);
        return count;
    }
    for (unsigned i = 0; i < list.count; i++) {
        ret[i] = (struct regions_row){ .state = REGION_UNKNOWN, .reason = "not contacted yet" };
        memcpy(ret[i].name, list.entry[i].name, sizeof ret[i].name);
        for (unsigned k = 0; k < count; k++) {
            if (strcmp(known[k].name, ret[i].name) == 0) {
                ret[i] = known[k];
            }
        }
    }
    return list.count;
}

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
    unsigned count = stats_regions_rows(n, row);
    usec_t clock = store_time_of(store_version_at(n->store, s->worker->now));

#define STATS_ROWS ROWS_OF_REGIONS
#include "node/stats/stats_rows.def"
    for (unsigned i = 1; i < count; i++) {
        region_emit(s, &row[i], clock);
    }
}
