/*
 * http_backend.h - sends the queries of HTTP threads to this node or to other nodes.
 *
 * A claim on a missing key (node/core/refill.h) belongs to a local connection.  So a thread keeps
 * the one on which it has missed, and closes it when the thread ends with its HTTP connection.
 *
 * It uses internal_client.h and member_query.h.  Any thread, until http_backend_fini().  Tested in
 * t/system/http_api.py.
 */
#pragma once
#include "base/buf.h"
#include "base/err.h"
#include "base/slice.h"
#include "net/client/text_client.h"
#include <pthread.h>
#include <stddef.h>

#define HTTP_BACKEND_IDLE 8 /* pooled connections to this node */

struct member_query;
struct member_request;
struct tenant;
struct internal_client;

struct http_backend {
    struct internal_client *internal; /* not owned */
    struct member_query *members;     /* not owned */
    _Atomic unsigned waiting;         /* threads that wait for other nodes */
    pthread_mutex_t lock;             /* protects the fields below; never held while blocking */
    unsigned count;
    struct text_client idle[HTTP_BACKEND_IDLE];
};

/* The backend as one HTTP client uses it.  Only the thread of its connection. */
struct http_backend_user {
    struct http_backend *backend;
    struct tenant *tenant; /* or NULL */
};

void http_backend_init(struct http_backend *backend, struct internal_client *internal,
                       struct member_query *members);
void http_backend_fini(struct http_backend *backend);

/* Connects to this node with the user's rights.  The caller closes *ret. */
MUST_CHECK err_t http_backend_open(const struct http_backend_user *user, struct text_client *ret,
                                   struct err_detail *d);
/* See struct admin_backend; arg is a struct http_backend_user. */
err_t http_backend_ask(void *arg, const struct slice *part, size_t parts, struct buf *ret,
                       struct err_detail *d);
bool http_backend_ask_members(void *arg, struct member_request *r, size_t count);
