#include "encoding/stat_json.h"
#include "encoding/base64.h"
#include "encoding/stat_rows.h"

#include <stdio.h>
#include <stdlib.h>

#define NUMBER_MAX     18 /* characters of a number that surely fits into 64 bits */
#define NAME_PARTS_MAX 4  /* nesting depth; deeper parts keep their colons */

/* True if the row's value is an identifier, even if it looks numeric or empty. */
static bool
row_is_name(struct slice name)
{
    static const char names[] = "self name node ring_digest digest zone hash client data_dir key "
                                "critical_zone via clock_peer sync_peer magpie_version worst_node "
                                "node_name prefix primary settings_digest";

    return slice_is_listed(name, names, ' ');
}

void
stat_json_put_row(struct json *j, struct slice name, struct slice value)
{
    bool is_string = row_is_name(name) || (j->quotes_long_numbers && value.len > NUMBER_MAX);

    json_name(j, name);
    if (value.len == 0 || slice_is(value, "-")) {
        json_put_null(j, NULL);
    } else if (!is_string && (slice_is(value, "yes") || slice_is(value, "no"))) {
        json_put_bool(j, NULL, value.len == 3);
    } else if (!is_string && json_valid_number(value)) {
        json_put_raw(j, NULL, value);
    } else {
        json_put_string(j, NULL, value);
    }
}

void
stat_json_put(struct json *j, const char *name, struct slice value)
{
    stat_json_put_row(j, slice_of(name, strlen(name)), value);
}

/* Writes the leading rows with the name prefix head, which ends with a colon or is empty. */
static void
group_put(struct json *j, struct slice *rest, struct slice head, unsigned depth)
{
    struct slice next = *rest, name, value;

    while (stat_rows_next(&next, &name, &value) && slice_starts(name, head)) {
        struct slice tail = slice_from(name, head.len);
        struct slice part = slice_before(tail, ':');

        if (part.len == tail.len || depth == NAME_PARTS_MAX) {
            stat_json_put_row(j, tail, value);
            *rest = next;
            continue;
        }
        json_name(j, part);
        json_open(j, NULL, '{');
        group_put(j, rest, slice_of(name.ptr, head.len + part.len + 1), depth + 1);
        json_close(j, '}');
        next = *rest;
    }
}

void
stat_json_put_rows(struct json *j, const char *name, struct slice rows)
{
    json_open(j, name, '{');
    group_put(j, &rows, SLICE(""), 1);
    json_close(j, '}');
}

void
stat_json_put_bytes(struct json *j, const char *name, struct slice bytes)
{
    size_t len = BASE64_TEXT_LEN(bytes.len);
    char coded_name[64], *coded;

    if (json_valid_text(bytes)) {
        json_put_string(j, name, bytes);
        return;
    }
    coded = malloc(len);
    if (!coded || !base64_encode(bytes, coded, len, &len)) {
        j->failed = true;
    } else {
        snprintf(coded_name, sizeof coded_name, "%s_base64", name);
        json_put_string(j, coded_name, slice_of(coded, len));
    }
    free(coded);
}
