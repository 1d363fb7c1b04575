/*
 * http_tls_proxy.h - TLS in front of the HTTP library, which gets plain connections: so HTTP has
 * the certificates, and the rules, of the other ports.
 *
 * A thread for each connection passes on what both sides say, until one of them ends it.  When the
 * server does, the client may take its time over what is left: but as one of HTTP_PARTING_MAX, the
 * first of whom has to go when there are more.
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
    usec_t          patience; /* with a client that takes none of the last words */
    struct relay   *parting[HTTP_PARTING_MAX]; /* those whose server is gone; NULL: nobody */
};

void http_tls_proxy_init(struct http_relays *all);
/*
 * Takes fd, which is connected and non-blocking.  Returns the socket on which its client can be
 * heard without TLS, the caller's to close; -1: there is no memory, or no descriptor, for it.
 */
int http_tls_proxy_begin(struct http_relays *all, struct tls_context *context, int fd);
/* Waits for the threads, whose sockets that were returned are closed: some seconds at most. */
void http_tls_proxy_wait(struct http_relays *all);
