/*
 * retry_order.h - keeps the order of a client's commands on one key when some of them are retried.
 *
 * A primary may refuse a command, and be ready again when the next one arrives.  That one must not
 * run before the retry.  So the frames that a client has in flight on a link form a stream, and
 * streams are numbered as they begin.  After a refusal, the primary also refuses that key to this
 * and all earlier streams, unless both commands only read.  The sender retries when the whole
 * stream is answered, in order and as a new stream.
 *
 * After a broken link, a command may have run already.  One that has changed nothing leaves no id
 * (request_dedup.h), so its retry would run again.  A later write of the same pipeline may have
 * one, and is then not repeated.  "delete k, set k" would so end with the delete.  The earlier
 * command fails instead, and a read misses.
 *
 * The worker's thread.  Tested in t/unit/node/forward/forward_retry.c and admit.c.
 */
#pragma once
#include "base/clock.h"
#include "base/slice.h"
#include "types/cluster.h"

struct command;
struct peer_frame;
struct request;
struct retry_order_refusals; /* of one connection; the caller frees it with free() */
struct worker;

/* Notes that a command of that frame is refused.  *refusals starts as NULL.  Changes *named, the
 * primary for the reply, so that the retries on one key take the same way.  Returns false if out of
 * memory. */
bool retry_order_refuse(struct retry_order_refusals **refusals, const struct peer_frame *f,
                        const struct command *c, node_id *named, usec_t now);
/* True if the command may follow a refused one, and must be refused too.  Frees *refusals, and sets
 * it to NULL, once all have expired. */
bool retry_order_follows_refusal(struct retry_order_refusals **refusals, const struct peer_frame *f,
                                 const struct command *c, usec_t now);

/* For the i-th command of the frame at the front of a peer's input, if it may have run before.
 * Looks at the next 1,024 commands that have arrived. */
bool retry_order_is_overtaken(const struct worker *w, const struct command *c, struct slice input,
                              unsigned i);
/* The same for the i-th command of a request that this node retries itself. */
bool retry_order_is_overtaken_here(const struct command *c, const struct request *r, unsigned i);
