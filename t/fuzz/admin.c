/*
 * admin.c - any HTTP request, and any answers that a node could give to it.
 *
 * The first line is "METHOD TARGET"; up to an empty line follow headers that mean something, each
 * behind its number, and behind an "=" what is special about node and client, see world_set(); then
 * the body, and behind "\n--\n" what nodes answer, one part for each question, separated the same
 * way.  Whatever is answered in JSON must be JSON, and events must keep their form.
 *
 * parser: src/admin/admin.c src/admin/admin_cluster.c src/admin/admin_events.c
 * parser: src/admin/admin_keys.c
 * parser: src/admin/admin_metrics.c src/admin/admin_openapi.c src/admin/admin_routes.c
 * parser: src/admin/admin_handler.c
 * parser: src/admin/admin_stats.c src/admin/admin_writes.c
 */
#include "admin/admin.h"
#include "admin/admin_events.h"
#include "admin/page.h"

#include <jansson.h>
#include <stdlib.h>

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len);

/* The real page is made while the programs are built. */
const struct admin_file admin_page[] = {
    { "/", "text/html", (const unsigned char *)"x", 1 },
    { 0 },
};

static struct slice answers;

static void
require(bool condition)
{
    if (!condition) {
        abort();
    }
}

/* Takes what stands in front of the mark; all, if it is not there. */
static struct slice
take(struct slice *rest, const char *mark)
{
    size_t len = strlen(mark), at = 0;
    struct slice part;

    while (at + len <= rest->len && memcmp(rest->ptr + at, mark, len) != 0) {
        at++;
    }
    if (at + len > rest->len) {
        part = *rest;
        *rest = slice_from(*rest, rest->len);
        return part;
    }
    part = slice_of(rest->ptr, at);
    *rest = slice_from(*rest, at + len);
    return part;
}

static err_t
answer(void *arg, const struct slice *part, size_t parts, struct buf *ret, struct err_detail *d)
{
    struct slice text = take(&answers, "\n--\n");

    (void)arg;
    require(parts > 0 && part[parts - 1].len >= 2);
    if (text.len == 0) {
        return err_set(d, ERR_TIMEOUT, "no answer in time");
    }
    return buf_add(ret, text.ptr, text.len) ? ERR_OK : ERR_NOMEM;
}

static bool
answer_members(void *arg, struct member_request *r, size_t count)
{
    for (; count > 0; count--, r++) {
        struct slice lines = slice_of(r->lines.ptr, r->lines.len);

        r->error = answer(arg, &lines, 1, &r->replies, &r->why);
    }
    return true;
}

/* Every event is "event: WORD", "data: {...}" and an empty line; others are comments. */
static void
check_events(struct slice out)
{
    while (out.len > 0) {
        struct slice line = take(&out, "\n"), data;
        json_t *value;

        if (line.len > 0 && line.ptr[0] == ':') {
            require(take(&out, "\n").len == 0);
            continue;
        }
        require(line.len > 7 && memcmp(line.ptr, "event: ", 7) == 0);
        data = take(&out, "\n");
        require(data.len > 6 && memcmp(data.ptr, "data: ", 6) == 0);
        value = json_loadb(data.ptr + 6, data.len - 6, JSON_ALLOW_NUL, NULL);
        require(json_is_object(value));
        json_decref(value);
        require(take(&out, "\n").len == 0);
    }
}

static void
run_stream(const struct admin *a, const struct admin_response *r)
{
    struct buf out = { 0 }, places = { 0 };
    struct admin_events e;

    admin_events_init(&e, a, r);
    (void)!admin_events_addresses(&e, &places);
    require(strlen(admin_events_command(&e, false)) > 2 &&
            strlen(admin_events_command(&e, true)) > 2);
    for (struct slice lines = answers; lines.len > 0;) {
        require(admin_events_line(&e, take(&lines, "\n"), false, &out));
    }
    for (unsigned tick = 0; tick < 20; tick++) {
        require(admin_events_tick(&e, &out));
    }
    check_events(slice_of(out.ptr, out.len));
    buf_free(&places);
    buf_free(&out);
}

/* Each letter says something. */
static void
world_set(struct admin *a, struct admin_request *q, struct slice letters)
{
    for (size_t i = 0; i < letters.len; i++) {
        switch (letters.ptr[i]) {
        case 't':
            a->token = "secret";
            break;
        case 'l':
            a->loopback = true;
            break;
        case 'y':
            a->commands = SETTINGS_COMMANDS_YES;
            break;
        case 'c':
            a->clustered = true;
            break;
        case 'f':
            q->local = false; /* from far */
            break;
        default:
            break;
        }
    }
}

int
LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len)
{
    struct admin a = { .backend = { .ask = answer, .ask_members = answer_members },
                       .client = "h:1", .name = "n", .host = "h",
                       .token = "" };
    struct slice rest = slice_of(bytes, len), head, line;
    struct admin_request q = { .local = true, .now = 1800000000 * USEC_PER_SEC };
    struct admin_response r, early = { .status = 200 };

    head = take(&rest, "\n\n");
    line = take(&head, "\n");
    q.method = take(&line, " ");
    q.target = line;
    while (head.len > 0) {
        line = take(&head, "\n");
        if (line.len > 0 && line.ptr[0] >= '0' && line.ptr[0] < '0' + ADMIN_HEADERS) {
            q.header[line.ptr[0] - '0'] = slice_from(line, 1);
        } else if (line.len > 0 && line.ptr[0] == '=') {
            world_set(&a, &q, line);
        }
    }
    q.body = take(&rest, "\n--\n");
    answers = rest;
    require(admin_admits(&a, &q, &early) || early.status >= 400);
    buf_free(&early.body);
    admin_answer(&a, &q, &r);
    require(early.status < 400 || early.status == r.status);
    require(r.status >= 200 && r.status < 600 && r.type != NULL);
    if (r.stream) {
        run_stream(&a, &r);
    } else if (strcmp(r.type, "application/json") == 0 && r.status != 304) {
        json_t *value = json_loadb(r.body.ptr, r.body.len, JSON_ALLOW_NUL, NULL);

        require(json_is_object(value));
        json_decref(value);
    }
    buf_free(&r.body);
    return 0;
}
