/*
 * replica_wait.h - answers that wait until other nodes have what was written.
 *
 * How many have to is the level: one, all or quorum, by the settings and the key's prefix.  An
 * answer is made when the command was executed, and kept until the frames that tell of it
 * (replicate.h) are acknowledged.
 *
 * All calls: the worker's thread.
 */
#pragma once
#include "node/core/exec_ctx.h"
#include "types/command.h"
#include "types/reply.h"

struct client;
struct peer_frame;
struct request;
struct replyq_segment;

/* Before a command: what it tells is noted from now on.  False: the others are too few for its
 * level, and it is not to be executed. */
bool replica_wait_begin(struct exec_ctx *x, const struct command *c);
/* ... but answered so: what is read may be older than what others have. */
enum reply_code replica_wait_no_quorum(const struct command *c);
/*
 * The answer to the command that was executed last has to wait for others; takes it if so.  It will
 * fill the hole in the client's queue, or one of its own if that is NULL.  False: it may go, and
 * says so if others lack what was written.
 */
bool replica_wait_hold(struct exec_ctx *x, const struct command *c, struct reply *r,
                      struct replyq_segment *hole);
/* The same for another node's command, the index-th of that frame: it gets a frame of its own. */
bool replica_wait_hold_peer(struct exec_ctx *x, const struct command *c, struct reply *r,
                           const struct peer_frame *asked, unsigned index);
/* What became of a frame of records. */
enum replica_wait_end {
    REPLICA_ACKED,
    REPLICA_FAILED, /* refused, or not acknowledged in time: nobody knows */
    REPLICA_DEAD,   /* its node is dead, and will copy everything if it is back */
};
/* ... is known now: answers that waited for it go. */
void replica_wait_acked(struct request *r, enum replica_wait_end end);
/* Nobody waits for the answers any more. */
void replica_wait_cancel(struct client *d);
/* Frees spare ones. */
void replica_wait_fini(struct worker *w);
