/*
 * admin.h - answers requests of the HTTP API, without doing any I/O.
 *
 * Handlers reach the node only through memcached commands, sent by the caller's callback. Keys of
 * other nodes are therefore forwarded as usual, and any client can query the same data.
 *
 * Stateless. Any thread.
 */
#pragma once
#include "base/buf.h"
#include "base/clock.h"
#include "base/err.h"
#include "base/slice.h"
#include "settings/settings.h"
#include "types/member_request.h"
#include <stdbool.h>
#include <stddef.h>

/* The transport for commands to nodes. */
struct admin_backend {
    /*
     * Sends the parts to this node as one command, and appends the reply to *ret. It ends with the
     * first line that does not start with "STAT ", plus the value if that line is "VA <bytes> ...".
     */
    err_t (*ask)(void *arg, const struct slice *part, size_t parts, struct buf *ret,
                 struct err_detail *d);
    /* Sends all requests at once, and waits for them. Returns false if it is too busy to. */
    bool (*ask_members)(void *arg, struct member_request *r, size_t count);
    void *arg;
};

/* The local node's configuration. The strings must outlive the struct. */
struct admin {
    struct admin_backend backend;
    const char *client;              /* client address */
    const char *name;                /* node_id, else the client address */
    const char *host;                /* host name of the HTTP listener */
    const char *token;               /* required bearer token; empty: none */
    _Atomic bool logins;             /* true if a user login is required when no token is set */
    _Atomic bool lacks_users;        /* true if all clients are refused for lack of auth_file */
    bool loopback;                   /* true if HTTP listens on loopback only */
    bool clustered;                  /* true if the node is in a cluster or joining one */
    bool hides_keys;                 /* true with -X, which also covers other nodes' replies */
    struct slice key_prefix;         /* of a gateway; other nodes' replies still have it */
    enum settings_commands commands; /* which clients may send cluster commands */
    /* Returns false if the value is too large for the node. NULL: no limit. */
    bool (*fits)(void *arg, struct slice key, size_t value_len, uint32_t flags);
    void *fits_arg;
    _Atomic bool *was_ready; /* remembers that /health/ready has found all copies; may be NULL */
};

enum admin_header {
    ADMIN_HOST,
    ADMIN_ORIGIN,
    ADMIN_FETCH_SITE,
    ADMIN_AUTHORIZATION,
    ADMIN_ACCEPT,
    ADMIN_IF_MATCH,
    ADMIN_IF_NONE_MATCH,
    ADMIN_REQUESTED_WITH,
    ADMIN_PREFER,
    ADMIN_HEADERS,
};
/* "Host" and so on. */
const char *admin_header_name(enum admin_header which);

struct admin_request {
    struct slice method;                /* "GET" */
    struct slice target;                /* path and query, not decoded */
    struct slice header[ADMIN_HEADERS]; /* empty if absent */
    struct slice body;
    bool local; /* true if the client is on this machine */
    bool known; /* true if the client has authenticated as a user */
    usec_t now; /* wall clock */
    bool may_wait; /* false: the port is too busy for a read to wait for a missing key */
    /* For a tenant, the transport that has only its rights; NULL: the client has all rights. */
    const struct admin_backend *tenant;
    bool may_repair; /* that transport admits some changes of the cluster (node/core/tenant.h) */
};

#define ADMIN_PREFIX_MAX 250 /* bytes */

/* The key filter of an event stream. */
struct admin_prefix {
    bool wanted;
    size_t len;
    char bytes[ADMIN_PREFIX_MAX];
};

struct admin_response {
    unsigned status;
    const char *type;   /* media type; static */
    const char *allow;  /* methods of the path, with 405; static */
    const char *policy; /* Content-Security-Policy, or NULL; static */
    char etag[32];      /* with its quotes, or empty */
    bool varies;        /* true if the response depends on "Accept" */
    bool basic;         /* with 401: true to request Basic authentication */
    struct buf body;    /* the caller frees it */
    /* True if an event stream replaces the body; see admin_events.h. */
    bool stream;
    struct admin_prefix mutations, evictions;
};

/* Checks route, authorization and query, so that a request can be refused before its body is
 * sent. *ret must be zeroed. Returns false with the refusal in *ret. */
bool admin_admits(const struct admin *a, const struct admin_request *q, struct admin_response *ret);
/* Answers a request and overwrites *ret. Includes the checks of admin_admits(). */
void admin_answer(const struct admin *a, const struct admin_request *q, struct admin_response *ret);

/* Replaces the content of *r with a JSON error. */
PRINTF(3, 4) void admin_refuse(struct admin_response *r, unsigned status, const char *fmt, ...);
