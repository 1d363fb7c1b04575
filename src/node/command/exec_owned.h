/*
 * exec_owned.h - executes a command on a key that this node owns, for clients, peers and retries.
 *
 * The steps, in order: check the quorum, adopt an unverified record, detect a duplicate, check the
 * disk, execute and replicate, defer the reply until the replicas acknowledge. The caller has
 * asked admit_command() (node/forward/admit.h).
 *
 * The worker's thread. Tested in t/unit/node/replication/replicate.c.
 */
#pragma once
#include "node/core/client.h"
#include "proto/peer.h"

/* Where a command comes from.  All zero but client: a client's own command, with c->value. */
struct exec_origin {
    struct client           *client;
    uint64_t                 request;  /* id of a command that may be retried */
    usec_t                   tried_at; /* of an attempt that may have been executed; 0: none */
    struct deferred_target   target;   /* of the reply, if that is deferred */
    enum peer_value          value;    /* PARTS: it arrives later; REFUSED: it was discarded */
    struct item             *item;     /* in: the value, taken.  Out: with PARTS, room for it */
    bool                     admitted; /* out: it was no duplicate and passed the checks */
};

/* True if a get found no quorum, or a key within a multiget has failed. Like a get with an
 * unreachable primary it becomes a miss or an error, at the end of its line: see
 * forward_error_reply(). */
static inline bool
exec_owned_is_failed_get(const struct command *c, const struct reply *r)
{
    return __builtin_expect(reply_is_error(r->code), 0) && op_kind(c->op) == KIND_RETRIEVE &&
           (r->code == RPL_NO_QUORUM || (c->protocol == PROTO_TEXT && !c->last));
}

/*
 * Fills *r, which starts zeroed.  Returns false if the reply is deferred; replica_wait.h then sends
 * it.  If from->item is set on return, there is no reply yet: fill the item and call again with it.
 */
bool exec_owned(struct exec_origin *from, const struct command *c, struct reply *r);
