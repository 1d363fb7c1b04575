/* Which requests are let in, and which route they take. */
#include "admin/admin.h"
#include "admin/admin_handler.h"
#include "fake_node.h"

#include <criterion/criterion.h>
#include <criterion/new/assert.h>
#include <jansson.h>

static struct admin_request
request(const char *method, const char *target)
{
    return (struct admin_request){
        .method = slice_of(method, strlen(method)),
        .target = slice_of(target, strlen(target)),
        .body = SLICE(""),
        .local = true,
    };
}

static void
head(struct admin_request *q, enum admin_header which, const char *value)
{
    q->header[which] = slice_of(value, strlen(value));
}

/* The status of a request. */
static unsigned
status_of(const struct admin *a, const struct admin_request *q)
{
    struct admin_response r;
    struct admin_response early = { 0 };
    bool admitted = admin_admits(a, q, &early);

    admin_answer(a, q, &r);
    if (!admitted) { /* said at once is what would be said at the end */
        cr_expect(eq(uint, early.status, r.status));
        cr_expect(
            slice_eq(slice_of(early.body.ptr, early.body.len), slice_of(r.body.ptr, r.body.len)));
    }
    buf_free(&early.body);
    buf_free(&r.body);
    return r.status;
}

static unsigned
try(const char *method, const char *target)
{
    struct admin_request q = request(method, target);

    return status_of(&fake_admin, &q);
}

Test(admin, unknown_path_is_404_and_wrong_method_is_405)
{
    struct admin_request q = request("POST", "/health/live?x");
    struct admin_response r;

    cr_expect(eq(uint, try("GET", "/health/live"), 200));
    cr_expect(eq(uint, try("HEAD", "/health/live"), 200));
    cr_expect(eq(uint, try("GET", "/health/live/"), 404));
    cr_expect(eq(uint, try("GET", "/nothing"), 404));
    cr_expect(eq(uint, try("GET", ""), 404));
    cr_expect(eq(uint, try("BREW", "/put"), 405));
    admin_answer(&fake_admin, &q, &r);
    cr_expect(eq(uint, r.status, 405));
    cr_expect(strcmp(r.allow, "GET, HEAD") == 0);
    buf_free(&r.body);
}

Test(admin, the_page_needs_no_token_and_has_a_strict_policy)
{
    struct admin a = fake_admin;
    struct admin_request q = request("GET", "/?tab=ring");
    struct admin_response r;

    a.token = "secret";
    admin_answer(&a, &q, &r);
    cr_expect(eq(uint, r.status, 200));
    cr_assert(r.policy != NULL);
    cr_expect(strstr(r.policy, "default-src 'none'") != NULL);
    cr_expect(strstr(r.policy, "unsafe") == NULL);
    buf_free(&r.body);
}

Test(admin, a_token_is_needed_where_one_is_set)
{
    static const char *const bad[] = { "",
                                       "Bearer",
                                       "Bearer ",
                                       "Bearer secre",
                                       "Bearer secret2",
                                       "Bearer Secret",
                                       "Basic secret",
                                       "secret" };
    struct admin a = fake_admin;
    struct admin_request q = request("GET", "/openapi.json");

    a.token = "secret";
    for (size_t i = 0; i < sizeof bad / sizeof *bad; i++) {
        head(&q, ADMIN_AUTHORIZATION, bad[i]);
        cr_expect(eq(uint, status_of(&a, &q), 401), "%s", bad[i]);
    }
    head(&q, ADMIN_AUTHORIZATION, "bearer secret");
    cr_expect(eq(uint, status_of(&a, &q), 200));
}

Test(admin, login_is_required_if_users_exist)
{
    struct admin a = fake_admin;
    struct admin_request q = request("GET", "/openapi.json");

    a.logins = true;
    cr_expect(eq(uint, status_of(&a, &q), 401));
    q.known = true;
    cr_expect(eq(uint, status_of(&a, &q), 200));
    a.token = "secret";
    cr_expect(eq(uint, status_of(&a, &q), 401), "a token is all, if there is one");
}

Test(admin, other_names_of_this_machine_are_refused)
{
    static const char *const good[] = {
        "",         "localhost",     "LocalHost:8080", "127.0.0.1:8080",
        "[::1]:80", "a.localhost:1", "192.168.1.2",    "node1:8080"
    };
    static const char *const bad[] = { "evil.example",           "evil.example:8080",
                                       "localhost.evil.example", "1.2.3.4.evil.example",
                                       "notlocalhost",           ".localhostx" };
    struct admin a = fake_admin;
    struct admin_request q = request("GET", "/openapi.json");

    a.host = "node1";
    for (size_t i = 0; i < sizeof good / sizeof *good; i++) {
        head(&q, ADMIN_HOST, good[i]);
        cr_expect(eq(uint, status_of(&a, &q), 200), "%s", good[i]);
    }
    for (size_t i = 0; i < sizeof bad / sizeof *bad; i++) {
        head(&q, ADMIN_HOST, bad[i]);
        cr_expect(eq(uint, status_of(&a, &q), 403), "%s", bad[i]);
    }
    a.loopback = false; /* other machines have names for this one */
    cr_expect(eq(uint, status_of(&a, &q), 200));
}

