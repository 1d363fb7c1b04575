/*
 * admin_handler.h - what the files of this folder share: the table of routes, and what a handler
 * gets.
 */
#pragma once
#include "admin/admin.h"
#include "base/json.h"
#include "encoding/stat_rows.h"
#include "types/cluster.h"
#include "types/limits.h"

#define ADMIN_ROUTE_QUERY_MAX 4 /* parameters of one route */

/* One parameter of a query; the value is decoded by admin_query(). */
struct admin_route_query {
    const char *name;
    const char *help;
};

/* What a handler works with. */
struct call {
    const struct admin *admin;
    const struct admin_request *request;
    const struct admin_route *route;
    struct slice tail;  /* of the path, behind the route's; as it was sent */
    struct slice query; /* behind "?", as it was sent */
    struct admin_response *response;
};

enum admin_route_kind {
    ADMIN_ROUTE_READS,    /* changes nothing */
    ADMIN_ROUTE_WRITES,   /* keys */
    ADMIN_ROUTE_OPERATES, /* the cluster: for those who may */
};

struct admin_route {
    const char *method; /* HEAD comes with GET */
    const char *path;
    const char *key; /* the path goes on with this, such as "key"; NULL: it ends */
    enum admin_route_kind does;
    bool open; /* needs no token */
    void (*run)(struct call *c);
    const char *body;   /* members of the JSON object that it takes, a blank behind each;
                           NULL: none */
    const char *answer; /* media type of success */
    const char *help;
    struct admin_route_query query[ADMIN_ROUTE_QUERY_MAX];
};

/* Ends with a row whose method is NULL. */
extern const struct admin_route admin_routes[];

/* -- what was sent ----------------------------------------------------------------------------- */

enum query_found {
    QUERY_ABSENT,
    QUERY_FOUND,
    QUERY_BAD, /* not well-formed, or longer than size: the response says so */
};
/* A parameter of the query, decoded; "+" is a blank there, and in a path it is not. */
enum query_found admin_query(struct call *c, const char *name, char *out, size_t size,
                             size_t *ret_len);

/*
 * False if a route that changes something is told what it does not know, or the same twice: the
 * response says so.  Otherwise "&tll=60" would store a value for good.  Others ignore it.
 */
bool admin_query_fits(struct call *c);

/* -- asking ------------------------------------------------------------------------------------ */

/* Asks a node (NULL: this one); false: it cannot be asked, and the response says why. */
bool admin_ask(struct call *c, const char *place, const struct slice *part, size_t parts,
               struct buf *ret);
/* The same for a list of "STAT name value" lines; false also if the answer is another. */
bool admin_ask_rows(struct call *c, const char *place, const char *command, struct buf *ret);
/* Makes the answer to a command that failed an error, the status according to what it says. */
void admin_complain(struct call *c, struct slice answer);

/* True if it can be the name of a JSON member, which all names are that a sane node sends. */
bool admin_row_name_ok(struct slice name);
/* True if the row is there and says so. */
bool admin_row_equals(struct slice rows, const char *name, const char *value);

/* -- answering --------------------------------------------------------------------------------- */

/* Begins a JSON body, which is an object, and ends it. */
struct json admin_json(struct call *c);
void admin_json_end(struct call *c, struct json *j);

/* "name": text; an empty one is null.  What is not UTF-8 is base64, under "<name>_base64". */
void admin_json_text(struct json *j, const char *name, struct slice text);
/* A row as what its value looks like: a number, yes and no, "-" for nothing, or text.  What names
 * something is text whatever it looks like. */
void admin_json_row(struct json *j, struct slice name, struct slice value);
/* The members "node" and "client" of one who has an id. */
void admin_json_node(struct json *j, struct slice id, struct slice client);

/* -- the handlers ------------------------------------------------------------------------------ */

void admin_get(struct call *c);
void admin_put(struct call *c);
void admin_set(struct call *c);
void admin_delete(struct call *c);
void admin_where(struct call *c);
void admin_cluster(struct call *c);
void admin_ring(struct call *c);
void admin_stats(struct call *c);
void admin_health(struct call *c);
void admin_live(struct call *c);
void admin_drain(struct call *c);
void admin_join(struct call *c);
void admin_forget(struct call *c);
void admin_metrics(struct call *c);
void admin_events(struct call *c);
void admin_openapi(struct call *c);
void admin_show(struct call *c); /* the files of the page */
