/*
 * http_backend.h - how the threads of HTTP ask nodes: this one by the inlet, others by errands.
 *
 * http_backend_ask() is the door of admin/admin.h.  Any thread, until http_backend_fini().
 */
#pragma once
#include "base/buf.h"
#include "base/err.h"
#include "base/slice.h"
#include "net/client/text_client.h"
#include <pthread.h>
#include <stddef.h>

#define HTTP_BACKEND_IDLE 8 /* connections to this node that are kept for the next question */

struct peer_text;
struct internal_client;

struct http_backend {
    struct internal_client *inlet; /* kept */
    const struct peer_text *errand; /* kept */
    pthread_mutex_t lock;          /* of what follows; never held while anything waits */
    unsigned count;
    struct text_client idle[HTTP_BACKEND_IDLE];
};

void http_backend_init(struct http_backend *door, struct internal_client *inlet,
                       const struct peer_text *errand);
void http_backend_fini(struct http_backend *door);

/* Connects to the cluster port at place, or to this node if it is NULL.  The caller closes *ret;
 * place is kept. */
MUST_CHECK err_t http_backend_open(struct http_backend *door, const char *place,
                                   struct text_client *ret, struct err_detail *d);
/* See struct admin_door; arg is the struct http_backend. */
err_t http_backend_ask(void *arg, const char *place, const struct slice *part, size_t parts,
                       struct buf *ret, struct err_detail *d);
