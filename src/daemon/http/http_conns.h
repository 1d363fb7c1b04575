/*
 * http_conns.h - limits HTTP connections and evicts idle ones.
 *
 * Idle connections must not lock out other clients.  At the limit, a new connection replaces the
 * longest-idle one of the address with the most connections (net/conn_evict.h).  A connection is
 * never evicted while it is being answered.
 *
 * Any thread.
 */
#pragma once
#include "net/conn_evict.h"
#include "node/core/conn_table.h"
#include <pthread.h>
#include <stdatomic.h>
#include <stdint.h>

#define HTTP_CONNECTIONS_MAX 64

struct http_conns {
    pthread_mutex_t        lock; /* protects the slots; never held while blocking */
    struct http_guest {
        const void        *conn; /* NULL: free slot */
        int                fd;
    } guest[HTTP_CONNECTIONS_MAX];
    /* since: time of the last request or response */
    struct conn_evict_slot slots[HTTP_CONNECTIONS_MAX];
    _Atomic int64_t        sent_away; /* total closed at the limit */
};

void http_conns_init(struct http_conns *c);
/* Registers a connection; fd must stay open until http_conns_leave().  At the limit, shuts down
 * an idle connection, or the new one if none is idle. */
void http_conns_enter(struct http_conns *c, const void *conn, int fd, const struct conn_addr *from,
                      usec_t now);
/* Records activity.  Pass 0 for now while the connection is being answered. */
void http_conns_note(struct http_conns *c, const void *conn, usec_t now);
/* Call before the socket is closed. */
void http_conns_leave(struct http_conns *c, const void *conn);
