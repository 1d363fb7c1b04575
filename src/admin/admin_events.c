#include "admin/admin_events.h"
#include "admin/admin_handler.h"
#include "base/num.h"
#include "encoding/namespace_text.h"
#include "encoding/uri.h"

#define SILENT_MAX 15 /* ticks between keep-alives: proxies close idle connections */

void
admin_events(struct call *c)
{
    static const char *const name[] = { "mutations", "evictions" };
    struct admin_prefix *prefix[] = { &c->response->mutations, &c->response->evictions };

    for (size_t i = 0; i < 2; i++) {
        struct admin_prefix *p = prefix[i];
        enum query_found found = admin_query(c, name[i], p->bytes, sizeof p->bytes, &p->len);

        if (found == QUERY_BAD) {
            return;
        }
        p->wanted = found == QUERY_FOUND;
    }
    c->response->type = "text/event-stream";
    c->response->stream = true;
}

void
admin_events_init(struct admin_events *e, const struct admin *a, const struct admin_response *r)
{
    *e = (struct admin_events){ .admin = a, .evicted = -1 };
    e->mutations = r->mutations;
    e->evictions = r->evictions;
}

const char *
admin_events_command(const struct admin_events *e, bool self)
{
    if (!self) {
        return "watch mutations deletions\r\n";
    }
    if (e->mutations.wanted) {
        return e->evictions.wanted ? "watch members mutations deletions evictions\r\n"
                                   : "watch members mutations deletions\r\n";
    }
    return e->evictions.wanted ? "watch members evictions\r\n" : "watch members\r\n";
}

bool
admin_events_addresses(const struct admin_events *e, struct buf *ret)
{
    const struct admin_backend *backend = &e->admin->backend;
    struct slice command = SLICE("stats cluster\r\n"), rest, self;
    struct listed_member m;
    struct buf rows = { 0 };
    bool ok = true;

    ret->len = 0;
    if (!e->mutations.wanted) {
        return true;
    }
    if (backend->ask(backend->arg, &command, 1, &rows, NULL)) {
        buf_free(&rows);
        return false;
    }
    rest = slice_of(rows.ptr, rows.len);
    self = stat_rows_find(rest, "self");
    while (ok && member_list_next(&rest, &m)) {
        struct slice address = member_list_value(&m, "cluster");

        if (!slice_eq(m.id, self) && !member_list_is_down(&m)) {
            ok = buf_add(ret, address.ptr, address.len) && buf_add(ret, "", 1);
        }
    }
    buf_free(&rows);
    return ok;
}

/* -- lines ------------------------------------------------------------------------------------- */

/* Takes the next "name=value" of a line. Returns false at the end. */
static bool
field_next(struct slice *rest, struct slice *ret_name, struct slice *ret_value)
{
    while (rest->len > 0) {
        struct slice field = slice_take(rest, ' ');

        *ret_value = field;
        *ret_name = slice_take(ret_value, '=');
        if (ret_name->len < field.len) {
            return true;
        }
    }
    return false;
}

static struct slice
field_find(struct slice line, const char *name)
{
    struct slice found, value;

    while (field_next(&line, &found, &value)) {
        if (slice_is(found, name)) {
            return value;
        }
    }
    return SLICE("");
}

static bool
key_fits(struct slice key, const struct admin_prefix *prefix)
{
    return prefix->wanted && slice_starts(key, slice_of(prefix->bytes, prefix->len));
}

/* Writes "<seconds>.<microseconds>" as a number. The microseconds lack leading zeroes. */
static void
put_time(struct json *j, struct slice ts)
{
    uint64_t seconds = 0, usec = 0;
    struct buf text = { 0 };

    if (num_parse_u64(slice_take(&ts, '.'), &seconds) && num_parse_u64(ts, &usec) &&
        usec < 1000000) {
        j->failed = j->failed || !buf_printf(&text, "%llu.%06llu", (unsigned long long)seconds,
                                             (unsigned long long)usec);
        json_put_raw(j, "time", slice_of(text.ptr, text.len));
        buf_free(&text);
    }
}

