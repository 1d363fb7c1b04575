/*
 * forward_coalesce.h - lets identical gets of different clients share one forwarded request.
 *
 * A get only joins a request that is still unsent. The reply to a sent one may be older than what
 * the client has seen since. The worker's thread. Tested in t/unit/node/forward/forward.c.
 */
#pragma once
#include "node/core/client.h"
#include "node/peer/link.h"

/*
 * Call for every command before it is added to l->open_frame; room holds its n encoded bytes.
 * Returns true if the reply to an earlier request will fill the slot, so that the command is not
 * sent.
 */
bool forward_coalesce_try(struct client *d, struct link *l, const struct command *c,
                          const char *room, size_t n, struct replyq_segment *slot);
