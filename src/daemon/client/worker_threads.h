/*
 * worker_threads.h - the threads that serve clients: one loop, one node worker, its clients and its
 * links to other nodes each.
 *
 * Main thread, except where said.
 */
#pragma once
#include "base/err.h"
#include "types/cluster.h"
#include <stdbool.h>
#include <stdint.h>

struct client_conn;
struct node;
struct peer_auth;
struct udp;
struct worker_threads;

struct worker_threads_config {
    struct node *node;
    struct peer_auth *trust; /* kept; NULL: other nodes need no keys */
    unsigned     count; /* 1..NODE_WORKERS_MAX */
    bool         tls;   /* clients may use TLS: each worker gets a handshake thread */
    struct udp  *udp;   /* its sockets are taken */
    /* A client is gone.  Called in a worker's thread. */
    void (*left)(void *arg);
    /* node->request is set: look at it.  Called in a worker's thread, after its turn. */
    void (*requested)(void *arg);
    /* The journal waits for nobody else: write it.  Called in a worker's thread; may be NULL. */
    void (*journal)(void *arg);
    /* Strangers are to be asked about (node/auth/auth_lookup.h).  Called in a worker's thread; may
     * be NULL. */
    void (*inquired)(void *arg);
    /* All threads have ended: nothing may wake them any more.  Called in worker_threads_stop(). */
    void (*ended)(void *arg);
    /* What a data link knows of another node.  Called in a worker's thread; may be NULL. */
    void (*evidence)(void *arg, node_id id, enum member_evidence what);
    void        *arg;   /* of all of them */
};

/* Makes and starts them, named mp-worker-0 and so on; all signals are blocked there.  Gives. */
MUST_CHECK err_t worker_threads_start(const struct worker_threads_config *config,
                                      struct worker_threads **ret, struct err_detail *d);

/*
 * Hands a client to the next worker in turn.  Takes *c on success.  False: that worker's mailbox is
 * full.
 */
MUST_CHECK bool worker_threads_assign(struct worker_threads *w, struct client_conn **c);
/* The same to worker number index, whose turn it may not be. */
MUST_CHECK bool worker_threads_assign_to(struct worker_threads *w, unsigned index,
                                         struct client_conn **c);

/* Makes the workers whose bit is set run a turn.  Any thread, while they run. */
void worker_threads_wake(struct worker_threads *w, uint64_t set);

/* True if every thread has come round since the last call, and asks them anew: one that has not
 * hangs, or is very busy. */
bool worker_threads_check(struct worker_threads *w);

/*
 * Ends the threads and closes all connections.  Gracefully: what has arrived is
 * answered first, also by other nodes, for at most WORKER_THREADS_GRACE_SECONDS.  Frees.  NULL is
 * fine.
 */
#define WORKER_THREADS_GRACE_SECONDS 5
void worker_threads_stop(struct worker_threads *w, bool graceful);
