/*
 * admin.h - HTTP without HTTP: a request goes in, a response comes out.
 *
 * Everything that is shown or done comes from the commands of the memcached port, which admin asks
 * through a door that its caller has: there is no second way into the node.  So a key that is
 * another node's is forwarded as any client's, and an outsider can look up whatever he sees here.
 *
 * Holds no state between two calls.  Any thread.
 */
#pragma once
#include "base/buf.h"
#include "base/clock.h"
#include "base/err.h"
#include "base/slice.h"
#include "settings/settings.h"
#include <stdbool.h>
#include <stddef.h>

/* How nodes are asked. */
struct admin_door {
    /*
     * Sends the parts, one command together, and adds the whole answer to *ret.  place is where
     * other nodes reach the node; NULL: this one.  The answer ends with the first line that does
     * not begin with "STAT ", and with the value behind it, if that line is "VA <bytes> ...".
     */
    err_t (*ask)(void *arg, const char *place, const struct slice *part, size_t parts,
                 struct buf *ret, struct err_detail *d);
    void *arg;
};

/* What is known of this node without asking it. */
struct admin {
    struct admin_door door;
    const char *client;              /* where clients reach this node; kept */
    const char *host;                /* the name that HTTP is served at; kept */
    const char *token;               /* that requests must bear; empty: none; kept */
    bool logins;                     /* without a token: the node has users, be one of them */
    bool loopback;                   /* HTTP is served on this machine only */
    bool clustered;                  /* the node is one of a cluster, or is about to be */
    enum settings_commands commands; /* who may tell it to leave */
    /* False if the node refuses a value of so many bytes for its size; NULL: it takes any. */
    bool (*fits)(void *arg, struct slice key, size_t value_len, uint32_t flags);
    void *fits_arg;
};

/* The headers that mean something here. */
enum admin_header {
    ADMIN_HOST,
    ADMIN_ORIGIN,
    ADMIN_FETCH_SITE,
    ADMIN_AUTHORIZATION,
    ADMIN_ACCEPT,
    ADMIN_IF_MATCH,
    ADMIN_IF_NONE_MATCH,
    ADMIN_REQUESTED_WITH,
    ADMIN_HEADERS,
};
/* "Host" and so on. */
const char *admin_header_name(enum admin_header which);

struct admin_request {
    struct slice method;                /* "GET" */
    struct slice target;                /* path and query, as they were sent */
    struct slice header[ADMIN_HEADERS]; /* empty: not there */
    struct slice body;
    bool local; /* the client is on this machine */
    bool known; /* ... and has logged in as a user of the node */
    usec_t now; /* time of day */
};

#define ADMIN_PREFIX_MAX 250 /* bytes */

/* Which keys a stream of events is about. */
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
    bool varies;        /* another "Accept" may be answered otherwise */
    bool basic;         /* with 401: a name and a password are taken, so ask for them */
    struct buf body;    /* the caller's to free */
    /* Not a body but a stream of events follows, see admin_events.h. */
    bool stream;
    struct admin_prefix mutations, evictions;
};

/*
 * Looks at all but the body: whether there is such a route, and whether this client may take it.
 * False: *ret, which is zeroed, holds the refusal.  So that nobody sends a body in vain.
 */
bool admin_admits(const struct admin *a, const struct admin_request *q, struct admin_response *ret);
/* Answers a request; *ret is zeroed before.  Looks at admin_admits() itself. */
void admin_answer(const struct admin *a, const struct admin_request *q, struct admin_response *ret);

/* Makes *r, whatever it holds, an error in JSON.  For what the caller finds wrong. */
PRINTF(3, 4) void admin_refuse(struct admin_response *r, unsigned status, const char *fmt, ...);
