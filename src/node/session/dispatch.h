/*
 * dispatch.h - parses a client's commands in batches, and executes or forwards them in order.
 *
 * All calls: the worker's thread; dispatch_run() while the session holds the worker's buffers.
 */
#pragma once
#include "node/core/client.h"

/*
 * Executes what is there until the input is used up, or there is no room for replies, or the turn
 * was long enough (sets work in these two cases).  The time is the worker's.
 */
void dispatch_run(struct client *d);

/* Drops everything held. */
void dispatch_release(struct client *d);
/* And forgets what was said: a client that has not said anything. */
void dispatch_reset(struct client *d);

/* Releases what the client holds if client_abort() was called.  Call before output is sent. */
static inline void
dispatch_reap(struct client *d)
{
    if (d->aborted) {
        dispatch_release(d);
    }
}
