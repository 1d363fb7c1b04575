/*
 * dispatch.h - parses a client's commands in batches, and executes or forwards them in order.
 *
 * All calls: the worker's thread; dispatch_run() while the session holds the worker's buffers.
 */
#pragma once
#include "node/dialog.h"

/*
 * Executes what is there until the input is used up, or there is no room for replies, or the turn
 * was long enough (sets work in these two cases).  The time is the worker's.
 */
void dispatch_run(struct dialog *d);

/* Drops everything held. */
void dispatch_release(struct dialog *d);
/* And forgets what was said: a client that has not said anything. */
void dispatch_reset(struct dialog *d);

/* Releases what the client holds if dialog_end() was called.  Call before output is sent. */
static inline void
dispatch_reap(struct dialog *d)
{
    if (d->aborted) {
        dispatch_release(d);
    }
}
