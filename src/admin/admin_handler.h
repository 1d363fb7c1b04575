/*
 * admin_handler.h - declares the HTTP route table, the handlers and their helpers.
 *
 * Tested in t/unit/admin/admin.c and t/system/http_api.py.
 */
#pragma once
#include "admin/admin.h"
#include "base/json.h"
#include "encoding/member_list.h"
#include "encoding/stat_json.h"
#include "encoding/stat_lists.h"
#include "encoding/stat_rows.h"
#include "findings/finding_list.h"
#include "types/cluster.h"
#include "types/limits.h"

#define ADMIN_ROUTE_QUERY_MAX 4 /* parameters of one route */

/* One parameter of a query; the value is decoded by admin_query(). */
struct admin_route_query {
    const char *name;
    const char *help;
};

/* The context of one request. */
struct call {
    const struct admin *admin;
    const struct admin_request *request;
    const struct admin_route *route;
    struct slice tail;  /* the path after the route's prefix; not decoded */
    struct slice query; /* after "?"; not decoded */
    struct admin_response *response;
};

enum admin_route_kind {
    ADMIN_ROUTE_READS,    /* changes nothing */
    ADMIN_ROUTE_WRITES,   /* changes keys */
    ADMIN_ROUTE_OPERATES, /* changes the cluster; needs authorization */
};

struct admin_route {
    const char *method; /* GET includes HEAD */
    const char *path;
    const char *key; /* name of the trailing path parameter, or NULL */
    enum admin_route_kind does;
    bool open;     /* needs no token */
    bool for_tenants; /* its commands then have the tenant's rights; false: closed unless open */
    bool raw_body; /* takes any bytes as its body */
    void (*run)(struct call *c);
    const char *body;   /* JSON members of the request, each followed by a blank; or NULL */
    const char *answer; /* media type of success */
    const char *help;
    struct admin_route_query query[ADMIN_ROUTE_QUERY_MAX];
};

/* Ends with a row with a NULL method. */
extern const struct admin_route admin_routes[];

/* -- query parameters -------------------------------------------------------------------------- */

enum query_found {
    QUERY_ABSENT,
    QUERY_FOUND,
    QUERY_BAD, /* malformed or longer than size; the error response is set */
};
/* Decodes a query parameter. Unlike in a path, "+" is a blank. */
enum query_found admin_query(struct call *c, const char *name, char *out, size_t size,
                             size_t *ret_len);

/* Returns false with an error response if a parameter is unknown or repeated. Otherwise
 * "&tll=60" would store a value without expiry. Read-only routes are not checked. */
bool admin_query_fits(struct call *c);

/* -- the body ---------------------------------------------------------------------------------- */

struct json_t;

/* Returns false with an error response if the request has a body, and the route takes none. */
bool admin_body_fits(struct call *c);
/* Parses the body. Returns NULL with an error response unless it is a JSON object with only the
 * route's members: an ignored "tll" would disable expiry. The caller calls json_decref(). */
struct json_t *admin_body_object(struct call *c);

/* -- commands ---------------------------------------------------------------------------------- */

static inline struct slice
slice_of_buf(const struct buf *b)
{
    return slice_of(b->ptr, b->len);
}

/* Returns the transport that has the client's rights. */
const struct admin_backend *admin_backend_of(const struct call *c);
/* Sends a command to this node. Returns false with an error response. */
bool admin_ask(struct call *c, const struct slice *part, size_t parts, struct buf *ret);
/* Like admin_ask(), but also fails unless the reply is a list of "STAT name value" lines. */
bool admin_ask_rows(struct call *c, const char *command, struct buf *ret);
/* Asks this node for rows. Leaves *ret empty if its version or build lacks the command. */
void admin_ask_optional(struct call *c, const char *command, struct buf *ret);
/* Converts an error reply to an HTTP error with the matching status. */
void admin_complain(struct call *c, struct slice answer);
/* These two return the HTTP status for a failure. */
unsigned admin_status_of_reply(struct slice answer, struct err_detail *ret_why);
unsigned admin_status_of_error(err_t e);

/* A poll of all members, or of this node if it has no cluster. Starts zeroed. */
struct admin_poll {
    const char *commands;                                 /* as in encoding/stat_lists.h */
    const char *(*choose)(const struct listed_member *m); /* if set, returns them per member */
    const struct listed_member *only;                     /* if set, no other node is asked */
    struct admin_reply {
        struct listed_member member;
        bool is_self, is_skipped; /* a member that is down is skipped, and has a status */
        struct slice commands;
        struct buf rows;       /* joined */
        unsigned status;       /* 0, or the HTTP status of a failure; 501: unknown command */
        struct err_detail why; /* of that failure */
    } *reply;
    size_t count;
};
/* Asks the members of this "stats cluster" at once. Returns false with an error response. The
 * caller calls admin_poll_fini() in any case. */
bool admin_poll_run(struct call *c, struct slice cluster, struct admin_poll *p);
void admin_poll_fini(struct admin_poll *p);
/* Describes this process, also if it is no member. */
struct listed_member admin_poll_self(const struct call *c, struct slice cluster);

/* Gets the findings of the whole cluster. Returns false with an error response. The caller frees
 * *ret in any case. */
bool admin_findings_merge(struct call *c, struct finding_list *ret);

/* True if name is valid for a JSON member. */
bool admin_row_name_ok(struct slice name);

/* -- responses --------------------------------------------------------------------------------- */

/* Open and close the JSON object of the response body. */
struct json admin_json(struct call *c);
void admin_json_end(struct call *c, struct json *j);

/* Writes "name": text, or null if empty. Invalid UTF-8 is written as "<name>_base64". */
void admin_json_text(struct json *j, const char *name, struct slice text);
/* Writes the members "node", "client" and "name". */
void admin_json_node(struct json *j, struct slice id, struct slice client, struct slice name);

/* -- the handlers ------------------------------------------------------------------------------ */

void admin_get(struct call *c);
void admin_put(struct call *c);
void admin_set(struct call *c);
void admin_delete(struct call *c);
void admin_delete_prefix(struct call *c);
void admin_where(struct call *c);
void admin_explain(struct call *c);
void admin_cluster(struct call *c);
void admin_ring(struct call *c);
void admin_stats(struct call *c);
void admin_prefixes(struct call *c);
void admin_pools(struct call *c);
void admin_findings(struct call *c);
void admin_health(struct call *c);
void admin_ready(struct call *c);
void admin_live(struct call *c);
void admin_drain(struct call *c);
void admin_join(struct call *c);
void admin_forget(struct call *c);
void admin_metrics(struct call *c);
void admin_events(struct call *c);
void admin_openapi(struct call *c);
void admin_show(struct call *c); /* serves the dashboard's files */
