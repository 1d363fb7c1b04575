/*
 * stat_table.h - provides the rows of statistics.def as data, for /metrics and the manual.
 *
 * Any thread.  Tested in t/unit/types/tables.c.
 */
#pragma once
#include "base/slice.h"
#include "types/metrics.h"

#define STATISTIC_BY_CODE (-1) /* as a number: /metrics does not copy the key's value */

enum statistic_form {
    STATISTIC_END,
    STATISTIC_GROUP, /* key is the title */
    STATISTIC_FAMILY,
    STATISTIC_COUNTED, /* number is the enum metric */
    STATISTIC_COMPUTED,
};

/* statistics.def explains the columns. */
struct statistic {
    enum statistic_form form;
    int number;
    enum metric_kind kind;
    const char *key, *metric, *help;
};

/* Ends with a row of the form STATISTIC_END. */
extern const struct statistic stat_table_rows[];

/* Returns the name of a metric without its labels. */
struct slice stat_table_family_name(const char *metric);
/* Returns the row with the kind and the help of a Prometheus family, or NULL. */
const struct statistic *stat_table_find_family(struct slice name);
/* Returns the EXPORT with this number in a group, such as "stats slabs", or NULL. */
const struct statistic *stat_table_find_export(const char *group, int number);
