/*
 * peer_dial.h - calls another node: connects to its cluster port, under TLS if there is trust,
 * greets it, and reads what it says to that.
 *
 * What the connection is for is said in the greeting (proto/peer.h) and is the caller's business
 * afterwards.  All calls: the thread of the loop.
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
 * The call is over.  fault NONE: the channel is connected, non-blocking, with TCP_NODELAY, nothing
 * behind the answer has been read, and it is now the owner's.  Otherwise it is a closed one; answer
 * is NULL if none came.  The call is idle again and may be freed.
 */
typedef void (*call_done)(void *arg, const struct channel *channel,
                          const struct peer_hello *answer, enum link_error fault);

/* A zeroed one is idle. */
struct peer_dial {
    struct peer_auth *trust; /* kept; the owner sets it.  NULL: nothing is encrypted */
    struct loop      *loop; /* kept; NULL while idle */
    struct connect    connect;
    struct ev_io      io;
    struct ev_timer   timer;
    struct peer_hello said; /* by us */
    node_id           callee;
    call_done         done;
    void             *arg;  /* kept */
    struct channel    channel;
    const char       *why;  /* of UNTRUSTED, in words, else NULL; lent during done() */
    bool              greeted;
    unsigned          got;  /* bytes of the answer */
    char              hello[PEER_HELLO]; /* ours until it is sent, then the answer */
};

/*
 * Begins to call.  callee: who is expected to answer; 0: anybody.  timeout: of all of it.  done()
 * is called later, never from within; NONE: it will be; another fault: it will not, there is no way
 * to begin.
 */
enum link_error peer_dial_start(struct peer_dial *c, struct loop *loop,
                                const struct cluster_addr *addr, const struct peer_hello *hello,
                                node_id callee, usec_t timeout, call_done done, void *arg);
/* Gives up without a word to done(); an idle one is fine. */
void peer_dial_cancel(struct peer_dial *c);

/* What an errno of a socket means for a link. */
enum link_error peer_dial_fault(int error);
