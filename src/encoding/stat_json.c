#include "encoding/stat_json.h"

/* True if the row's value is an identifier, even if it looks numeric or empty. */
static bool
row_is_name(struct slice name)
{
    static const char *const names[] = { "self", "name", "node", "ring_digest", "digest",
                                         "zone", "hash", "client", "data_dir", "key",
                                         "clock_peer", "sync_peer", "magpie_version",
                                         "worst_node" };

    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        if (slice_is(name, names[i])) {
            return true;
        }
    }
    return false;
}

void
stat_json_put(struct json *j, struct slice name, struct slice value)
{
    if (value.len == 0 || slice_is(value, "-")) {
        json_put_null(j);
    } else if (!json_valid_text(value)) {
        json_put_string(j, SLICE("(not text)"));
    } else if (row_is_name(name)) {
        json_put_string(j, value);
    } else if (slice_is(value, "yes") || slice_is(value, "no")) {
        json_put_bool(j, value.len == 3);
    } else if (json_valid_number(value)) {
        json_put_raw(j, value);
    } else {
        json_put_string(j, value);
    }
}
