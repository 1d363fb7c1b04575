#include "encoding/explain_json.h"
#include "encoding/stat_json.h"
#include "encoding/stat_rows.h"

/* Returns what follows "N:"; it is empty for a plain row. */
static struct slice
replica_member(struct slice name)
{
    const char *colon = name.len > 0 ? memchr(name.ptr, ':', name.len) : NULL;

    return colon ? slice_from(name, (size_t)(colon + 1 - name.ptr)) : SLICE("");
}

void
explain_json_put(struct json *j, struct slice key, struct slice rows)
{
    struct slice name;
    struct slice value;
    bool is_open = false;

    stat_json_put_bytes(j, "key", key);
    for (struct slice rest = rows; stat_rows_next(&rest, &name, &value);) {
        if (slice_is(name, "node_name") && !slice_is(value, "-")) {
            json_put_string(j, "node_name", value);
        } else if (slice_is(name, "pool")) {
            json_put_string(j, "pool", value);
        } else if (replica_member(name).len == 0) {
            stat_json_put_row(j, name, value);
        }
    }
    json_open(j, "replicas", '[');
    while (stat_rows_next(&rows, &name, &value)) {
        name = replica_member(name);
        if (slice_is(name, "name")) {
            if (is_open) {
                json_close(j, '}');
            }
            json_open(j, NULL, '{');
            json_put_string(j, "name", value);
            is_open = true;
        } else if (is_open && name.len > 0) {
            stat_json_put_row(j, name, value);
        }
    }
    if (is_open) {
        json_close(j, '}');
    }
    json_close(j, ']');
}
