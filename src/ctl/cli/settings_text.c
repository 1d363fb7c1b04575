#include "ctl/cli/settings_text.h"
#include "encoding/member_list.h"
#include "encoding/stat_json.h"
#include "encoding/stat_rows.h"
#include "findings/cluster_rules.h"
#include "findings/finding_text.h"

#include <stdio.h>

static bool
is_said(struct slice value)
{
    return value.len > 0 && !slice_is(value, "-");
}

void
settings_text_print_change(struct slice cluster)
{
    struct slice text = stat_rows_find(cluster, "settings_change");

    if (is_said(text)) {
        printf("%.*s\n", (int)text.len, text.ptr);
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
settings_text_print(struct slice cluster)
{
    struct finding_list l = { .row = NULL };
    char text[FINDING_TEXT_MAX];

    cluster_rules_apply_settings(&l, cluster);
    for (size_t i = 0; i < l.count; i++) {
        puts(finding_text_line(&l.row[i], text));
    }
    finding_list_fini(&l);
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
