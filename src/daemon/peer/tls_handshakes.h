/*
 * tls_handshakes.h - runs TLS handshakes in a thread of their own, so that no event loop waits for
 * them.
 *
 * The main thread owns one instance for the cluster port, and each worker one for its clients.
 * All calls: the owner's thread.
 */
#pragma once
#include "base/clock.h"
#include "base/err.h"
#include "net/channel.h"
#include "net/loop.h"

struct tls_handshakes;

/*
 * A handshake is over.  error 0: both sides are who they should be, and something may have been
 * read behind it.  Otherwise an errno, ETIMEDOUT included; EPROTO: see tls_error().  The channel is
 * the owner's again in any case.
 */
typedef void (*shakes_done)(void *arg, void *who, const struct channel *channel, int error);

/* For max handshakes at once.  Keeps loop, which is the owner's, and arg.  Gives. */
MUST_CHECK err_t tls_handshakes_start(struct loop *loop, unsigned max, shakes_done done, void *arg,
                                      struct tls_handshakes **ret);
/* Takes a channel under TLS and begins its handshake; patience 0 means no timeout.  Returns false
 * if out of memory; the channel is closed then. */
MUST_CHECK bool tls_handshakes_begin(struct tls_handshakes *s, struct channel *channel,
                                     usec_t patience, void *who);
/* Closes what is under way without a word to done(), and ends the thread.  NULL is fine. */
void tls_handshakes_stop(struct tls_handshakes *s);
