/*
 * datagram.h - serves requests on a UDP socket in an event loop.
 *
 * Callbacks implement the protocol.  A reply is dropped if the socket cannot take it at once.  Each
 * loop iteration handles a bounded number of datagrams, so that a flood or a huge reply cannot
 * starve other connections.
 *
 * While the owner awaits a reply, requests stay in the kernel's buffer until datagram_push().
 *
 * All calls: the thread of the loop; the open functions may be called before it starts.
 */
#pragma once
#include "base/err.h"
#include "net/loop.h"
#include <stdbool.h>
#include <stddef.h>
#include <sys/socket.h>
#include <sys/uio.h>

#define DATAGRAM_SPANS 16 /* iovecs per datagram */

/* The owner's callbacks; arg is from datagram_start(). */
struct datagram_ops {
    /* Provides buffers for the next request and returns their count.  Called only when idle. */
    int (*rx_space)(void *arg, struct iovec iov[DATAGRAM_SPANS]);
    /* A request of n bytes was read into that space. */
    void (*rx)(void *arg, size_t n, usec_t now);
    /* Provides the next reply datagram, valid until tx_done().  Returns the span count, or 0. */
    int (*tx)(void *arg, struct iovec iov[DATAGRAM_SPANS]);
    /* That datagram was sent or dropped. */
    void (*tx_done)(void *arg, bool sent);
    /* True if the request is unfinished and needs resume(). */
    bool (*has_work)(void *arg);
    void (*resume)(void *arg, usec_t now);
    /* True if the owner only waits for a reply and will call datagram_push(). */
    bool (*awaits)(void *arg);
    /* Ends the work of this loop iteration. */
    void (*park)(void *arg);
};

/* Zeroed: not started. */
struct datagram {
    struct ev_io               io;
    struct loop               *loop;
    const struct datagram_ops *ops;
    void                      *arg;
    struct loop_job            job;      /* queued while a reply is deferred */
    struct sockaddr_storage    peer;     /* destination of the reply */
    socklen_t                  peer_len;
};

/* Binds a UDP socket to sa: non-blocking, close-on-exec, IPV6_V6ONLY.  The caller owns *ret_fd.
 * ERR_INUSE: the address is in use. */
MUST_CHECK err_t datagram_open(const struct sockaddr *sa, socklen_t len, int *ret_fd,
                               struct err_detail *d);
/* Binds another socket to the address of fd, which is from datagram_open() (SO_REUSEPORT).  The
 * kernel assigns each sender to one socket.  The caller owns *ret_fd. */
MUST_CHECK err_t datagram_open_beside(int fd, int *ret_fd, struct err_detail *d);

/* Takes ownership of fd and starts receiving.  Stores the pointers ops and arg. */
void datagram_start(struct datagram *g, struct loop *loop, int fd, const struct datagram_ops *ops,
                    void *arg);
/* Resumes when all or part of an awaited reply is ready.  Do not call from a callback. */
void datagram_push(struct datagram *g);
/* Closes the socket and drops queued requests.  No-op if not started. */
void datagram_stop(struct datagram *g);
