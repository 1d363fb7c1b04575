/*
 * internal_client.h - a way for other threads of this process to be clients of its workers.
 *
 * Such a client is served as any other.  It takes no place of those that max_connections allows, is
 * not counted among them, and may be silent for as long as it likes.
 *
 * Main thread, except internal_client_connect().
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
    struct node *node;              /* kept */
    struct loop *loop;              /* main's; kept */
    struct worker_threads *workers; /* kept */
    struct ev_async wake;
    pthread_mutex_t lock; /* of what follows; never held while anything waits */
    bool open;
    unsigned count;
    struct client_conn *waiting[INTERNAL_CLIENT_WAITING_MAX];
};

/* Lets threads in; the workers run. */
void internal_client_open(struct internal_client *i, struct node *n, struct loop *loop,
                          struct worker_threads *workers);
/* Lets nobody in any more; who waits for a worker finds the connection closed.  Before the workers
 * end.  A zeroed one is fine. */
void internal_client_close(struct internal_client *i);

/*
 * A connected, blocking socket whose other end a worker serves, in the text protocols.  Any
 * thread, until the inlet's memory is gone.  guest: for whom it is, who has to log in as if he came
 * himself; NULL: for nobody but this process.
 */
MUST_CHECK err_t internal_client_connect(struct internal_client *i, const struct conn_addr *guest,
                                         int *ret, struct err_detail *d);
