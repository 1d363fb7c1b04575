/*
 * client_conns.h - the client connections of one worker: sockets on one side, sessions on the
 * other.
 *
 * A client is made by the thread that accepts (client_new), travels to a worker
 * through its mailbox, and lives there.  struct client_conns and everything that
 * takes one: that worker's thread.
 *
 * Another node that has been greeted (SESSION_PEER) comes the same way, but it is not counted as a
 * client: neither in curr_connections nor by left(), so that it takes no place of theirs (-c); and
 * it may be silent for as long as it likes.
 */
#pragma once
#include "base/clock.h"
#include "net/channel.h"
#include "net/loop.h"
#include "node/core/conn_table.h"
#include "node/session/session.h"
#include <stdbool.h>
#include <stddef.h>

#define CLIENT_CONNS_HOARD_MAX 2 /* seconds */

struct client_conn;
struct node;
struct tls_handshakes;
struct worker;

struct client_conns {
    struct worker         *worker; /* kept */
    struct loop           *loop;   /* kept */
    /* Called when a client is gone, in this thread; may be NULL. */
    void (*left)(void *arg);
    void                  *arg;    /* kept */
    struct client_conn    *first;  /* a list, in no order */
    size_t                 count;  /* of all of them */
    size_t                 peers;  /* those among them that are other nodes */
    struct tls_handshakes *shakes; /* the thread for TLS handshakes, or NULL */
    unsigned               shaking; /* clients whose channel it has */
    bool                   ending; /* they are being closed because the node ends */
    usec_t                 fault_next; /* when the log may hear of the next handshake that failed */
    unsigned               faults_missed; /* ... and of how many it has not heard */
    struct ev_timer sweep;         /* runs while there is an idle_timeout and somebody to watch */
};

void client_conns_init(struct client_conns *all, struct worker *worker, struct loop *loop,
                       void (*left)(void *arg), void *arg);
/* Starts a thread for TLS handshakes; client_conns_fini() stops it. */
MUST_CHECK err_t client_conns_start_handshakes(struct client_conns *all);
/* Sends watchers what came for them; at the end of a turn. */
void client_conns_push_watchers(struct client_conns *all);
/* Runs a turn of a session that has got something to send, or may go on. */
void client_conns_push(struct session *s);
/*
 * Reads and answers what has arrived, then closes; who does not read his replies is left, and so is
 * who waits for another node, until it has answered.  Watchers and readers of lists of keys would
 * have no end: they are closed at once.  Either the clients, or (peers) the other nodes.
 */
void client_conns_drain(struct client_conns *all, bool peers);
/* Nothing can be stored: closes clients that hold item memory and have made no progress for over
 * CLIENT_CONNS_HOARD_MAX. */
void client_conns_shed(struct client_conns *all);
/* Closes everything at once.  May be called again. */
void client_conns_fini(struct client_conns *all);

/*
 * A connected socket on its way to a worker, which arranges the handshake if it is under TLS;
 * *channel is taken on success only (it is a closed one then).  Opens its row of "stats conns".
 * NULL without memory.  Any thread.
 */
struct client_conn *client_new(struct node *n, struct channel *channel,
                               enum session_accepts accepts, const struct conn_addr *peer,
                               const struct conn_addr *local, usec_t now);
/* Makes it one that is not counted, and may be silent, like another node: it is the process itself
 * that asks.  Before it travels. */
void client_hide(struct client_conn *c);
/* Closes and frees a client that never reached a worker.  Any thread. */
void client_free(struct node *n, struct client_conn *c);

/* Takes a client in and begins to serve it. */
void client_conns_add(struct client_conns *all, struct client_conn *c);
