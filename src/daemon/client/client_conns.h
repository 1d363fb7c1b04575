/*
 * client_conns.h - connects the client sockets of one worker to their sessions.
 *
 * The accepting thread creates a connection with client_new() and posts it to a worker's mailbox.
 * All calls on struct client_conns: that worker's thread.
 *
 * Incoming links of other nodes (SESSION_PEER) take the same path.  They have no idle timeout and
 * count neither in curr_connections nor, through left(), against the connection limit (-c).
 *
 * Tested in t/system/limits.py.
 */
#pragma once
#include "base/clock.h"
#include "net/channel.h"
#include "net/loop.h"
#include "node/core/conn_table.h"
#include "node/session/session.h"
#include "types/cluster.h"
#include <stdbool.h>
#include <stddef.h>

struct client_conn;
struct listener;
struct node;
struct peer_auth;
struct tls_handshakes;
struct worker;

struct client_conns {
    struct worker         *worker;     /* not owned */
    struct loop           *loop;       /* not owned */
    /* Called in this thread when a client has closed; may be NULL. */
    void (*left)(void *arg);
    void                  *arg;        /* not owned */
    struct client_conn    *first;      /* unordered list */
    struct client_conn    *held;       /* those with replies that wait for the links */
    size_t                 count;      /* all connections */
    size_t                 peers;      /* connections from other nodes */
    struct tls_handshakes *handshakes; /* the thread for TLS handshakes, or NULL */
    unsigned               shaking; /* clients in that thread */
    bool                   ending;     /* the node is shutting down */
    bool                   requires_login; /* at the last change of the settings */
    const char            *users;          /* auth_users(), likewise */
    unsigned               encrypt;    /* cluster_encrypt, likewise */
    usec_t                 fault_next; /* earliest time to log the next TLS failure */
    unsigned               faults_missed; /* TLS failures not logged */
    struct ev_timer sweep;             /* runs while a connection may time out */
    struct ev_timer resume, look;      /* run while buffers are scarce: client_memory.h */
    usec_t flash_shed_at; /* the earliest time of the next client_memory_shed_flash() */
};

void client_conns_init(struct client_conns *all, struct worker *worker, struct loop *loop,
                       void (*left)(void *arg), void *arg);
/* Starts a thread for TLS handshakes; client_conns_fini() stops it. */
MUST_CHECK err_t client_conns_start_handshakes(struct client_conns *all);
/* Sends pending lines to watchers.  Call at the end of a loop iteration. */
void client_conns_push_watchers(struct client_conns *all);
/* Sends the replies in all->held, which is not empty.  Call after link_io_turn_end(). */
void client_conns_send_held(struct client_conns *all);
/* Runs a session that has output or can resume. */
void client_conns_push(struct session *s);
/*
 * Answers the requests already received, then closes.  Connections with unread replies or forwarded
 * commands stay open until those complete.  Watchers and key dumps are closed at once.  Applies to
 * other nodes if peers is set, else to clients.
 */
void client_conns_drain(struct client_conns *all, bool peers);
/* Closes everything at once.  May be called again. */
void client_conns_fini(struct client_conns *all);

/*
 * Wraps a connected socket for a worker, which arranges any TLS handshake, and adds it to "stats
 * conns".  Takes ownership of *channel and resets it, on success only.  Returns NULL if out of
 * memory.  Any thread.
 */
struct client_conn *client_new(struct node *n, struct channel *channel,
                               enum session_accepts accepts, const struct conn_addr *peer,
                               const struct conn_addr *local, usec_t now);
/* Marks an internal client: not counted, no idle timeout.  Call before a worker gets it. */
void client_hide(struct client_conn *c);
/* Sets conn_row.is_remote and reached, and applies overload_log_input_max().  Call before a worker
 * gets it. */
void client_limit_input(struct client_conn *c, struct node *n, struct listener *l, usec_t now);
/* Marks a data link that replaces the earlier ones of the same remote worker.  They are reset, so
 * that frames which a relay still holds are never executed.  Call before a worker gets it. */
void client_set_source(struct client_conn *c, node_id node, uint64_t nonce, uint16_t worker);
/* Marks a connection of the cluster port, which ends when auth no longer admits it.  Call before a
 * worker gets it. */
void client_set_peer_auth(struct client_conn *c, const struct peer_auth *auth);
/* Counts a data link as a gateway's until it is closed.  Call before a worker gets it. */
void client_set_gateway(struct node *n, struct client_conn *c);
/* Closes and frees a client that never reached a worker.  Any thread. */
void client_free(struct node *n, struct client_conn *c);

/* Takes ownership of c and starts serving it. */
void client_conns_add(struct client_conns *all, struct client_conn *c);
