/*
 * internal_client.h - lets other threads of this process connect to the workers as clients.
 *
 * Such a connection is served like any other, but has no idle timeout and is not counted, nor
 * limited by max_connections.
 *
 * Main thread, except internal_client_connect().  Tested in t/system/http_api.py.
 */
#pragma once
#include "base/err.h"
#include "net/loop.h"
#include <pthread.h>
#include <stdbool.h>

#define INTERNAL_CLIENT_WAITING_MAX 64 /* connections on their way to a worker */

struct client_conn;
struct conn_addr;
struct node;
struct worker_threads;

struct internal_client {
    struct node *node;              /* not owned */
    struct loop *loop;              /* main loop; not owned */
    struct worker_threads *workers; /* not owned */
    struct ev_async wake;
    pthread_mutex_t lock; /* protects the fields below; never held while blocking */
    bool open;
    unsigned count;
    struct client_conn *waiting[INTERNAL_CLIENT_WAITING_MAX];
};

/* Starts taking connections.  The workers must be running. */
void internal_client_open(struct internal_client *i, struct node *n, struct loop *loop,
                          struct worker_threads *workers);
/* Refuses new connections and closes queued ones.  Call before the workers stop.  A zeroed
 * struct is allowed. */
void internal_client_close(struct internal_client *i);

/*
 * Returns in *ret a blocking socket that a worker serves in the text protocols.  guest: the remote
 * client it stands for, which must authenticate as usual; NULL for the process itself.  Any thread,
 * as long as *i exists.
 */
MUST_CHECK err_t internal_client_connect(struct internal_client *i, const struct conn_addr *guest,
                                         int *ret, struct err_detail *d);
