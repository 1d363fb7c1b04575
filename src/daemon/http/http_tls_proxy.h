/*
 * http_tls_proxy.h - terminates TLS for HTTP, with the certificates and rules of the other ports.
 *
 * One thread per connection relays data until either side closes.  After the server closes, the
 * connection lingers while the client reads the rest.  Above HTTP_PARTING_MAX lingering
 * connections, the oldest is closed.  A browser that asks for the dashboard without TLS gets a
 * redirect (admin/https_redirect.h).
 *
 * Main thread.
 */
#pragma once
#include "base/clock.h"
#include "net/tls/tls.h"
#include <pthread.h>

#define HTTP_PARTING_MAX 64

struct relay;

struct http_relays {
    pthread_mutex_t lock;
    pthread_cond_t  left;
    unsigned        count;    /* threads */
    usec_t          timeout; /* for a lingering client that reads nothing */
    struct relay   *parting[HTTP_PARTING_MAX]; /* lingering connections; NULL: free slot */
};

void http_tls_proxy_init(struct http_relays *all);
/* Takes ownership of fd, which is connected and non-blocking.  Returns the plaintext socket,
 * which the caller closes, or -1 if out of memory or descriptors. */
int http_tls_proxy_begin(struct http_relays *all, struct tls_context *context, int fd);
/* Waits for the threads, a few seconds at most.  The plaintext sockets must be closed. */
void http_tls_proxy_wait(struct http_relays *all);
