/*
 * cluster_conn.h - runs the protocol state machine of one short connection on the cluster port.
 *
 * Internal to cluster_conns.c, which does the I/O and TLS.  Main thread.  Tested in
 * t/unit/daemon/peer/cluster_conns.c.
 */
#pragma once
#include "daemon/peer/cluster_conns.h"
#include "daemon/peer/peer_dial.h"
#include <stdint.h>

enum cluster_conn_step {
    CLUSTER_CONN_DIALING,   /* outgoing, until the hello is answered */
    CLUSTER_CONN_OPENING,   /* accepted, nothing received yet */
    CLUSTER_CONN_SHAKING,   /* the TLS handshake thread has the channel */
    CLUSTER_CONN_GREETING,  /* reading the hello */
    CLUSTER_CONN_SENDING,   /* sending the local state; the initiator sends first */
    CLUSTER_CONN_RECEIVING, /* receiving the peer's state */
    CLUSTER_CONN_ECHOING,   /* receiving the bytes of a PEER_ECHO */
    CLUSTER_CONN_PARTING,   /* all received, flushing the output */
};

struct cluster_conn {
    struct cluster_conns  *all;
    struct cluster_conn   *next, *prev;
    struct peer_dial       dial;
    struct channel         channel;
    /* The channel's descriptor; valid during CLUSTER_CONN_SHAKING. */
    int                    handshakes_fd;
    bool                   leaves; /* evicted; counts in all->leaving until freed */
    uint32_t               events; /* registered with epoll */
    struct ev_timer        deadline;
    struct addr            addr;
    enum peer_purpose      purpose;
    enum cluster_conn_step step;
    node_id                id;
    bool                   calls; /* true if outgoing */
    struct peer_hello      hello; /* the peer's */
    enum peer_verdict      verdict; /* on an incoming hello */
    struct buf             in;
    struct buf             out;
    size_t                 held; /* share of all->held */
    size_t                 sent;
};

/* Closes and frees. */
void cluster_conn_free(struct cluster_conn *k);
/* Stops watching the channel and passes it to the caller. */
struct channel cluster_conn_release(struct cluster_conn *k);
/* Frees k; reports the result of an outgoing connection. */
void cluster_conn_end(struct cluster_conn *k, enum cluster_conns_end end, int error);
/* Handles an error or EOF (error 0).  Before the hello is answered, this may be a TLS rejection. */
void cluster_conn_break(struct cluster_conn *k, int error);
/* Restarts the timeout. */
void cluster_conn_allow(struct cluster_conn *k, usec_t time);

/* Handles the result of k->dial; k has its channel by then.  Returns false if k has been freed. */
bool cluster_conn_dialed(struct cluster_conn *k, const struct peer_hello *answer,
                         enum link_error fault);
/* Returns how many bytes may be read without passing the end of this exchange. */
size_t cluster_conn_room(const struct cluster_conn *k);
/* Handles n new bytes of input.  Returns false if k has been freed. */
MUST_CHECK bool cluster_conn_received(struct cluster_conn *k, size_t n);
/* Call when all output is sent.  Returns false if k has been freed. */
MUST_CHECK bool cluster_conn_sent(struct cluster_conn *k);
