/*
 * dispatch.h - parses a client's commands in batches, and executes or forwards them in order.
 *
 * All calls: the worker's thread; dispatch_run() while the session holds the worker's buffers.
 * Tested in t/unit/node/session/session.c and t/unit/node/session/conversations.c.
 */
#pragma once
#include "node/core/client.h"

/* Executes commands until the input, the room for replies or the time slice is used up. Sets
 * d->work in the last two cases. */
void dispatch_run(struct client *d);

/* Releases all resources of the client. */
void dispatch_release(struct client *d);
/* Also resets the client to its initial state. */
void dispatch_reset(struct client *d);

/* Releases what the client holds if client_abort() was called.  Call before output is sent. */
static inline void
dispatch_reap(struct client *d)
{
    if (d->aborted) {
        dispatch_release(d);
    }
}
