/*
 * forward.h - forwards commands to the key's primary and delivers the replies to the client.
 *
 * The primary replies in the client's protocol, so its bytes only fill a reserved reply (replyq.h).
 * A command crosses at most one link: the receiver never forwards it.
 *
 * A command fails if it times out or cannot be sent. A plain get then returns a miss (peer_error =
 * miss), any other command an error. Both are counted separately from misses.
 *
 * All calls: the worker's thread.
 */
#pragma once
#include "node/core/client.h"
#include "node/peer/link.h"
#include "types/command.h"
#include "types/reply.h"

/* -- client side ------------------------------------------------------------------------------- */

/*
 * Adds a command to the open frame for the node at view index place, and reserves its reply. The
 * value, if any, is in c->value (HERE), in a private item (HERE or PARTS), or absent (REFUSED).
 * Takes ownership of item, also on failure.
 *
 * Returns RPL_NOTHING on success, else the reason for forward_error_reply().
 */
enum reply_code forward_command(struct client *d, uint16_t target, const struct command *c,
                                enum peer_value value, struct item *item);
/* Finishes the frames of the batch. Requires w->peers. */
void forward_batch_end(struct worker *w);
/* True if the links to all live members are up. */
bool forward_reaches_all(const struct worker *w);
/* Sends a round of flush_all (flush_all.h) to all live members and returns how many it was sent
 * to. Their replies update the flush fields of d. It then has DEFERRED_FORWARD replies. */
unsigned forward_flush(struct client *d, const struct command *c);
/* Fills *r with the miss or error for a failed forwarded command. */
void forward_error_reply(struct worker *w, const struct command *c, enum reply_code why,
                         struct reply *r);
/* Fills a reserved reply with that miss or error. */
void forward_fail_reply(struct client *d, struct replyq_segment *slot, const struct command *c,
                        enum reply_code why);
/* True if a failure of the primary is reported as an error rather than a miss. */
bool forward_reports_error(const struct worker *w, const struct command *c);
/* Detaches the client from its outstanding requests, and lets primaries drop its held values. */
void forward_cancel(struct client *d);

/* -- link side --------------------------------------------------------------------------------- */

/* Records the latency of the i-th command, which has completed or failed. */
void forward_record_latency(const struct request *r, unsigned i);
/* Queues the borrowed text around the value of the i-th reply; tail bytes follow the value. */
void forward_fill_around(struct request *r, unsigned i, struct slice text, size_t tail);
/* Returns a request for the i-th command alone, with its reserved reply and without a link or times.
 * Returns NULL if out of memory. */
struct request *forward_split(struct request *r, unsigned i);
/* Ends a request that has all its replies and is on no link. */
void forward_end(struct request *r);
/* Fails all unanswered commands of the request and ends it. */
void forward_fail(struct request *r, enum reply_code why);
/* Handle a reply frame, or a chunk of a large reply. Return false on a protocol error. */
bool forward_on_replies(struct link *l, const struct peer_frame *f, struct slice body);
bool forward_on_gateway_replies(struct link *l, const struct peer_frame *f, struct slice body);
bool forward_on_prefixed_replies(struct link *l, const struct peer_frame *f, struct slice body);
bool forward_on_chunk(struct link *l, const struct peer_frame *f, struct slice body);
/* Handles requests past their deadline. */
void forward_expire(struct link *l, usec_t now);
