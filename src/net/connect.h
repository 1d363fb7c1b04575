/*
 * connect.h - opens a TCP connection without blocking the event loop.
 *
 * Addresses are numeric; there is no DNS lookup.  All calls: the thread of the loop.
 */
#pragma once
#include "base/addr.h"
#include "base/clock.h"
#include "net/loop.h"
#include <stdbool.h>

/* Idle if zeroed, finished or cancelled. */
struct connect {
    struct loop    *loop; /* not owned; NULL while idle */
    struct ev_io    io;
    struct ev_timer timer;
    /*
     * On success the callback owns fd: connected, non-blocking, close-on-exec, TCP_NODELAY.  On
     * failure fd is -1 and error is an errno, such as ETIMEDOUT.  The callback may restart or free
     * the struct.
     */
    void (*done)(void *arg, int fd, int error);
    void           *arg; /* not owned */
};

/*
 * Starts connecting; c must be idle.  Returns 0 and calls done() later, never from this call.
 * Returns an errno, without done(), on immediate failure: bad address, no route, refused locally,
 * out of descriptors or ports.
 */
int connect_start(struct connect *c, struct loop *loop, const struct addr *to, usec_t timeout,
                  void (*done)(void *arg, int fd, int error), void *arg);
/* Cancels without calling done().  No-op if idle. */
void connect_cancel(struct connect *c);
bool connect_is_under_way(const struct connect *c);
