/*
 * admin_routes.c - lists the HTTP routes and serves the dashboard. Tested in t/unit/admin/admin.c.
 */
#include "admin/admin_handler.h"
#include "admin/page.h"

#define JSON_TYPE "application/json"
#define BY_KEY                                                                                     \
    {                                                                                              \
        "key", "The key, percent-encoded; \"+\" is a blank."                                       \
    }

const struct admin_route admin_routes[] = {
    { .method = "GET",
      .path = "/get/",
      .key = "key",
      .for_tenants = true,
      .run = admin_get,
      .answer = JSON_TYPE,
      .help = "Returns a value and its primary; only the raw value with \"Accept: "
              "application/octet-stream\". 404: no such key." },
    { .method = "GET",
      .path = "/get",
      .for_tenants = true,
      .run = admin_get,
      .answer = JSON_TYPE,
      .help = "Returns a value; the key is a query parameter.",
      .query = { BY_KEY, { "peek", "With 1, the request does not count as a read." } } },
    { .method = "PUT",
      .path = "/put",
      .does = ADMIN_ROUTE_WRITES,
      .for_tenants = true,
      .run = admin_put,
      .answer = JSON_TYPE,
      .body = "key key_base64 value value_base64 ttl flags ",
      .help = "Stores a value. 412: If-Match or If-None-Match failed." },
    { .method = "POST",
      .path = "/set",
      .does = ADMIN_ROUTE_WRITES,
      .raw_body = true,
      .for_tenants = true,
      .run = admin_set,
      .answer = JSON_TYPE,
      .help = "Stores the value parameter or the request body.",
      .query = { BY_KEY,
                 { "value", "The value. Default: the request body." },
                 { "ttl", "Seconds until it expires; 0 for never." },
                 { "flags", "Client flags, 32 bits." } } },
    { .method = "DELETE",
      .path = "/delete/",
      .key = "key",
      .does = ADMIN_ROUTE_WRITES,
      .for_tenants = true,
      .run = admin_delete,
      .answer = JSON_TYPE,
      .help = "Deletes a key. 404: no such key." },
    { .method = "DELETE",
      .path = "/delete",
      .does = ADMIN_ROUTE_WRITES,
      .for_tenants = true,
      .run = admin_delete,
      .answer = JSON_TYPE,
      .help = "Deletes a key; the key is a query parameter.",
      .query = { BY_KEY } },
    { .method = "DELETE",
      .path = "/keys",
      .does = ADMIN_ROUTE_WRITES,
      .for_tenants = true,
      .run = admin_delete_prefix,
      .answer = JSON_TYPE,
      .help = "Deletes the keys that start with a prefix, on all nodes, and returns their number. "
              "403: -F forbids it. 503: repeat the request.",
      .query = { { "prefix", "The prefix, percent-encoded; not empty." },
                 { "dry_run", "true: only counts the keys." },
                 { "no_count", "true: replies once the keys are gone, without their number." } } },
    { .method = "GET",
      .path = "/where/",
      .key = "key",
      .for_tenants = true,
      .run = admin_where,
      .answer = JSON_TYPE,
      .help = "Returns a key's primary and replicas." },
    { .method = "GET",
      .path = "/where",
      .for_tenants = true,
      .run = admin_where,
      .answer = JSON_TYPE,
      .help = "Returns the primary and replicas; the key is a query parameter.",
      .query = { BY_KEY } },
    { .method = "GET",
      .path = "/explain/",
      .key = "key",
      .for_tenants = true,
      .run = admin_explain,
      .answer = JSON_TYPE,
      .help = "Tells where a key is, or why it is gone, without counting as a read. \"state\" is "
              "present, expired, evicted, deleted, flushed or unknown. 403: keys are hidden." },
    { .method = "GET",
      .path = "/explain",
      .for_tenants = true,
      .run = admin_explain,
      .answer = JSON_TYPE,
      .help = "Explains a key; the key is a query parameter.",
      .query = { BY_KEY } },
    { .method = "GET",
      .path = "/cluster",
      .for_tenants = true,
      .run = admin_cluster,
      .answer = JSON_TYPE,
      .help = "Lists the members, as this node sees them. surviving_hits is the share of hits "
              "that would survive the loss of worst_node, or null if it is unknown. "
              "partial_copies is true if only hot keys are sure to have replicas." },
    { .method = "GET",
      .path = "/ring",
      .for_tenants = true,
      .run = admin_ring,
      .answer = JSON_TYPE,
      .help = "Returns each node's key ranges." },
    { .method = "GET",
      .path = "/stats",
      .for_tenants = true,
      .run = admin_stats,
      .answer = JSON_TYPE,
      .help = "Returns the output of \"stats\".",
      .query = { { "of",
                   "apps, clients, cluster, compression, conns, flash, gateways, history, hotkeys, "
                   "items, latency, local, metrics, peers, persist, pools, prefixes, regions, "
                   "ring, settings, sizes, sizing, slabs, slow or totals; "
                   "default: general statistics." },
                 { "node", "A node's name or ID, or all." },
                 { "since", "With of=history: omits what precedes this Unix time." } } },
    { .method = "GET",
      .path = "/prefixes",
      .for_tenants = true,
      .run = admin_prefixes,
      .answer = JSON_TYPE,
      .help = "Returns the cluster's keys, memory and traffic by key prefix, estimated from "
              "samples. missing lists the nodes that the prefixes do not cover." },
    { .method = "GET",
      .path = "/findings",
      .for_tenants = true,
      .run = admin_findings,
      .answer = JSON_TYPE,
      .help = "Returns the health of the cluster, and its findings with cause and remedy." },
    { .method = "GET",
      .path = "/pools",
      .for_tenants = true,
      .run = admin_pools,
      .answer = JSON_TYPE,
      .help = "Returns the options and the counts of each pool, added up over the nodes. missing "
              "lists the nodes that the sums lack." },
    { .method = "GET",
      .path = "/health",
      .open = true,
      .run = admin_health,
      .answer = JSON_TYPE,
      .help = "Readiness. 200: serving; 503: recovering, joining or draining. A slow or "
              "failing flash device is named as problem, and does not change the status." },
    { .method = "GET",
      .path = "/health/ready",
      .open = true,
      .run = admin_ready,
      .answer = JSON_TYPE,
      .help = "Readiness for rolling updates. 503 until the node has copied its share of the "
              "keys; after the first 200, as /health." },
    { .method = "GET",
      .path = "/health/live",
      .open = true,
      .run = admin_live,
      .answer = JSON_TYPE,
      .help = "Liveness. Always 200." },
    { .method = "GET",
      .path = "/metrics",
      .for_tenants = true,
      .run = admin_metrics,
      .answer = "application/openmetrics-text",
      .help = "Returns Prometheus metrics, as OpenMetrics if the client accepts it.",
      .query = { { "findings", "cluster: exports the findings of /findings instead of this "
                               "server's own." } } },
    { .method = "GET",
      .path = "/events",
      .for_tenants = true,
      .run = admin_events,
      .answer = "text/event-stream",
      .help = "Streams membership and ring events, and the eviction count once a second.",
      .query = { { "mutations",
                   "Also streams writes and deletes of keys with this prefix, from all nodes." },
                 { "evictions",
                   "Also streams this node's evictions of keys with this prefix." } } },
    { .method = "POST",
      .path = "/cluster/drain",
      .does = ADMIN_ROUTE_OPERATES,
      .run = admin_drain,
      .answer = JSON_TYPE,
      .help = "Moves the node's data away, removes it from the ring and stops it." },
    { .method = "POST",
      .path = "/cluster/leave",
      .does = ADMIN_ROUTE_OPERATES,
      .run = admin_drain,
      .answer = JSON_TYPE,
      .help = "Alias of drain." },
    { .method = "POST",
      .path = "/cluster/join",
      .does = ADMIN_ROUTE_OPERATES,
      .run = admin_join,
      .answer = JSON_TYPE,
      .body = "place ",
      .help = "Adds HOST:PORT to the node's seeds." },
    { .method = "POST",
      .path = "/cluster/forget",
      .does = ADMIN_ROUTE_OPERATES,
      .run = admin_forget,
      .answer = JSON_TYPE,
      .body = "node ",
      .help = "Removes a dead node from the ring." },
    { .method = "GET",
      .path = "/openapi.json",
      .for_tenants = true,
      .run = admin_openapi,
      .answer = JSON_TYPE,
      .help = "Returns this OpenAPI description." },
    { .method = "GET",
      .path = "/",
      .open = true,
      .run = admin_show,
      .answer = "text/html",
      .help = "The dashboard." },
    { .method = NULL },
};

/* -- dashboard --------------------------------------------------------------------------------- */

void
admin_show(struct call *c)
{
    struct slice path = slice_before(c->request->target, '?');

    for (const struct admin_file *f = admin_page; f->path; f++) {
        if (!slice_is(path, f->path)) {
            continue;
        }
        c->response->type = f->type;
        c->response->policy = "default-src 'none'; script-src 'self'; style-src 'self'; "
                              "img-src 'self' data:; connect-src 'self'; base-uri 'none'; "
                              "form-action 'none'; frame-ancestors 'none'";
        if (!buf_add(&c->response->body, f->bytes, f->len)) {
            admin_refuse(c->response, 500, "out of memory");
        }
        return;
    }
    admin_refuse(c->response, 404, "the page is not built in");
}
