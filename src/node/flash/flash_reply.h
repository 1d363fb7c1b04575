/*
 * flash_reply.h - defers the reply to a get until its value is read from flash.
 *
 * The get has been executed, in order with the client's other commands, and its reply has the code
 * RPL_ON_FLASH.  A read that fails sends the command's miss.
 *
 * A value that another node has no room for yet (node/forward/forward_pull.h) is read only when
 * that node pulls it, so it takes no memory until then.
 *
 * All calls: the worker's thread.  Tested in t/unit/node/flash/flash_reply.c.
 */
#pragma once
#include "node/core/deferred.h"
#include "proto/peer_control.h"

#define FLASH_HELD_BUCKETS 64u

/* The values on flash that one connection's node has yet to pull.  Zeroed: none. */
struct flash_held {
    struct flash_reply *bucket[FLASH_HELD_BUCKETS];
};

/* Defers the reply; target is as for deferred_new().  Returns false, with a miss in *r, if the
 * value cannot be read now.  about is copied for deferred_text, and may be NULL. */
bool flash_reply_defer(struct client *client, const struct deferred_target *target,
                       const struct command *c, struct reply *r, const struct peer_entry *about);
/* The same in two steps, for a reply that first waits for replicas.  The first returns NULL if out
 * of memory.  The second frees the reply, and sends the failure instead unless that is NULL. */
struct flash_reply *flash_reply_suspend(struct client *client, const struct deferred_target *target,
                                        const struct command *c, const struct reply *r);
void flash_reply_resume(struct worker *w, struct flash_reply *reply,
                        const struct deferred_text *failure);
/* The same for a peer's reply. The caller sends its text as PEER_ANSWER_HELD. */
bool flash_reply_hold(struct client *peer, struct flash_held *held,
                      const struct deferred_target *target, const struct command *c,
                      struct reply *r);
/* Executes a PULL frame.  Returns false if it is for none of these values. */
bool flash_reply_pull(struct client *peer, struct flash_held *held, const struct peer_pull *pull);
/* Forgets the values of a connection that has closed. */
void flash_reply_drop_held(struct worker *w, struct flash_held *held);

/* Writes or defers the running client's reply. */
static inline void
flash_reply_send(struct client *client, const struct command *c, struct reply *r)
{
    if (__builtin_expect(r->code != RPL_ON_FLASH, 1) ||
        !flash_reply_defer(client, NULL, c, r, NULL)) {
        client_reply(client, c, r);
    }
}
