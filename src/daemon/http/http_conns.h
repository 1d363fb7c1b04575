/*
 * http_conns.h - who is connected to HTTP, and who makes room when there are too many.
 *
 * Anybody may connect and say nothing.  So that others are answered all the same, a newcomer whom
 * there is no room for takes the place of somebody who waits: of the address that holds the most
 * places, whoever has been silent longest (net/conn_evict.h).  Who is being answered is left alone.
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
    pthread_mutex_t        lock; /* of the seats; never held while anything waits */
    struct http_guest {
        const void        *who; /* NULL: nobody */
        int                fd;
    } guest[HTTP_CONNECTIONS_MAX];
    /* since: he said something, or was answered */
    struct conn_evict_slot seat[HTTP_CONNECTIONS_MAX];
    _Atomic int64_t        sent_away; /* connections, ever */
};

void http_conns_init(struct http_conns *c);
/*
 * who has connected; fd stays open until http_conns_leave().  Shuts down the socket of somebody who
 * makes room for him, or if there is nobody, his own.
 */
void http_conns_enter(struct http_conns *c, const void *who, int fd, const struct conn_addr *from,
                      usec_t now);
/* He has said something, or has been answered; now is 0 while he is being answered. */
void http_conns_note(struct http_conns *c, const void *who, usec_t now);
/* His socket is about to be closed. */
void http_conns_leave(struct http_conns *c, const void *who);
