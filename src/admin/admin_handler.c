/*
 * admin_handler.c - parses queries, sends commands to nodes and converts replies to JSON.
 */
#include "admin/admin_handler.h"
#include "encoding/uri.h"
#include "types/reply.h"

#include <jansson.h>

/* -- the query --------------------------------------------------------------------------------- */

enum query_found
admin_query(struct call *c, const char *name, char *out, size_t size, size_t *ret_len)
{
    struct slice rest = c->query;

    while (rest.len > 0) {
        struct slice part = slice_take(&rest, '&'), value = part;

        if (!slice_is(slice_take(&value, '='), name) || part.len == strlen(name)) {
            continue;
        }
        if (!uri_decode_query(value, out, size, ret_len)) {
            admin_refuse(c->response, 400,
                         "%s= has more than %zu bytes, or a %% without its digits", name, size);
            return QUERY_BAD;
        }
        return QUERY_FOUND;
    }
    return QUERY_ABSENT;
}

/* True if the route takes a parameter of this name. */
static bool
query_is_known(const struct call *c, struct slice name)
{
    const struct admin_route *r = c->route;

    for (size_t i = 0; i < ADMIN_ROUTE_QUERY_MAX && r->query[i].name; i++) {
        if (slice_is(name, r->query[i].name)) {
            return true;
        }
    }
    return r->key && c->tail.len == 0 && slice_is(name, r->key);
}

/* True if the parameter occurs more than once. */
static bool
query_is_repeated(struct slice query, struct slice name)
{
    unsigned count = 0;

    while (query.len > 0) {
        struct slice part = slice_take(&query, '&');

        count += part.len > name.len && slice_eq(slice_take(&part, '='), name);
    }
    return count > 1;
}

bool
admin_query_fits(struct call *c)
{
    struct slice rest = c->query;

    while (c->route->does != ADMIN_ROUTE_READS && rest.len > 0) {
        struct slice part = slice_take(&rest, '&'), value = part, name = slice_take(&value, '=');
        const bool sign = name.len < part.len;
        const int len = (int)(name.len < 64 ? name.len : 64);

        if (part.len == 0) {
            continue; /* "&&" */
        }
        if (!query_is_known(c, name)) {
            admin_refuse(c->response, 400,
                         "\"%.*s\" is not a parameter of this path", len, name.ptr);
            return false;
        }
        if (!sign || query_is_repeated(c->query, name)) {
            admin_refuse(c->response, 400, sign ? "%.*s= is given twice" : "%.*s has no \"=\"", len,
                         name.ptr);
            return false;
        }
    }
    return true;
}

/* -- the body ---------------------------------------------------------------------------------- */

bool
admin_body_fits(struct call *c)
{
    const struct admin_route *r = c->route;

    if (c->request->body.len == 0 || r->body || r->raw_body) {
        return true;
    }
    admin_refuse(c->response, 400, "this path takes no body%s",
                 r->query[0].name ? "; put its parameters into the query" : "");
    return false;
}

json_t *
admin_body_object(struct call *c)
{
    struct slice text = c->request->body;
    json_error_t why;
    json_t *member, *body = json_loadb(text.len > 0 ? text.ptr : "", text.len,
                                       JSON_REJECT_DUPLICATES | JSON_ALLOW_NUL, &why);
    const char *name;

    if (!json_is_object(body)) {
        admin_refuse(c->response, 400, "the body is not a JSON object%s%s", body ? "" : ": ",
                     body ? "" : why.text);
        json_decref(body);
        return NULL;
    }
    json_object_foreach(body, name, member) {
        if (!slice_is_listed(slice_of(name, strlen(name)), c->route->body, ' ')) {
            admin_refuse(c->response, 400, "unknown member \"%.64s\"", name);
            json_decref(body);
            return NULL;
        }
    }
    return body;
}

/* -- commands ---------------------------------------------------------------------------------- */

const struct admin_backend *
admin_backend_of(const struct call *c)
{
    return c->request->tenant && !c->route->open ? c->request->tenant : &c->admin->backend;
}

unsigned
admin_status_of_error(err_t e)
{
    return e == ERR_TIMEOUT ? 504 : e == ERR_NOMEM ? 500 : 502;
}

