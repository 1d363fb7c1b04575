/*
 * peer_dial.h - connects to another node's cluster port, with TLS if configured, and exchanges
 * hellos.  All outgoing connections between nodes begin here.
 *
 * The hello states the purpose (proto/peer.h); the caller handles all later traffic.  Only the
 * bytes of a PEER_ECHO are exchanged here too, with a timeout of their own.  All calls: the loop's
 * thread.
 */
#pragma once
#include "base/clock.h"
#include "net/channel.h"
#include "net/connect.h"
#include "node/peer/link_stats.h"
#include "proto/peer.h"
#include "types/cluster.h"
#include <stdbool.h>

struct peer_auth;

/*
 * Completion callback.  With PEER_FAULT_NONE it takes ownership of the channel: connected,
 * non-blocking, with TCP_NODELAY, and read only up to the end of the hello.  Otherwise the channel
 * is closed, and answer is NULL if none arrived.  The peer_dial is idle again and may be freed.
 */
typedef void (*call_done)(void *arg, const struct channel *channel,
                          const struct peer_hello *answer, enum link_error fault);

/* A zeroed one is idle. */
struct peer_dial {
    struct peer_auth *peer_auth; /* not owned; the owner sets it.  NULL: nothing is encrypted */
    node_id           relay; /* the owner sets it: the node at the address relays; 0: direct */
    struct loop      *loop; /* not owned; NULL while idle */
    struct connect    connect;
    struct ev_io      io;
    struct ev_timer   timer;
    struct peer_hello said; /* the local hello */
    node_id           callee;
    struct addr       addr;
    usec_t            timeout;
    bool              is_redial; /* with TLS, because a node has refused plaintext */
    call_done         done;
    void             *arg;  /* not owned */
    struct channel    channel;
    const char       *why;  /* reason for UNTRUSTED, else NULL; valid during done() */
    int               error; /* errno of the failure, or 0 */
    bool              greeted; /* the local hello is sent */
    bool              asks_relay; /* the current hello is for the relay */
    unsigned          got;  /* bytes of the answer, and of an echo after it */
    unsigned          sent; /* bytes for that echo */
    char              hello[PEER_HELLO]; /* ours until it is sent, then the answer */
};

/* Starts connecting.  callee: the expected node, or 0 for any.  timeout covers all steps
 * with one node, so a relayed dial may take it twice.
 * done() is called only if the result is PEER_FAULT_NONE, and never from within this call. */
enum link_error peer_dial_start(struct peer_dial *c, struct loop *loop,
                                const struct addr *addr, const struct peer_hello *hello,
                                node_id callee, usec_t timeout, call_done done, void *arg);
/* Cancels without calling done().  Allowed while idle. */
void peer_dial_cancel(struct peer_dial *c);

/* Maps a socket errno to a link error. */
enum link_error peer_dial_fault(int error);
