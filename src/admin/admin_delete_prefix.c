/*
 * admin_delete_prefix.c - deletes the keys with a prefix on all nodes: DELETE /keys.
 *
 * Tested in t/cluster/walk.py.
 */
#include "admin/admin_handler.h"
#include "base/num.h"
#include "encoding/base64.h"
#include "encoding/tokenize.h"

/* Returns false with an error response unless the parameter is absent, or a boolean. */
static bool
flag_read(struct call *c, const char *name, bool *ret)
{
    char text[8];
    size_t len = 0;
    enum query_found found = admin_query(c, name, text, sizeof text, &len);
    struct slice word = found == QUERY_FOUND ? slice_of(text, len) : SLICE("false");

    *ret = slice_is(word, "true") || slice_is(word, "1");
    if (found == QUERY_BAD || (!*ret && !slice_is(word, "false") && !slice_is(word, "0"))) {
        admin_refuse(c->response, 400, "%s= must be true or false", name);
        return false;
    }
    return true;
}

/* Answers with the last line of the reply. The lines before it only report progress. */
static void
result_tell(struct call *c, struct slice reply, bool is_dry_run, bool skips_count)
{
    size_t start = reply.len > 2 ? reply.len - 2 : 0;
    uint64_t count = 0;

    while (start > 0 && reply.ptr[start - 1] != '\n') {
        start--;
    }
    struct slice line = slice_from(reply, start), rest = line;

    rest.len -= rest.len >= 2 ? 2 : 0;
    if (!slice_is(token_next(&rest), is_dry_run ? "FOUND" : "DELETED") ||
        (!skips_count && !num_parse_u64(token_next(&rest), &count))) {
        admin_complain(c, line);
        return;
    }
    struct json j = admin_json(c);

    json_put_bool(&j, "dry_run", is_dry_run);
    if (!skips_count) {
        json_put_int(&j, "keys", (int64_t)count);
    }
    admin_json_end(c, &j);
}

void
admin_delete_prefix(struct call *c)
{
    char prefix[KEY_MAX], coded[BASE64_TEXT_LEN(KEY_MAX)];
    size_t len = 0, coded_len = 0;
    struct buf reply = { 0 };
    bool is_dry_run, skips_count;

    if (admin_query(c, "prefix", prefix, sizeof prefix, &len) == QUERY_BAD ||
        !flag_read(c, "dry_run", &is_dry_run) || !flag_read(c, "no_count", &skips_count)) {
        return;
    }
    if (len == 0 || !base64_encode(slice_of(prefix, len), coded, sizeof coded, &coded_len)) {
        admin_refuse(c->response, 400, "prefix= is missing or empty");
        return;
    }
    /* The lines of progress keep a long walk from timing out. */
    struct slice part[] = { SLICE("delete_prefix "), slice_of(coded, coded_len),
                            skips_count ? SLICE(" no_count") : SLICE(""),
                            is_dry_run ? SLICE(" b progress dry_run\r\n")
                                       : SLICE(" b progress\r\n") };

    if (admin_ask(c, part, 4, &reply)) {
        result_tell(c, slice_of(reply.ptr, reply.len), is_dry_run, skips_count);
    }
    buf_free(&reply);
}