Test(admin, pages_of_other_origins_change_nothing)
{
    static const struct {
        const char *site, *origin;
        unsigned status;
    } rows[] = {
        { "", "", 200 },
        { "same-origin", "http://localhost:8080", 200 },
        { "none", "", 200 },
        { "cross-site", "http://localhost:8080", 403 },
        { "same-site", "", 403 },
        { "", "http://localhost:8080", 200 },
        { "", "https://localhost:8080", 200 },
        { "", "http://localhost:3000", 403 },
        { "", "http://evil.example", 403 },
        { "", "null", 403 },
        { "", "/", 403 },
    };
    static const struct fake_answer answers[] = { { "md ", "HD\r\n" }, { 0 } };
    struct admin_request q = request("DELETE", "/delete/k"), look = request("GET", "/health/live");

    fake_answers = answers;
    head(&q, ADMIN_HOST, "localhost:8080");
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        head(&q, ADMIN_FETCH_SITE, rows[i].site);
        head(&q, ADMIN_ORIGIN, rows[i].origin);
        cr_expect(eq(uint, status_of(&fake_admin, &q), rows[i].status), "%s %s", rows[i].site,
                  rows[i].origin);
    }
    head(&look, ADMIN_FETCH_SITE, "cross-site");
    cr_expect(eq(uint, status_of(&fake_admin, &look), 200), "a link may lead here");
}

Test(admin, operator_routes_need_loopback_or_a_token)
{
    static const struct fake_answer answers[] = { { "cluster drain", "OK\r\n" }, { 0 } };
    struct admin a = fake_admin;
    struct admin_request q = request("POST", "/cluster/drain");

    fake_answers = answers;
    a.loopback = false;
    cr_expect(eq(uint, status_of(&a, &q), 202));
    q.local = false;
    cr_expect(eq(uint, status_of(&a, &q), 403));
    a.commands = SETTINGS_COMMANDS_YES;
    cr_expect(eq(uint, status_of(&a, &q), 202));
    a.commands = SETTINGS_COMMANDS_LOCAL;
    a.token = "t";
    cr_expect(eq(uint, status_of(&a, &q), 401));
    head(&q, ADMIN_AUTHORIZATION, "Bearer t");
    cr_expect(eq(uint, status_of(&a, &q), 202));
}

Test(admin, the_description_names_every_route)
{
    struct admin_request q = request("GET", "/openapi.json");
    struct admin_response r;
    size_t count = 0, found = 0;
    const char *path;
    json_t *all, *paths, *member;

    admin_answer(&fake_admin, &q, &r);
    all = json_loadb(r.body.ptr, r.body.len, JSON_REJECT_DUPLICATES, NULL);
    cr_assert(all != NULL);
    paths = json_object_get(all, "paths");
    for (const struct admin_route *route = admin_routes; route->method; route++) {
        char name[64];

        snprintf(name, sizeof name, "%s%s%s%s", route->path, route->key ? "{" : "",
                 route->key ? route->key : "", route->key ? "}" : "");
        cr_expect(json_object_get(paths, name) != NULL, "%s", name);
        count++;
    }
    json_object_foreach(paths, path, member)
    {
        cr_expect(eq(sz, json_object_size(member), 1), "%s has one method", path);
        found++;
    }
    cr_expect(eq(sz, found, count));
    json_decref(all);
    buf_free(&r.body);
}

Test(admin, node_errors_map_to_http_statuses)
{
    static const struct {
        const char *answer;
        unsigned status;
        const char *error;
    } rows[] = {
        { "SERVER_ERROR object too large for cache\r\n", 413, "object too large for cache" },
        { "SERVER_ERROR the owner of the key did not answer in time\r\n", 504,
          "the owner of the key did not answer in time" },
        { "SERVER_ERROR out of memory storing object\r\n", 503, "out of memory storing object" },
        { "CLIENT_ERROR bad \"x\"\r\n", 400, "bad \\\"x\\\"" },
        { "ERROR\r\n", 501, "not supported by this node" },
        { NULL, 504, "no answer in time" },
        { "", 503, "" },
    };
    struct admin_request q = request("GET", "/get/k");

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        struct fake_answer answers[] = { { "mg ", rows[i].answer }, { 0 } };
        struct admin_response r;
        char want[128];

        fake_answers = answers;
        admin_answer(&fake_admin, &q, &r);
        snprintf(want, sizeof want, "{\"error\":\"%s\"}", rows[i].error);
        cr_expect(eq(uint, r.status, rows[i].status), "%zu", i);
        cr_expect(slice_is(slice_of(r.body.ptr, r.body.len), want), "%.*s", (int)r.body.len,
                  r.body.ptr);
        buf_free(&r.body);
    }
}
