/*
 * admin_explain.c - serves /explain: where a key is, or why it is gone.
 *
 * Tested in t/system/explain.py.
 */
#include "admin/admin_handler.h"
#include "encoding/base64.h"
#include "encoding/explain_json.h"
#include "encoding/uri.h"

#include <stdio.h>

void
admin_explain(struct call *c)
{
    char key[EXPLAIN_KEY_MAX];
    char coded[BASE64_TEXT_LEN(EXPLAIN_KEY_MAX)];
    char command[sizeof coded + sizeof "explain  b"];
    struct buf rows = { 0 };
    size_t len = 0;
    size_t coded_len = 0;

    if (c->route->key && c->tail.len > 0) {
        len = uri_decode(c->tail, key, sizeof key, &len) ? len : 0;
    } else if (admin_query(c, "key", key, sizeof key, &len) == QUERY_BAD) {
        return;
    }
    if (len == 0 || !base64_encode(slice_of(key, len), coded, sizeof coded, &coded_len)) {
        admin_refuse(c->response, 400, "a key has 1 to %d bytes, and two hex digits after each %%",
                     EXPLAIN_KEY_MAX);
        return;
    }
    snprintf(command, sizeof command, "explain %.*s b", (int)coded_len, coded);
    if (admin_ask_rows(c, command, &rows)) {
        struct json j = admin_json(c);

        explain_json_put(&j, slice_of(key, len), slice_of(rows.ptr, rows.len));
        admin_json_end(c, &j);
    }
    buf_free(&rows);
}
