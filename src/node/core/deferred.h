/*
 * deferred.h - defers a reply for any reason, for a client or for another node.
 *
 * The client continues with its next commands, and its reply queue (replyq.h) keeps the position
 * of the reply. Another node gets the reply in a frame of its own, in any order.
 *
 * The module that knows a reason keeps its state in a struct that begins with a struct deferred.
 * When the event arrives, it sends the reply if the client is still there, and frees the state.
 * A reason that only holds back the later replies calls deferred_release() instead of sending.
 *
 * All calls: the worker's thread. Tested in t/unit/node/core/deferred.c.
 */
#pragma once
#include "node/core/client.h"

#define DEFERRED_POOLED_BYTES 640u /* of the first class of states, which has most spares */

/* A reply as it is sent. */
struct deferred_text {
    struct slice head, value, tail;
    struct item *pinned;            /* stands for the value, or NULL */
    const struct peer_entry *about; /* for another node: its tag and item; or NULL */
};

/* Returns a state of so many bytes, with only its struct deferred set, or NULL if out of memory.
 * A NULL target is like a zeroed one. The caller frees the result with deferred_free(). */
void *deferred_new(struct client *client, enum deferred_reason reason,
                   const struct deferred_target *target, size_t bytes);
void deferred_free(struct worker *w, struct deferred *deferred);

/* The parts of these two, for a state that is allocated elsewhere. Detaching may be repeated. */
void deferred_attach(struct deferred *deferred, struct client *client, enum deferred_reason reason);
void deferred_detach(struct deferred *deferred);
/* Reserves the position of the running client's next reply. Returns NULL if out of memory. */
struct replyq_segment *deferred_reserve(struct client *client);

/*
 * These two send a reply, take over its pin and wake the client (blocked.h). If out of memory, the
 * connection closes. Never send to another node while one of its frames is being executed.
 */
void deferred_reply(struct client *client, const struct deferred_target *target,
                    const struct command *c, const struct reply *r);
void deferred_send(struct client *client, const struct deferred_target *target,
                   const struct deferred_text *text);
/* Leaves the reserved position empty, which releases the later replies, and detaches. */
void deferred_release(struct deferred *deferred);

/* Detaches all deferred replies of a client that closes or resets. */
void deferred_cancel(struct client *client);
