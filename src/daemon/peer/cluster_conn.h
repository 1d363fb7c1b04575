/*
 * cluster_conn.h - one of the short conversations of the cluster port: what is said in it, and its
 * end.
 *
 * The bytes of it, TLS, and all of them together are the business of cluster_conns.c, whose inside
 * this is.  Main thread.
 */
#pragma once
#include "daemon/peer/cluster_conns.h"
#include <stdint.h>

enum cluster_conn_step {
    CLUSTER_CONN_CONNECTING,
    CLUSTER_CONN_OPENING,   /* somebody called, and has said nothing yet */
    CLUSTER_CONN_SHAKING,   /* the channel is with all->shakes */
    CLUSTER_CONN_GREETING,  /* what is to be sent is our greeting, what is to come theirs */
    CLUSTER_CONN_SENDING,   /* our state; a caller's comes first */
    CLUSTER_CONN_RECEIVING, /* theirs */
    CLUSTER_CONN_PARTING,   /* everything has come, what is left is to be sent */
};

struct cluster_conn {
    struct cluster_conns  *all;
    struct cluster_conn   *next, *prev;
    struct channel         channel;
    /* CLUSTER_CONN_SHAKING: the channel's, open until that is over */
    int                    shakes_fd;
    bool                   leaves; /* it has made room: what is left of it counts as all->leaving */
    uint32_t               events; /* that it waits for */
    struct ev_timer        deadline;
    struct cluster_addr    addr;
    enum peer_purpose      purpose;
    enum cluster_conn_step step;
    node_id                id;
    bool                   calls; /* it is this side who called */
    struct peer_hello      hello; /* theirs */
    enum peer_verdict      verdict; /* ours, about who called */
    struct buf             in;
    struct buf             out;
    size_t                 held; /* of all->held */
    size_t                 sent;
};

/* Closes and frees. */
void cluster_conn_free(struct cluster_conn *k);
/* Gives the channel away: nothing is awaited of it any more. */
struct channel cluster_conn_release(struct cluster_conn *k);
/* Ends it and says so, if it is a call. */
void cluster_conn_end(struct cluster_conn *k, enum cluster_conns_end end, int error);
/* The channel failed, or ended (error 0).  Until the greeting is answered it may be TLS by which
 * the other side turns this one away. */
void cluster_conn_break(struct cluster_conn *k, int error);
/* From now on it may take so long. */
void cluster_conn_allow(struct cluster_conn *k, usec_t time);

/* Puts our greeting into out; false: no memory. */
MUST_CHECK bool cluster_conn_greet(struct cluster_conn *k, enum peer_verdict verdict);
/* How many bytes may be read now: never more than belong to this conversation. */
size_t cluster_conn_room(const struct cluster_conn *k);
/* n bytes more are in its buffer.  False: the conversation is over, and freed. */
MUST_CHECK bool cluster_conn_received(struct cluster_conn *k, size_t n);
/* All that there was to be sent is gone.  False: as above. */
MUST_CHECK bool cluster_conn_sent(struct cluster_conn *k);