/* Appends the event, without the line's internal fields. */
static bool
put_event(const char *event, struct slice line, struct slice key, struct buf *out)
{
    static const char hidden[] = "ts gid type key cfd clsid status cmd";
    struct json j = { .out = out, .quotes_long_numbers = true };
    struct slice name, value;
    char room[512];
    size_t len;

    if (!buf_printf(out, "event: %s\ndata: ", event)) {
        return false;
    }
    json_open(&j, NULL, '{');
    put_time(&j, field_find(line, "ts"));
    if (key.len > 0) {
        admin_json_text(&j, "key", key);
    }
    if (field_find(line, "cmd").len > 0) {
        admin_json_text(&j, "event",
                        slice_is(field_find(line, "type"), "deleted") ? SLICE("deleted")
                                                                      : SLICE("stored"));
        admin_json_text(&j, "command", field_find(line, "cmd"));
    }
    while (field_next(&line, &name, &value)) {
        if (admin_row_name_ok(name) && !slice_is_listed(name, hidden, ' ')) {
            /* "127.0.0.1%3A11211" */
            bool fits = uri_decode(value, room, sizeof room, &len);

            stat_json_put_row(&j, name, fits ? slice_of(room, len) : value);
        }
    }
    json_close(&j, '}');
    return !j.failed && buf_add(out, "\n\n", 2);
}

bool
admin_events_line(struct admin_events *e, struct slice line, bool self, struct buf *out)
{
    struct slice type = field_find(line, "type"), text = field_find(line, "key"), key = SLICE("");
    char room[KEY_MAX];
    const char *event = NULL;

    if (!self && text.len > 0 && !namespace_text_strip(e->admin->key_prefix, &text)) {
        return true;
    }
    if (text.len > 0 && e->admin->hides_keys) {
        key = SLICE("(hidden)"); /* as this node's own watcher writes it */
    } else if (text.len > 0 && uri_decode(text, room, sizeof room, &key.len)) {
        key.ptr = room;
    }
    if (slice_is(type, "member")) {
        struct slice what = field_find(line, "event");

        event = "member";
        e->joined = e->joined || slice_is(what, "joined") || slice_is(what, "returned");
    } else if (slice_is(type, "ring")) {
        event = "ring";
    } else if (slice_is(type, "eviction") && key_fits(key, &e->evictions)) {
        event = "eviction";
    } else if ((slice_is(type, "deleted") ||
                (slice_is(type, "item_store") && slice_is(field_find(line, "status"), "stored"))) &&
               key_fits(key, &e->mutations)) {
        event = "mutation";
    }
    if (!event) {
        return true;
    }
    e->silent = 0;
    return put_event(event, line, key, out);
}

/* -- once a second ----------------------------------------------------------------------------- */

/* Returns "evictions" of "stats", or -1 if unknown. */
static int64_t
evictions_now(const struct admin_events *e)
{
    const struct admin_backend *backend = &e->admin->backend;
    struct slice command = SLICE("stats\r\n");
    struct buf rows = { 0 };
    int64_t count = -1;

    if (!backend->ask(backend->arg, &command, 1, &rows, NULL) &&
        !num_parse_i64(stat_rows_find(slice_of(rows.ptr, rows.len), "evictions"), &count)) {
        count = -1;
    }
    buf_free(&rows);
    return count;
}

bool
admin_events_tick(struct admin_events *e, struct buf *out)
{
    int64_t now = evictions_now(e), before = e->evicted;

    e->evicted = now;
    if (before >= 0 && now > before) {
        e->silent = 0;
        return buf_printf(out, "event: eviction\ndata: {\"count\":%lld}\n\n",
                          (long long)(now - before));
    }
    if (++e->silent < SILENT_MAX) {
        return true;
    }
    e->silent = 0;
    return buf_printf(out, ": still here\n\n");
}
