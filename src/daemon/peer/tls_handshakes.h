/*
 * tls_handshakes.h - runs TLS handshakes in their own thread, so that they delay no event loop.
 *
 * The main thread owns one instance for the cluster port, and each worker one for its clients.  All
 * calls: the owner's thread.  Tested in t/system/tls.py.
 */
#pragma once
#include "base/clock.h"
#include "base/err.h"
#include "net/channel.h"
#include "net/loop.h"

struct tls_handshakes;

/*
 * Completion callback; always returns the channel to the owner.  error is 0 on success, and data
 * may already be buffered.  Otherwise it is an errno such as ETIMEDOUT; for EPROTO see tls_error().
 */
typedef void (*handshakes_done)(void *arg, void *conn, const struct channel *channel, int error);

/* Allows max concurrent handshakes.  Stores the owner's loop and arg.  The caller owns the
 * result. */
MUST_CHECK err_t tls_handshakes_start(struct loop *loop, unsigned max, handshakes_done done,
                                      void *arg, struct tls_handshakes **ret);
/* Takes a channel under TLS and begins its handshake; patience 0 means no timeout.  Returns false
 * if out of memory; the channel is closed then. */
MUST_CHECK bool tls_handshakes_begin(struct tls_handshakes *s, struct channel *channel,
                                     usec_t timeout, void *conn);
/* Closes pending handshakes without calling done(), and stops the thread.  NULL is allowed. */
void tls_handshakes_stop(struct tls_handshakes *s);
/* Lets a handshake fail with ETIMEDOUT if it has waited so long to begin; 0: no limit. */
void tls_handshakes_set_patience(struct tls_handshakes *s, usec_t time);
/* True if the last handshake that began has waited a second for the thread. */
bool tls_handshakes_are_behind(const struct tls_handshakes *s);
