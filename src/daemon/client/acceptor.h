/*
 * acceptor.h - opens the client listeners, accepts connections and enforces the connection limit.
 *
 * Above the limit (-c), a new client is rejected with an error (maxconns_fast) or waits in the
 * listen backlog until a connection closes.  Clients also wait when descriptors run out, and
 * under overload.
 *
 * Main thread, except acceptor_client_closed().  Tested in t/system/limits.py.
 */
#pragma once
#include "base/clock.h"
#include "base/err.h"
#include "daemon/os/systemd.h"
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
    struct node           *node;    /* not owned */
    struct loop           *loop;    /* main loop; not owned */
    struct worker_threads *workers; /* not owned; from acceptor_start() on */
    struct client_certs   *certs;   /* not owned; NULL: no TLS */
    struct listener        listener[ACCEPTOR_LISTENERS_MAX];
    struct conn_addr       local[ACCEPTOR_LISTENERS_MAX];
    struct conn_row       *row[ACCEPTOR_LISTENERS_MAX];
    enum listen_addr_tls   tls[ACCEPTOR_LISTENERS_MAX]; /* LISTEN_ADDR_TLS_OFF: plain */
    size_t                 count;
    struct systemd_sockets held;        /* during acceptor_open(): see held_sockets.h */
    struct ev_timer        retry;       /* while paused */
    struct napi            napi;        /* -N: maps network queues to workers */
    bool                   retry_due;
    bool                   has_users; /* passwords without TLS have been warned of */
    bool                   starved;     /* the shortage has been logged */
    int64_t                left_before; /* value of left when accepting was paused */
    usec_t                 paused_at;
    _Atomic int64_t        inside;      /* open connections, including those queued for a worker */
    _Atomic int64_t        left;        /* total closed connections */
    _Atomic bool           paused;
};

/* Binds the configured addresses, or adopts the sockets of a unit such as magpied.socket instead.
 * On failure nothing is open. */
MUST_CHECK err_t acceptor_open(struct acceptor *acceptor, struct node *n,
                               struct client_certs *certs, struct loop *loop, struct err_detail *d);
/* Returns the first TCP port bound for memcached's protocols, or 0. */
unsigned acceptor_port(const struct acceptor *acceptor);
/* Writes "TCP INET: PORT" ("RESP INET: PORT") and the like, a line for each address. */
void acceptor_write_ports(const struct acceptor *acceptor, FILE *out);

/* Starts accepting. */
void acceptor_start(struct acceptor *acceptor, struct worker_threads *workers);
/* Applies changed settings. */
void acceptor_follow_settings(struct acceptor *acceptor);
/* Resumes accepting if it was paused.  Call after acceptor_client_closed(). */
void acceptor_resume(struct acceptor *acceptor);
/* Counts a closed connection.  Any thread. */
void acceptor_client_closed(struct acceptor *acceptor);
/* Stops listening.  Idempotent. */
void acceptor_close(struct acceptor *acceptor);
