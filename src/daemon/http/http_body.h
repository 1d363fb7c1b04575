/*
 * http_body.h - receives HTTP bodies, and limits their size and their memory.
 *
 * Large requests and responses share a quarter of the node's buffers (node/core/buffer_budget.h).
 * One of any size is always admitted. All calls: the thread of the connection, which may block.
 *
 * Tested in t/system/http_api.py.
 */
#pragma once
#include "admin/admin.h"
#include <stdatomic.h>
#include <stddef.h>

#define HTTP_BODY_DROPPED_MAX (64u << 20) /* bytes of a refused body that are still read */

struct MHD_Connection;
struct node;

struct http_body_pool {
    struct node *node;   /* not owned */
    struct admin *admin; /* not owned */
    int stop;            /* readable at shutdown; not owned */
    _Atomic size_t used; /* bytes */
};

/* One request. Starts zeroed, except for max and expected. */
struct http_body {
    struct buf bytes;
    size_t max;      /* bytes that it may have, by item_size_max when it began */
    size_t expected; /* bytes that it has at most */
    size_t reserved; /* in the pool, for the request or its response */
    size_t dropped;  /* bytes since it was refused; the connection must then close */
};

/* Takes a piece of the body. A refusal is sent at once. The rest is read and dropped, because many
 * clients send all of it before they read. Returns false to close the connection. */
bool http_body_take(struct http_body_pool *p, struct http_body *b,
                    struct MHD_Connection *connection, struct slice bytes);
/* Answers a complete request. A large response to a GET is made again when there is room for it. */
void http_body_answer(struct http_body_pool *p, struct http_body *b, const struct admin_request *q,
                      struct admin_response *r);
/* Call when the response is sent. */
void http_body_free(struct http_body_pool *p, struct http_body *b);
/* Fills *r with the 413 for an oversized body. */
void http_body_refuse_size(const struct http_body *b, struct admin_response *r);
