/*
 * cluster_conns.h - manages short TCP exchanges on the cluster port: hellos, push/pull, probes.
 *
 * The initiator's hello states the purpose (proto/peer.h).  A probe ends with the reply, push/pull
 * when both states are sent, an echo with its bytes.  A data link goes to a worker after the hello.
 *
 * Every connection has a timeout, and each direction is limited to CLUSTER_CONNS_MAX.  At the
 * limit, a new connection evicts the oldest unidentified one of the address that has the most.  A
 * tenant's connection counts as such.  A connection is closed if its input takes the total above
 * CLUSTER_CONNS_BYTES_MAX.
 *
 * With peer_auth.h, a connection starts with a TLS handshake (tls_handshakes.h), recognized by the
 * first byte.  If TLS is required, a plaintext hello gets a refusal that states this.
 *
 * The sockets have their own epoll set.  libev removes a descriptor only at its next event, so a
 * data link would wake two threads until then.
 *
 * Main thread.
 */
#pragma once
#include "base/buf.h"
#include "base/clock.h"
#include "base/err.h"
#include "base/slice.h"
#include "net/channel.h"
#include "net/loop.h"
#include "proto/peer.h"
#include "types/cluster.h"
#include <stdbool.h>
#include <stddef.h>

#define CLUSTER_CONNS_MAX       64
#define CLUSTER_CONNS_BYTES_MAX (32u << 20) /* total of partly received states */

struct tls_handshakes;
struct cluster_conn;
struct peer_auth;

/* Outcome of an outgoing connection. */
enum cluster_conns_end {
    CLUSTER_CONNS_DONE,     /* the expected node answered a probe, or states were exchanged */
    /* unreachable; see error, which is 0 for a timeout or a broken connection */
    CLUSTER_CONNS_FAILED,
    CLUSTER_CONNS_REFUSED,  /* hello.verdict says why */
    /* the peer is not a node, or is not the expected node */
    CLUSTER_CONNS_FOREIGN,
    CLUSTER_CONNS_SILENT,    /* the peer has accepted the connection, and does not answer */
    CLUSTER_CONNS_STRANGER,  /* greeted() has rejected the node */
    CLUSTER_CONNS_UNTRUSTED, /* TLS failed; see why */
};
struct cluster_conns_result {
    enum cluster_conns_end end;
    enum peer_purpose      purpose;
    struct addr            addr;
    node_id                id;    /* expected node; 0: any */
    int                    error; /* an errno, or 0 */
    const char            *why;   /* UNTRUSTED; valid until ended() returns */
    struct peer_hello      hello; /* DONE, REFUSED */
};

/* Callbacks; arg is that of cluster_conns_open(). */
struct cluster_conns_ops {
    /* A node has opened a data or text link, or asks for a relay.  Takes ownership of the
     * non-blocking channel, after the hello. */
    void (*linked)(void *arg, const struct channel *c, const struct addr *from,
                   const struct peer_hello *h);
    /* A valid hello has arrived.  Returns false to end the connection with a stranger. */
    bool (*greeted)(void *arg, bool calls, const struct addr *addr,
                    const struct peer_hello *h);
    /* A full state has arrived.  calls: the connection is outgoing; secret: it uses TLS. */
    void (*synced)(void *arg, bool calls, bool secret, const struct addr *from,
                   struct slice bytes);
    /* Appends the local state.  Unless calls is set, it answers the state last received. */
    bool (*state)(void *arg, bool calls, bool secret, const struct addr *to,
                  struct buf *out);
    /* These take the place of the last three for a hello with a tenant.  NULL refuses it. */
    enum peer_verdict (*tenant_greeted)(void *arg, const struct peer_hello *h);
    /* Appends the answer to a request of a push/pull.  Returns false to close the connection. */
    bool (*tenant_state)(void *arg, const struct peer_hello *h, const struct addr *from,
                         struct slice request, struct buf *out);
    /* Reports a foreign node, a duplicate of this node's ID, or invalid input (h is NULL).  why
     * describes the problem. */
    void (*odd)(void *arg, const struct addr *from, const struct peer_hello *h,
                enum peer_verdict verdict, const char *why);
    /* An outgoing connection has ended.  May start others. */
    void (*ended)(void *arg, const struct cluster_conns_result *r);
};

/* A zeroed one is not open. */
struct cluster_conns {
    struct loop                    *loop; /* not owned */
    struct peer_auth               *peer_auth;  /* not owned; NULL: nothing is encrypted */
    struct tls_handshakes          *handshakes; /* NULL if trust is */
    const struct cluster_conns_ops *ops;  /* not owned */
    void                           *arg;  /* not owned */
    struct peer_hello               self; /* the local hello */
    /* Reply timeout; a full state may take five times as long. */
    usec_t                          timeout;
    struct cluster_conn            *first;
    unsigned                        in, out; /* connection counts */
    unsigned                        leaving; /* further ones, evicted during the handshake */
    size_t                          held;    /* bytes of partly received states */
    int                             epoll;   /* -1: not open */
    struct ev_io                    ready;   /* watches epoll */
};

/* Stores all pointers.  ERR_NOMEM: no descriptor or thread is available. */
MUST_CHECK err_t cluster_conns_open(struct cluster_conns *t, struct loop *loop,
                                    struct peer_auth *peer_auth,
                                    const struct cluster_conns_ops *ops, void *arg);
/* Serves an incoming connection.  Takes ownership of fd. */
void cluster_conns_accept(struct cluster_conns *t, int fd, const struct addr *from);
/* Connects to a node for PEER_SYNC or PEER_PROBE.  id: the expected node, or 0.  Does nothing at
 * the limit, or if a connection with this purpose and address is in progress. */
void cluster_conns_call(struct cluster_conns *t, enum peer_purpose purpose,
                        const struct addr *to, node_id id);
/* Closes all connections without callbacks.  Idempotent. */
void cluster_conns_close(struct cluster_conns *t);
