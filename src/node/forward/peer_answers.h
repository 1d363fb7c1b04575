/*
 * peer_answers.h - writes the replies to another node's commands as ANSWERS frames.
 *
 * Consecutive replies share a frame. Long values go to the bulk queue, or are held there beyond the
 * sender's allowance (forward_pull.h).
 *
 * All calls: the worker's thread, while the session holds the worker's buffers.
 * Tested in t/unit/node/forward/forward.c.
 */
#pragma once
#include "node/core/client.h"
#include "proto/peer.h"

struct flash_held;

/* The caller sets the first three fields, and zeroes the rest. */
struct peer_answers {
    struct client *d;
    const struct peer_frame *asked;
    size_t allowance; /* bytes of long values that may still be sent at once */
    char *head;       /* room for the open frame's header; NULL: none is open */
    uint64_t start;   /* unsent bytes up to the end of that header */
    uint16_t first, count;
};

/* Writes the reply to the i-th command. Takes ownership of r->pinned. */
void peer_answers_put(struct peer_answers *a, unsigned i, const struct command *c, struct reply *r);
/* The same for RPL_ON_FLASH. The reply follows in a frame of its own, unless it is held. */
void peer_answers_put_on_flash(struct peer_answers *a, const struct deferred_target *target,
                               struct flash_held *held, const struct command *c, struct reply *r);
/* The same for RPL_CLAIMED. Releases up to 0.4.0 get the miss. */
void peer_answers_put_claim(struct peer_answers *a, unsigned i, const struct command *c,
                            struct reply *r);
/* Reports why the i-th command is not executed. */
void peer_answers_refuse(struct peer_answers *a, unsigned i, enum peer_entry_kind why,
                         node_id owner);
/* Finishes the open frame, if any. */
void peer_answers_end(struct peer_answers *a);
/* Returns the owner that a redirect to this route names; 0 for ROUTE_NO_NODE. */
node_id peer_answers_owner(const struct peer_answers *a, uint16_t node);
