/*
 * http.h - HTTP for operators and programs: libmicrohttpd in threads of its own, admin/ behind it.
 *
 * A thread for each connection, of which there are so many (http_conns.h), all signals blocked.
 * They ask nodes as clients do (daemon/http/http_backend.h), so a worker spends on them what it
 * would on a client.
 *
 * Main thread.
 */
#pragma once
#include "base/err.h"
#include "daemon/peer/peer_text.h"
#include "net/loop.h"
#include <stdio.h>

#define HTTP_STREAMS_MAX     12 /* of events; each is a watcher of every node it is about */
#define HTTP_SILENCE_MAX     10 /* seconds that a client may be silent within a request */
#define HTTP_IDLE_MAX        75 /* ... and between two: scrapers come once a minute at least */
/* Descriptors that all this may need, with some streams that watch many nodes. */
#define HTTP_FDS             400u

struct client_certs;
struct http;
struct node;
struct worker_threads;

struct http_config {
    struct node *node;          /* kept */
    struct client_certs *certs; /* kept; NULL: there is no TLS */
    struct loop *loop;          /* main's; kept */
    const char *host;           /* that clients are told to use for this node; empty: unknown */
    unsigned client_port;       /* 0: there is none */
    bool clustered;             /* the node is one of a cluster, or is about to be */
    struct peer_text errand;    /* to its other nodes, if it is */
};

/*
 * Binds what the setting "http" says; *ret is NULL if that is "no".  Where nothing is said, also if
 * the default is taken, which the log is told, or if there is no TCP port for clients.  Gives.
 */
MUST_CHECK err_t http_open(const struct http_config *config, struct http **ret,
                           struct err_detail *d);
/* Writes "HTTP: PORT" if a port was asked for; else the file is as memcached writes it.  NULL is
 * fine. */
void http_write_ports(const struct http *h, FILE *out);
/* Begins to answer; the workers run, and are kept.  NULL is fine. */
MUST_CHECK err_t http_start(struct http *h, struct worker_threads *workers, struct err_detail *d);
/* Ends all connections and threads, and frees.  Before the workers end.  NULL is fine. */
void http_stop(struct http *h);
