/*
 * acceptor.h - where clients come in: the listeners, and how many may be inside.
 *
 * Over the limit (-c) a newcomer is told so and sent away (maxconns_fast), or
 * waits in the kernel's backlog until somebody leaves.  The same wait is the
 * answer when the system has no descriptors left.
 *
 * Main thread, except acceptor_client_closed().
 */
#pragma once
#include "base/clock.h"
#include "base/err.h"
#include "net/listen_addr.h"
#include "net/listener.h"
#include "net/napi.h"
#include "node/core/conn_table.h"
#include <stdatomic.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#define ACCEPTOR_LISTENERS_MAX 64

struct client_certs;
struct node;
struct worker_threads;

struct acceptor {
    struct node           *node;    /* kept */
    struct loop           *loop;    /* main's; kept */
    struct worker_threads *workers; /* kept; from acceptor_start() on */
    struct client_certs   *certs;   /* kept; NULL: nobody comes in under TLS */
    struct listener        listener[ACCEPTOR_LISTENERS_MAX];
    struct conn_addr       local[ACCEPTOR_LISTENERS_MAX];
    struct conn_row       *row[ACCEPTOR_LISTENERS_MAX];
    enum listen_addr_tls   tls[ACCEPTOR_LISTENERS_MAX]; /* LISTEN_ADDR_TLS_OFF: plain */
    size_t                 count;
    struct ev_timer        retry;       /* after a shortage that is not our own doing */
    struct napi            napi;        /* -N: who has which network queue */
    bool                   retry_due;
    bool                   starved;     /* said so in the log */
    int64_t                left_before; /* value of left when accepting was paused */
    usec_t                 paused_at;
    _Atomic int64_t        inside;      /* connections, those on their way to a worker included */
    _Atomic int64_t        left;        /* connections that are gone, ever */
    _Atomic bool           paused;
};

/*
 * Binds everything the settings name, or takes the sockets that a service manager
 * holds for us instead.  On failure nothing is open.
 */
MUST_CHECK err_t acceptor_open(struct acceptor *door, struct node *n, struct client_certs *certs,
                               struct loop *loop, struct err_detail *d);
/* The first TCP port that is bound for memcached's protocols; 0: there is none. */
unsigned acceptor_port(const struct acceptor *door);
/* Writes "TCP INET: PORT" ("RESP INET: PORT") and the like, a line for each address. */
void acceptor_write_ports(const struct acceptor *door, FILE *out);

/* Lets clients in. */
void acceptor_start(struct acceptor *door, struct worker_threads *workers);
/* After a acceptor_client_closed(): lets clients in again if they had to wait. */
void acceptor_resume(struct acceptor *door);
/* A client is gone.  Any thread. */
void acceptor_client_closed(struct acceptor *door);
/* Stops listening; twice is fine. */
void acceptor_close(struct acceptor *door);
