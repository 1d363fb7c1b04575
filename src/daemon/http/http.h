/*
 * http.h - serves the HTTP API of admin/ with libmicrohttpd.
 *
 * Each connection has a thread with all signals blocked; http_conns.h limits their number.  The
 * threads query nodes as clients do (http_backend.h), at the same cost to a worker.
 *
 * Main thread.  Tested in t/system/http_api.py.
 */
#pragma once
#include "base/err.h"
#include "net/loop.h"
#include <stdio.h>

#define HTTP_STREAMS_MAX     12 /* event streams; each has a watcher on every node it covers */
#define HTTP_SILENCE_MAX     10 /* seconds that a client may be silent within a request */
#define HTTP_IDLE_MAX        75 /* ... and between two: scrapers come once a minute at least */
/* Descriptors to reserve, allowing for some streams that watch many nodes. */
#define HTTP_FDS             400u

struct client_certs;
struct http;
struct node;
struct worker_threads;

struct http_config {
    struct node *node;          /* not owned */
    struct client_certs *certs; /* not owned; NULL: there is no TLS */
    struct loop *loop;          /* main loop; not owned */
    const char *host;           /* advertised to clients; empty: unknown */
    unsigned client_port;       /* 0: there is none */
    bool clustered;             /* clustering is enabled */
    struct member_query *members; /* not owned */
};

/*
 * Binds the address in the setting "http".  *ret is NULL for "no".  Without an explicit setting it
 * is also NULL if the default port is in use (logged) or clients have no TCP port.  The caller owns
 * the result.
 */
MUST_CHECK err_t http_open(const struct http_config *config, struct http **ret,
                           struct err_detail *d);
/* Writes "HTTP: PORT", only if set explicitly: the default file matches memcached's.  NULL is
 * allowed. */
void http_write_ports(const struct http *h, FILE *out);
/* Starts serving.  Stores workers, which must be running.  NULL is allowed. */
MUST_CHECK err_t http_start(struct http *h, struct worker_threads *workers, struct err_detail *d);
/* Ends all connections and threads, and frees.  Before the workers end.  NULL is allowed. */
void http_stop(struct http *h);
/* Applies changed settings.  Main thread.  NULL is allowed. */
void http_follow_settings(struct http *h);
