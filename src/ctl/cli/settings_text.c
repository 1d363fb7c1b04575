#include "ctl/cli/settings_text.h"
#include "encoding/member_list.h"
#include "encoding/stat_json.h"
#include "encoding/stat_rows.h"

#include <stdio.h>

#define NAMES_MAX 3u /* in one line */

static bool
is_said(struct slice value)
{
    return value.len > 0 && !slice_is(value, "-");
}

/* Prints the names of the members that have the same value in that row, and returns their number.
 * Does nothing unless `first` is the first of them. */
static unsigned
names_print(struct slice cluster, const struct listed_member *first, const char *row,
            const char *label)
{
    struct slice value = member_list_value(first, row);
    struct listed_member m;
    unsigned count = 0;

    while (is_said(value) && member_list_next(&cluster, &m)) {
        if (!slice_eq(member_list_value(&m, row), value)) {
            continue;
        }
        if (count == 0 && !slice_eq(m.id, first->id)) {
            return 0;
        }
        if (count++ < NAMES_MAX) {
            printf("%s%.*s", count > 1 ? ", " : label, (int)m.name.len, m.name.ptr);
        }
    }
    if (count > NAMES_MAX) {
        printf(" and %u more", count - NAMES_MAX);
    }
    return count;
}

void
settings_text_print_change(struct slice cluster, const char *label)
{
    struct slice text = stat_rows_find(cluster, "settings_change");

    if (is_said(text)) {
        printf("%s%.*s\n", label, (int)text.len, text.ptr);
    }
}

struct slice
settings_text_find_asking(struct slice cluster)
{
    struct listed_member m;

    while (member_list_next(&cluster, &m)) {
        if (is_said(member_list_value(&m, "asks"))) {
            return m.name;
        }
    }
    return SLICE("");
}

void
settings_text_print(struct slice cluster, const char *label)
{
    struct listed_member m;
    struct slice text;

    settings_text_print_change(cluster, label);
    for (struct slice rest = cluster; member_list_next(&rest, &m);) {
        unsigned count = names_print(cluster, &m, "asks", label);

        text = member_list_value(&m, "asks");
        if (count > 0) {
            printf(" %s for a value that is not in force: %.*s\n", count > 1 ? "ask" : "asks",
                   (int)text.len, text.ptr);
        }
    }
    for (struct slice rest = cluster; member_list_next(&rest, &m);) {
        text = member_list_value(&m, "unsaved");
        if (names_print(cluster, &m, "unsaved", label) > 0) {
            printf(": a restart would undo %.*s; put it in the configuration\n", (int)text.len,
                   text.ptr);
        }
    }
}

void
settings_text_print_advice(struct slice cluster)
{
    struct slice advice = stat_rows_find(cluster, "settings_advice");

    if (is_said(advice)) {
        printf("advice       %.*s\n", (int)advice.len, advice.ptr);
    }
}

void
settings_text_say(struct json *j, struct slice cluster)
{
    struct listed_member m;

    json_open(j, "cluster_settings", '{');
    stat_json_put(j, "state", stat_rows_find(cluster, "settings"));
    stat_json_put(j, "change", stat_rows_find(cluster, "settings_change"));
    stat_json_put(j, "advice", stat_rows_find(cluster, "settings_advice"));
    json_open(j, "members", '[');
    while (member_list_next(&cluster, &m)) {
        if (is_said(member_list_value(&m, "asks")) || is_said(member_list_value(&m, "unsaved"))) {
            json_open(j, NULL, '{');
            json_put_string(j, "name", m.name);
            stat_json_put(j, "asks", member_list_value(&m, "asks"));
            stat_json_put(j, "unsaved", member_list_value(&m, "unsaved"));
            json_close(j, '}');
        }
    }
    json_close(j, ']');
    json_close(j, '}');
}
