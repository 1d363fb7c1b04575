/*
 * cmd_explain.c - shows where a key is, or why it is gone: `magpiectl explain`.
 *
 * Tested in t/system/explain.py.
 */
#include "ctl/cli/output.h"
#include "ctl/cli/stat_query.h"
#include "ctl/commands/commands.h"
#include "encoding/base64.h"
#include "encoding/explain_json.h"
#include "encoding/sanitize.h"
#include "proto/resp.h"

static err_t
explain_ask(struct subcommand_call *c, struct slice key, struct buf *ret, struct err_detail *d)
{
    char room[KEY_MAX];
    char coded[BASE64_TEXT_LEN(KEY_MAX)];
    char line[sizeof coded + sizeof "explain  b"];
    size_t len = 0;

    key = key.len > KEY_MAX ? resp_shorten_key(key, room) : key;
    if (key.len == 0 || !base64_encode(key, coded, sizeof coded, &len)) {
        return err_set(d, ERR_INVALID, "a key must not be empty");
    }
    snprintf(line, sizeof line, "explain %.*s b", (int)len, coded);
    err_t e = stat_query_ask(&c->link, line, ret, d);

    return e == ERR_UNKNOWN ? err_set(d, e, "the server cannot explain keys; that needs Magpie 0.4")
                            : e;
}

static void
row_print(struct buf *rows, const char *name)
{
    struct slice text = stat_rows_find(stat_query_of(rows), name);

    if (text.len > 0) {
        sanitize_text(rows->ptr + (text.ptr - rows->ptr), text.len);
        printf("%.*s\n", (int)text.len, text.ptr);
    }
}

static err_t
key_decode(struct slice word, struct buf *ret, struct err_detail *d)
{
    if (!buf_reserve(ret, word.len + 1)) {
        return err_set(d, ERR_NOMEM, "out of memory for the key");
    }
    return base64_decode(word, ret->ptr, word.len, &ret->len)
               ? ERR_OK
               : err_set(d, ERR_INVALID, "the key is not base64");
}

err_t
cmd_explain_run(struct subcommand_call *c, enum subcommand_exit *ret, struct err_detail *d)
{
    struct slice key = slice_of(c->argv[0], strlen(c->argv[0]));
    struct buf decoded = { 0 };
    struct buf rows = { 0 };
    err_t e = ERR_OK;

    *ret = SUBCOMMAND_OK; /* an absent key is an answer too */
    if ((c->given & SUBCOMMAND_BASE64) != 0) {
        e = key_decode(key, &decoded, d);
        key = stat_query_of(&decoded);
    }
    e = e ? e : explain_ask(c, key, &rows, d);
    if (!e && (c->given & SUBCOMMAND_JSON) != 0) {
        struct output s;

        output_begin(&s);
        explain_json_put(&s.json, key, stat_query_of(&rows));
        e = output_end(&s, d);
    } else if (!e) {
        row_print(&rows, "summary");
        row_print(&rows, "placement");
        if (stat_rows_find(stat_query_of(&rows), "pool").len > 0) {
            output_plain(SLICE("pool "));
            row_print(&rows, "pool");
        }
    }
    buf_free(&decoded);
    buf_free(&rows);
    return e;
}
