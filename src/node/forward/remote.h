/*
 * remote.h - forwards a client's commands while preserving their order.
 *
 * Commands of one client on one key use one link and so stay in order. These cases stay at the
 * front of the input until all earlier commands are answered:
 * - a large value, which is sent in chunks
 * - flush_all, which goes to all nodes
 * - the end of a multiget that reports failures as an error
 * - a command after a ring change, because the key may have a new primary
 * - a command while one is being retried, which it could overtake
 * - in the second after a ring change, a command on the same key, unless both only read.  A primary
 *   refuses commands until its ring barrier ends, which may be between the two.
 *
 * All calls: the worker's thread, within dispatch_run(). Tested in t/unit/node/forward/forward.c.
 */
#pragma once
#include "cluster/view.h"
#include "node/core/client.h"
#include "proto/peer.h"
#include "types/reply.h"

/* Makes the client wait for its outstanding remote replies. Returns false if there are none. */
bool remote_must_wait(struct client *d);
/* The same, but only if the command could overtake a retry of one of them. */
bool remote_wait_for_ring(struct client *d, const struct command *c);
static inline bool
remote_must_wait_for_ring(struct client *d, const struct command *c)
{
    const struct worker *w = d->worker;

    return __builtin_expect(w->replicates && w->view &&
                                (w->view->ring_number & CLIENT_RING_NUMBER) != d->ring, 0) &&
           remote_wait_for_ring(d, c);
}
/* The part of remote_must_wait_for_links() for scarce link buffers. */
bool remote_wait_for_links(struct client *d, const struct command *c);
/* Makes a client wait with its value while a link that the write needs is busy. True if it waits.
 * A silent peer misses the write instead, and so does a replica that lags at level one. */
static inline bool
remote_must_wait_for_links(struct client *d, const struct command *c)
{
    return __builtin_expect(d->worker->buffers.links != BUFFER_AMPLE, 0) && c->has_value &&
           remote_wait_for_links(d, c);
}
/* Answers a command that cannot be executed with that error, or a miss. */
void remote_fail(struct client *d, const struct command *c, enum reply_code why);
/* Forwards a command to the node at place, or fails it. item: see forward_command(). */
void remote_send(struct client *d, const struct command *c, uint16_t target, enum peer_value value,
                 struct item *item);
/* The same for a value too large for a frame. Requires that no replies are outstanding. Later
 * commands of the client wait for it. */
void remote_send_chunked(struct client *d, const struct command *c, uint16_t target,
                         struct item *item);
/* Forwards a complete command. Returns false if it must wait for earlier replies. */
bool remote_command(struct client *d, const struct command *c, uint16_t target);
/* True for a key of a text multiget that fails as a whole if one key fails. */
bool remote_reports_error(const struct worker *w, const struct command *c,
                          const struct worker_mark *mark);
/* Ends such a multiget after its last key. Returns false while replies are outstanding. */
bool remote_end_multiget(struct client *d, const struct command *c);
