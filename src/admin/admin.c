#include "admin/admin.h"
#include "admin/admin_handler.h"
#include "admin/page.h"

#include <assert.h>
#include <stdarg.h>
#include <stdio.h>
#include <strings.h>

const char *
admin_header_name(enum admin_header which)
{
    static const char *const name[ADMIN_HEADERS] = {
        [ADMIN_HOST] = "Host",
        [ADMIN_ORIGIN] = "Origin",
        [ADMIN_FETCH_SITE] = "Sec-Fetch-Site",
        [ADMIN_AUTHORIZATION] = "Authorization",
        [ADMIN_ACCEPT] = "Accept",
        [ADMIN_IF_MATCH] = "If-Match",
        [ADMIN_IF_NONE_MATCH] = "If-None-Match",
        [ADMIN_REQUESTED_WITH] = "X-Requested-With",
        [ADMIN_PREFER] = "Prefer",
    };

    assert(which < ADMIN_HEADERS);
    return name[which];
}

void
admin_refuse(struct admin_response *r, unsigned status, const char *fmt, ...)
{
    struct json j = json_to(&r->body);
    char text[512];
    va_list ap;

    va_start(ap, fmt);
    vsnprintf(text, sizeof text, fmt, ap);
    va_end(ap);
    r->status = status;
    r->type = "application/json";
    r->stream = false;
    r->etag[0] = '\0';
    r->body.len = 0;
    json_open(&j, NULL, '{');
    /* A truncated message, or one that quotes a request, may be invalid UTF-8. */
    json_put_text(&j, "error",
                  json_valid_text(slice_of(text, strlen(text))) ? text : "not well-formed");
    json_close(&j, '}');
    if (j.failed) {
        r->body.len = 0; /* send only the status */
    }
}

/* -- access control ---------------------------------------------------------------------------- */

/* True if equal, ignoring ASCII case. */
static bool
is_word(struct slice text, const char *word)
{
    return text.len == strlen(word) && (text.len == 0 || !strncasecmp(text.ptr, word, text.len));
}

/* True if Host is an IP address or one of this node's names. Prevents DNS rebinding. */
static bool
host_is_ours(const struct admin *a, struct slice host)
{
    static const char home[] = "localhost", under[] = ".localhost";
    size_t colon = 0, digits = 0;

    if (host.len == 0 || host.ptr[0] == '[') {
        return true;
    }
    while (colon < host.len && host.ptr[colon] != ':') {
        digits += (host.ptr[colon] >= '0' && host.ptr[colon] <= '9') || host.ptr[colon] == '.';
        colon++;
    }
    host.len = colon;
    return digits == colon || is_word(host, home) || is_word(host, a->host) ||
           (host.len >= sizeof under &&
            is_word(slice_from(host, host.len - (sizeof under - 1)), under));
}

/* False for a cross-origin request from a browser (CSRF). */
static bool
origin_is_ours(const struct admin_request *q)
{
    struct slice site = q->header[ADMIN_FETCH_SITE], origin = q->header[ADMIN_ORIGIN];
    const char *behind;

    if (site.len > 0) {
        return slice_is(site, "same-origin") || slice_is(site, "none");
    }
    if (origin.len == 0) {
        return true; /* not a browser */
    }
    behind = memchr(origin.ptr, '/', origin.len);
    if (!behind || origin.ptr + origin.len - behind < 2 || behind[1] != '/') {
        return false;
    }
    origin = slice_from(origin, (size_t)(behind + 2 - origin.ptr));
    return slice_eq(origin, q->header[ADMIN_HOST]);
}

/* Compares in constant time. */
static bool
token_is_right(const char *token, struct slice authorization)
{
    static const char scheme[] = "bearer ";
    size_t len = strlen(token);
    unsigned differ;

    if (authorization.len < sizeof scheme ||
        !is_word(slice_of(authorization.ptr, sizeof scheme - 1), scheme)) {
        return false;
    }
    authorization = slice_from(authorization, sizeof scheme - 1);
    differ = authorization.len != len;
    for (size_t i = 0; i < authorization.len; i++) {
        differ |= (unsigned char)(authorization.ptr[i] ^ token[len > 0 ? i % len : 0]);
    }
    return differ == 0;
}

/* Checks the token or the login.  False: ret holds the refusal. */
static bool
credentials_check(const struct admin *a, const struct admin_request *q,
                  const struct admin_route *route, struct admin_response *ret)
{
    bool has_token = a->token[0] != '\0';

    if (has_token && !route->open && !token_is_right(a->token, q->header[ADMIN_AUTHORIZATION])) {
        admin_refuse(ret, 401, "a bearer token is needed (http_token)");
        return false;
    }
    if (!has_token && a->logins && !route->open && !q->known) {
        /* Keep the browser's login dialog from covering the dashboard's own. */
        ret->basic = q->header[ADMIN_REQUESTED_WITH].len == 0;
        admin_refuse(ret, 401, "name and password of a user are needed (auth_file), or "
                               "NAME:PASSWORD as a bearer token");
        return false;
    }
    return true;
}

