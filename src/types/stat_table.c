#include "types/stat_table.h"

#include <string.h>

#define BY_CODE             STATISTIC_BY_CODE
#define METRIC_COUNTER_USEC METRIC_COUNTER
#define METRIC_GAUGE_USEC   METRIC_GAUGE

#define STATS_ROWS               ROWS_OF_ALL
#define GROUP(title, text)       { STATISTIC_GROUP, .key = (title), .help = (text) },
#define FAMILY(kind, name, help) { STATISTIC_FAMILY, BY_CODE, METRIC_##kind, NULL, name, help },
#define METRIC_ROW(id, number, kind, key, value, metric, help)                                     \
    { STATISTIC_COUNTED, number, METRIC_##kind, key, metric, help },
#define EXPORT(number, kind, key, value, metric, help)                                             \
    { STATISTIC_COMPUTED, number, METRIC_##kind, key, metric, help },

const struct statistic stat_table_rows[] = {
#include "types/statistics.def"
    { .form = STATISTIC_END },
};

struct slice
stat_table_family_name(const char *metric)
{
    return slice_of(metric, strcspn(metric, "{"));
}

const struct statistic *
stat_table_find_family(struct slice name)
{
    for (const struct statistic *row = stat_table_rows; row->form != STATISTIC_END; row++) {
        if (row->metric && strncmp(row->metric, name.ptr, name.len) == 0 &&
            stat_table_family_name(row->metric).len == name.len) {
            return row; /* a FAMILY precedes its rows */
        }
    }
    return NULL;
}

const struct statistic *
stat_table_find_export(const char *group, int number)
{
    bool is_inside = false;

    for (const struct statistic *row = stat_table_rows; row->form != STATISTIC_END; row++) {
        if (row->form == STATISTIC_GROUP) {
            is_inside = strcmp(row->key, group) == 0;
        } else if (is_inside && row->form == STATISTIC_COMPUTED && row->number == number) {
            return row;
        }
    }
    return NULL;
}
