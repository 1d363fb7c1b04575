/*
 * refill_read.h - holds a forwarded read while another client computes its key
 * (node/core/refill.h).
 *
 * The primary answers at once, with the key's claim. The read then leaves its link, so it takes no
 * room in a window, and no node looks slow. PEER_AWAIT asks the primary to tell when the claim
 * ends. Then, at the deadline, or when the link fails, the read is sent again like a retry. The
 * client's later commands wait behind it. It gets the miss instead if a write of its key is already
 * on its way.
 *
 * All calls: the worker's thread. Tested in t/unit/node/forward/refill_read.c.
 */
#pragma once
#include "node/peer/link.h"

/* Takes the claim as the reply to the i-th command: fills its slot or takes it over. r has no link
 * if this node has become the primary. The client may have closed. */
void refill_read_take(struct request *r, unsigned i, struct reply_claim claim);
/* Ends the claims of a client that closes, at their primaries, and frees d->refill. */
void refill_read_close(struct client *d);
/* Handles the reply to a PEER_AWAIT. */
bool refill_read_on_await(struct link *l, const struct peer_frame *f, struct slice body,
                          usec_t now);
/* Sends the reads again that have waited until `now`, or for that link. l may be NULL. */
void refill_read_resume(struct peers *p, const struct link *l, usec_t now);