/* Checks host, origin and address.  False: ret holds the refusal. */
static bool
origin_check(const struct admin *a, const struct admin_request *q, const struct admin_route *route,
             struct admin_response *ret)
{
    /* Logins may have been turned on since credentials_check(). */
    bool is_closed = a->token[0] != '\0' || (a->logins && (q->known || route->open));

    if (a->loopback && !is_closed && !host_is_ours(a, q->header[ADMIN_HOST])) {
        admin_refuse(ret, 403, "Host header not allowed; use the node's address or localhost");
        return false;
    }
    if (route->does != ADMIN_ROUTE_READS && !origin_is_ours(q)) {
        admin_refuse(ret, 403, "cross-origin requests may not change anything");
        return false;
    }
    /* A DNS rebinding attack also connects from this machine. */
    if (route->does == ADMIN_ROUTE_OPERATES && !is_closed &&
        !(q->local && host_is_ours(a, q->header[ADMIN_HOST])) &&
        a->commands != SETTINGS_COMMANDS_YES) {
        admin_refuse(ret, 403,
                     "only for clients on the same machine, or with a token "
                     "(cluster_commands, http_token)");
        return false;
    }
    return true;
}

/* Authorizes a request.  False: ret holds the refusal. */
static bool
client_may(const struct admin *a, const struct admin_request *q, const struct admin_route *route,
           struct admin_response *ret)
{
    return credentials_check(a, q, route, ret) && origin_check(a, q, route, ret);
}

/* Returns false with an error response if the route is closed to the client's tenant. */
static bool
tenant_may(struct call *c)
{
    struct slice closed = SLICE("cluster\r\n");
    struct buf answer = { 0 };

    if (!c->request->tenant || c->route->for_tenants || c->route->open) {
        return true;
    }
    if (c->request->may_repair && c->route->does == ADMIN_ROUTE_OPERATES) {
        return true; /* the node decides */
    }
    /* The node refuses this empty command, and so counts and logs the refusal. */
    if (admin_ask(c, &closed, 1, &answer)) {
        admin_complain(c, slice_of(answer.ptr, answer.len));
    }
    buf_free(&answer);
    return false;
}

/* -- routing ----------------------------------------------------------------------------------- */

static bool
method_fits(struct slice method, const struct admin_route *r)
{
    return slice_is(method, r->method) || (slice_is(method, "HEAD") && !strcmp(r->method, "GET"));
}

/* True if the path matches the route. Sets *ret_tail to the rest of the path. */
static bool
path_fits(struct slice path, const struct admin_route *r, struct slice *ret_tail)
{
    size_t len = strlen(r->path);

    if (path.len < len || memcmp(path.ptr, r->path, len) != 0 || (!r->key && path.len != len)) {
        return false;
    }
    *ret_tail = slice_from(path, len);
    return true;
}

/* All dashboard files share the route "/". */
static struct slice
path_of_page(struct slice path)
{
    for (const struct admin_file *f = admin_page; f->path; f++) {
        if (slice_is(path, f->path)) {
            return SLICE("/");
        }
    }
    return path;
}

/* Sets c->route, c->tail and c->query. Returns false with an error response. */
static bool
call_route(struct call *c)
{
    struct slice query = c->request->target, method = c->request->method;
    struct slice path = path_of_page(slice_take(&query, '?'));

    c->query = query;
    for (const struct admin_route *r = admin_routes; r->method; r++) {
        if (!path_fits(path, r, &c->tail)) {
            continue;
        }
        if (method_fits(method, r)) {
            c->route = r;
            return true;
        }
        c->response->allow = !strcmp(r->method, "GET") ? "GET, HEAD" : r->method;
    }
    if (c->response->allow) {
        admin_refuse(c->response, 405, "this path takes %s", c->response->allow);
    } else {
        admin_refuse(c->response, 404, "there is no such path; /openapi.json lists all");
    }
    return false;
}

bool
admin_admits(const struct admin *a, const struct admin_request *q, struct admin_response *ret)
{
    struct call c = { .admin = a, .request = q, .response = ret };

    return call_route(&c) && client_may(a, q, c.route, ret) && admin_query_fits(&c);
}

void
admin_answer(const struct admin *a, const struct admin_request *q, struct admin_response *ret)
{
    struct call c = { .admin = a, .request = q, .response = ret };

    *ret = (struct admin_response){ .status = 200, .type = "application/json" };
    if (call_route(&c) && client_may(a, q, c.route, ret) && tenant_may(&c) &&
        admin_query_fits(&c) && admin_body_fits(&c)) {
        c.route->run(&c);
    }
}
