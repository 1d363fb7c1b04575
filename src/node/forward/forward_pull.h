/*
 * forward_pull.h - fetches large values from their primary only as fast as the client reads them.
 *
 * A frame of commands states how many bytes of values its client has room for. The primary keeps
 * further values pinned, and sends only the text around them (PEER_ANSWER_HELD). This node pulls
 * such a value piece by piece once it is next in the client's queue. So a slow client costs one
 * piece of memory, and the link is always read. Until the first piece arrives, the client gets
 * nothing of the reply, so a failure is still a miss or an error. Later values of the same frame
 * come in the same round trip if they fit whole.
 *
 * A request is paused, without a deadline, while its client is ready for none of its values.
 *
 * All calls: the worker's thread. Tested in t/unit/node/forward/forward_pull.c.
 */
#pragma once
#include "node/core/client.h"
#include "node/peer/link.h"

/* Keeps the text around the value of the i-th reply, which is held or follows in chunks. Returns
 * true if the reply has ended, because the client is gone. */
bool forward_pull_begin(struct request *r, unsigned i, const struct peer_entry *e,
                        struct slice text);
/* Releases the values that a reply holds for a request that has ended. */
void forward_pull_drop_late(struct link *l, const struct peer_frame *f, struct slice body);
/* Makes the coalesced request j a request of its own for the value that is held for r. */
void forward_pull_share(const struct request *r, unsigned i, struct request *j);
/* Accounts for a chunk of a value. Queues the text before the first one. */
void forward_pull_received(struct request *r, unsigned i, size_t n, bool last);
/* Forgets the replies that lack their first chunk and are not held, so that their commands can be
 * retried or fail. Call it when r has left its link. for_retry: spares those that a later reply has
 * overtaken, since their retry could see a later write. */
void forward_pull_rewind(struct request *r, bool for_retry);
/* Releases the held value of the i-th reply, and fails the reply with why. Closes the client if it
 * has a part of the value. RPL_NOTHING: the client is closing anyway. */
void forward_pull_fail(struct request *r, unsigned i, enum reply_code why);
/* The same for all held values, and counts them as answered. */
void forward_pull_fail_all(struct request *r, enum reply_code why);
/* Pauses the request if it awaits only held values, and none of them is being pulled. */
void forward_pull_settle(struct request *r);
/* Pulls the next piece if the client has room for it. Call after each send while d->held. */
void forward_pull_next(struct client *d);
