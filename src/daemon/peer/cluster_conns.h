/*
 * cluster_conns.h - the short TCP conversations of the cluster port: greetings, states, probes.
 *
 * Whoever calls says first what for (proto/peer.h).  A probe is over with the answer, push/pull
 * when both sides have sent theirs, and a data link is handed to our workers behind the greeting.
 * Every conversation has a time-out, there are at most CLUSTER_CONNS_MAX of each direction, and
 * what strangers send takes no more memory than CLUSTER_CONNS_BYTES_MAX: the conversation that
 * brings more ends.  Who calls when there are too many takes the place of one that has not said who
 * it is: of the address that has the most places, the oldest.
 *
 * With daemon/peer/peer_auth.h a conversation begins with a handshake of TLS
 * (daemon/peer/tls_handshakes.h): who calls in plain is told so if this node does not hear that.
 * The first byte tells TLS from a greeting.
 *
 * The sockets are in an epoll of their own, which the loop watches: libev takes a descriptor out of
 * its one only when that has another event, and until then a data link would wake two threads.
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
#define CLUSTER_CONNS_BYTES_MAX (32u << 20) /* of states of which a part has come, all together */

struct tls_handshakes;
struct cluster_conn;
struct peer_auth;

/* How a call that this side made ended. */
enum cluster_conns_end {
    CLUSTER_CONNS_DONE,     /* a probe was answered, by whom it was for; states were exchanged */
    /* not reached, or not in time; error says why, 0: it took too long or broke */
    CLUSTER_CONNS_FAILED,
    CLUSTER_CONNS_REFUSED,  /* hello.verdict says why */
    /* what is there is no node, says nothing, or is another one than asked for */
    CLUSTER_CONNS_STRANGER,
    CLUSTER_CONNS_UNTRUSTED, /* TLS came to nothing; why says how */
};
struct cluster_conns_result {
    enum cluster_conns_end end;
    enum peer_purpose      purpose;
    struct cluster_addr    addr;
    node_id                id;    /* who was asked for; 0: whoever is there */
    int                    error; /* an errno, or 0 */
    const char            *why;   /* UNTRUSTED; lent until ended() returns */
    struct peer_hello      hello; /* REFUSED */
};

/* What a conversation asks of its owner; arg is that of talks_init(). */
struct cluster_conns_ops {
    /* Another wants a data link, or text: takes the channel, non-blocking, behind its greeting. */
    void (*linked)(void *arg, const struct channel *c, const struct cluster_addr *from,
                   const struct peer_hello *h);
    /* Another's state came from there; calls: it answers one of ours; secret: by TLS. */
    void (*synced)(void *arg, bool calls, bool secret, const struct cluster_addr *from,
                   struct slice bytes);
    /* Appends our state; calls: we called there, else what was asked was the last that came. */
    bool (*state)(void *arg, bool calls, bool secret, const struct cluster_addr *to,
                  struct buf *out);
    /* A greeting came of a stranger or of our double, or something else (h is NULL); why says in
     * words what is wrong with the caller. */
    void (*odd)(void *arg, const struct cluster_addr *from, const struct peer_hello *h,
                enum peer_verdict verdict, const char *why);
    /* A call is over.  May make others. */
    void (*ended)(void *arg, const struct cluster_conns_result *r);
};

/* A zeroed one is not open. */
struct cluster_conns {
    struct loop                    *loop; /* kept */
    struct peer_auth               *trust;  /* kept; NULL: nothing is encrypted */
    struct tls_handshakes          *shakes; /* NULL with that */
    const struct cluster_conns_ops *ops;  /* kept */
    void                           *arg;  /* kept */
    struct peer_hello               self; /* what we say of ourselves */
    /* for an answer; a state may take five times as long */
    usec_t                          patience;
    struct cluster_conn            *first;
    unsigned                        in, out; /* how many */
    unsigned                        leaving; /* beside those: in handshakes that are broken off */
    size_t                          held;    /* bytes of states in part */
    int                             epoll;   /* -1: not open */
    struct ev_io                    ready;   /* on it */
};

/* Fails with ERR_NOMEM if the kernel gives no descriptor or thread.  Keeps what it is given. */
MUST_CHECK err_t cluster_conns_open(struct cluster_conns *t, struct loop *loop,
                                    struct peer_auth *trust, const struct cluster_conns_ops *ops,
                                    void *arg);
/* Listens to somebody who called; takes fd. */
void cluster_conns_accept(struct cluster_conns *t, int fd, const struct cluster_addr *from);
/*
 * Calls a node: purpose is PEER_SYNC or PEER_PROBE, id who must answer, or 0.  Not if one of that
 * purpose to that place is under way already, or there are too many.
 */
void cluster_conns_call(struct cluster_conns *t, enum peer_purpose purpose,
                        const struct cluster_addr *to, node_id id);
/* Ends all conversations without a word; twice is fine. */
void cluster_conns_close(struct cluster_conns *t);
