/*
 * worker_threads.h - runs the worker threads, each with an event loop, clients and links to nodes.
 *
 * Main thread, unless noted.  Tested in t/system/process.py.
 */
#pragma once
#include "base/err.h"
#include "types/cluster.h"
#include <stdbool.h>
#include <stdint.h>

struct client_conn;
struct node;
struct peer_auth;
struct read_pool;
struct udp;
struct worker_rings;
struct worker_threads;

struct worker_threads_config {
    struct node *node;
    struct peer_auth *peer_auth; /* not owned; NULL: other nodes need no keys */
    unsigned     count; /* 1..NODE_WORKERS_MAX */
    bool         tls;   /* clients may use TLS: each worker gets a handshake thread */
    const struct worker_rings *rings; /* not owned */
    struct udp  *udp;   /* its sockets are taken */
    struct read_pool *read_pool; /* not owned; NULL without flash.  ended() must stop it */
    /* The flash thread has work.  Called in a worker's thread. */
    void (*flash_asked)(void *arg);
    /* A worker runs.  Called in its thread, at most every WALLCLOCK_EVERY; may be NULL. */
    void (*runs)(void *arg);
    /* A client has closed.  Called in a worker's thread. */
    void (*left)(void *arg);
    /* node->request is set.  Called in a worker's thread, after its loop iteration. */
    void (*requested)(void *arg);
    /* The write-ahead log must be written now.  Called in a worker's thread; may be NULL. */
    void (*wal)(void *arg);
    /* User lookups are queued (auth_lookup.h).  Called in a worker's thread; may be NULL. */
    void (*inquired)(void *arg);
    /* All threads have ended: nothing may wake them any more.  Called in worker_threads_stop(). */
    void (*ended)(void *arg);
    /* A data link reports on a node's liveness.  Called in a worker's thread; may be NULL. */
    void (*evidence)(void *arg, node_id id, enum member_evidence what);
    void        *arg;   /* passed to all callbacks */
};

/* Starts the threads, named mp-worker-N, with all signals blocked.  The caller owns the result. */
MUST_CHECK err_t worker_threads_start(const struct worker_threads_config *config,
                                      struct worker_threads **ret, struct err_detail *d);

/* Hands a client to a worker, round robin.  Takes ownership of *c on success.  Returns false if
 * that worker's mailbox is full. */
MUST_CHECK bool worker_threads_assign(struct worker_threads *w, struct client_conn **c);
/* True if many clients have long been waiting for the worker that gets the next one. */
bool worker_threads_are_behind(const struct worker_threads *w, usec_t now);
/* Hands a client to a specific worker. */
MUST_CHECK bool worker_threads_assign_to(struct worker_threads *w, unsigned index,
                                         struct client_conn **c);
/* Has a worker relay a connection to a member (daemon/peer/relay.h).  Takes ownership of fd. */
void worker_threads_relay(struct worker_threads *w, unsigned index, int fd, node_id target,
                          bool is_tenant);

/* Wakes the workers in the bit set.  Any thread, while they run. */
void worker_threads_wake(struct worker_threads *w, uint64_t set);

/* Wakes all threads, which apply changed settings to their open connections. */
void worker_threads_follow_settings(struct worker_threads *w);

/* True if every thread has answered the previous heartbeat; sends the next.  A thread that has
 * not is hung or very busy. */
bool worker_threads_check(struct worker_threads *w);

/*
 * Stops the threads, closes all connections and frees w.  If graceful, received requests, forwarded
 * ones included, are answered first, for at most WORKER_THREADS_GRACE_SECONDS, or under
 * overload a minute.  NULL is allowed.
 */
#define WORKER_THREADS_GRACE_SECONDS 5
void worker_threads_stop(struct worker_threads *w, bool graceful);
