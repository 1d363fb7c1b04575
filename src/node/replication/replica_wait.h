/*
 * replica_wait.h - delays replies until the replicas have acknowledged the write.
 *
 * The write level (one, quorum or all) depends on the settings and the key's prefix. The reply is
 * built at execution, and held until the replication frames (replicate.h) are acknowledged.
 *
 * A reply at level one is held only while a replica is behind (node/forward/overload.h). That slows
 * its client down, and never fails the write.
 *
 * All calls: the worker's thread. Tested in t/unit/node/replication/replicate.c.
 */
#pragma once
#include "node/core/exec_ctx.h"
#include "types/command.h"
#include "types/reply.h"

struct deferred_target;
struct link;
struct request;

/* Sets the write level before a command. Returns false without a quorum: do not execute it. */
bool replica_wait_begin(struct exec_ctx *x, const struct command *c);
/* Returns the reply for that case. */
enum reply_code replica_wait_no_quorum(const struct exec_ctx *x, const struct command *c);
/*
 * Returns true and defers the last command's reply (deferred.h) if it has to wait. On false the
 * caller sends *r, which has become an error if replicas may lack the write.
 */
bool replica_wait_hold(struct exec_ctx *x, const struct command *c, struct reply *r,
                       const struct deferred_target *target);
/* The outcome of a replication frame. */
enum replica_wait_end {
    REPLICA_ACKED,
    REPLICA_FAILED, /* refused or timed out: the replica may lack the write */
    REPLICA_DEAD,   /* the replica is dead, and will resync if it returns */
};
/* Lets the replies that wait for one frame wait for another instead. */
void replica_wait_move(struct request *from, struct request *to);
/* Ends the waits at level one for a replica that makes no progress. */
void replica_wait_end_paced(struct link *l);
/* Reports the outcome, and sends the replies that waited only for this frame. */
void replica_wait_acked(struct request *r, enum replica_wait_end end);
/* Sends the replies that no longer wait for a lease or an epoch; see quorum_write_check(). */
void replica_wait_step(struct worker *w);
