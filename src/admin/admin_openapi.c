/*
 * admin_openapi.c - generates the OpenAPI description from the route table.
 *
 * Tested in t/unit/admin/admin.c and t/system/http_contract.py.
 */
#include "admin/admin_handler.h"

#include <stdio.h>

static void
put_parameter(struct json *j, const char *name, const char *in, const char *help)
{
    bool is_path = strcmp(in, "path") == 0;

    json_open(j, NULL, '{');
    json_put_text(j, "name", name);
    json_put_text(j, "in", in);
    json_put_bool(j, "required", is_path || strcmp(name, "key") == 0);
    json_put_text(j, "description", help);
    json_open(j, "schema", '{');
    json_put_text(j, "type", "string");
    json_close(j, '}');
    json_close(j, '}');
}

static void
put_body(struct json *j, const struct admin_route *r)
{
    const char *at = r->body;

    json_open(j, "requestBody", '{');
    json_open(j, "content", '{');
    json_open(j, "application/json", '{');
    json_open(j, "schema", '{');
    json_put_text(j, "type", "object");
    json_open(j, "properties", '{');
    while (*at != '\0') {
        size_t len = strcspn(at, " ");
        struct slice name = slice_of(at, len);

        json_name(j, name);
        json_open(j, NULL, '{');
        json_put_text(j, "type",
                      slice_is(name, "ttl") || slice_is(name, "flags") ? "integer" : "string");
        json_close(j, '}');
        at += len + 1;
    }
    for (int i = 0; i < 5; i++) {
        json_close(j, '}');
    }
}

static void
put_route(struct json *j, const struct admin_route *r)
{
    static const struct {
        const char *method, *name;
    } names[] = { { "GET", "get" }, { "PUT", "put" }, { "POST", "post" }, { "DELETE", "delete" } };

    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        if (strcmp(r->method, names[i].method) == 0) {
            json_open(j, names[i].name, '{');
        }
    }
    json_put_text(j, "summary", r->help);
    json_open(j, "parameters", '[');
    if (r->key) {
        put_parameter(j, r->key, "path", "The key, percent-encoded.");
    }
    for (size_t i = 0; i < ADMIN_ROUTE_QUERY_MAX && r->query[i].name; i++) {
        put_parameter(j, r->query[i].name, "query", r->query[i].help);
    }
    json_close(j, ']');
    if (r->body) {
        put_body(j, r);
    }
    json_open(j, "responses", '{');
    json_open(j, r->does == ADMIN_ROUTE_OPERATES ? "202" : "200", '{');
    json_put_text(j, "description", "Done.");
    json_open(j, "content", '{');
    json_open(j, r->answer, '{');
    json_close(j, '}');
    json_close(j, '}');
    json_close(j, '}');
    json_open(j, "default", '{');
    json_put_text(j, "description", "{\"error\": \"description\"}");
    json_close(j, '}');
    json_close(j, '}');
    json_close(j, '}');
}

void
admin_openapi(struct call *c)
{
    struct json j = admin_json(c);

    json_put_text(&j, "openapi", "3.0.3");
    json_open(&j, "info", '{');
    json_put_text(&j, "title", "Magpie");
    json_put_text(&j, "version", "1");
    json_close(&j, '}');
    json_open(&j, "paths", '{');
    for (const struct admin_route *r = admin_routes; r->method; r++) {
        char path[64];

        snprintf(path, sizeof path, "%s%s%s%s", r->path, r->key ? "{" : "", r->key ? r->key : "",
                 r->key ? "}" : "");
        json_open(&j, path, '{');
        put_route(&j, r);
        json_close(&j, '}');
    }
    json_close(&j, '}');
    admin_json_end(c, &j);
}