bool
admin_ask(struct call *c, const struct slice *part, size_t parts, struct buf *ret)
{
    const struct admin_backend *backend = admin_backend_of(c);
    struct err_detail d = { "" };
    err_t e = backend->ask(backend->arg, part, parts, ret, &d);

    if (e) {
        admin_refuse(c->response, admin_status_of_error(e), "%s", d.text);
    }
    return !e;
}

bool
admin_ask_rows(struct call *c, const char *command, struct buf *ret)
{
    struct slice part[] = { slice_of(command, strlen(command)), SLICE("\r\n") };

    if (!admin_ask(c, part, 2, ret)) {
        return false;
    }
    if (ret->len < 5 || memcmp(ret->ptr + ret->len - 5, "END\r\n", 5) != 0) {
        admin_complain(c, slice_of(ret->ptr, ret->len));
        return false;
    }
    return true;
}

void
admin_ask_optional(struct call *c, const char *command, struct buf *ret)
{
    struct admin_response ignored = { 0 };
    struct call one = *c;

    one.response = &ignored;
    if (!admin_ask_rows(&one, command, ret)) {
        ret->len = 0;
    }
    buf_free(&ignored.body);
}

unsigned
admin_status_of_reply(struct slice answer, struct err_detail *ret_why)
{
    static const struct {
        enum reply_code code;
        unsigned status;
    } known[] = {
        { RPL_TOO_LARGE, 413 },       { RPL_PEER_TIMEOUT, 504 },  { RPL_CLUSTER_REFUSED, 403 },
        { RPL_CLUSTER_UNKNOWN, 404 }, { RPL_CLUSTER_ALIVE, 409 }, { RPL_CLUSTER_LAST, 409 },
        { RPL_ERROR, 501 },           { RPL_PREFIX_REFUSED, 403 }, { RPL_WALK_REFUSED, 403 },
        { RPL_DENIED_KEY, 403 },      { RPL_DENIED_WRITE, 403 },  { RPL_DENIED_COMMAND, 403 },
    };
    static const char client[] = "CLIENT_ERROR ", server[] = "SERVER_ERROR ";
    unsigned status;
    bool by_client;

    answer = slice_before(answer, '\r');
    by_client = answer.len > sizeof client && memcmp(answer.ptr, client, sizeof client - 1) == 0;
    status = by_client ? 400 : 503;
    for (size_t i = 0; i < sizeof known / sizeof known[0]; i++) {
        if (slice_is(answer, reply_text(known[i].code))) {
            status = known[i].status;
        }
    }
    if (status == 501) {
        answer = SLICE("not supported by this node");
    }
    if (by_client ||
        (answer.len > sizeof server && memcmp(answer.ptr, server, sizeof server - 1) == 0)) {
        answer = slice_from(answer, sizeof server - 1);
    }
    err_set(ret_why, ERR_OK, "%.*s", (int)answer.len, answer.len > 0 ? answer.ptr : "");
    return status;
}

void
admin_complain(struct call *c, struct slice answer)
{
    struct err_detail why;
    unsigned status = admin_status_of_reply(answer, &why);

    admin_refuse(c->response, status, "%s", why.text);
}

/* -- JSON -------------------------------------------------------------------------------------- */

struct json
admin_json(struct call *c)
{
    struct json j = { .out = &c->response->body, .quotes_long_numbers = true };

    c->response->body.len = 0;
    json_open(&j, NULL, '{');
    return j;
}

void
admin_json_end(struct call *c, struct json *j)
{
    json_close(j, '}');
    if (j->failed) {
        admin_refuse(c->response, 500, "out of memory");
    }
}

void
admin_json_text(struct json *j, const char *name, struct slice text)
{
    if (text.len == 0) {
        json_put_null(j, name);
    } else {
        stat_json_put_bytes(j, name, text);
    }
}

bool
admin_row_name_ok(struct slice name)
{
    return name.len > 0 && !memchr(name.ptr, '\0', name.len) && json_valid_text(name);
}

void
admin_json_node(struct json *j, struct slice id, struct slice client, struct slice name)
{
    admin_json_text(j, "node", id);
    admin_json_text(j, "client", client);
    admin_json_text(j, "name", name);
}
