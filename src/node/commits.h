/*
 * commits.h - answers that wait until other nodes have what was written.
 *
 * How many have to is the level: one, all or quorum, by the settings and the key's prefix.  An
 * answer is made when the command was executed, and kept until the frames that tell of it
 * (copies.h) are acknowledged.
 *
 * All calls: the worker's thread.
 */
#pragma once
#include "node/exec_ctx.h"
#include "vocab/command.h"
#include "vocab/reply.h"

struct dialog;
struct peer_frame;
struct request;
struct txq_segment;

/* Before a command: what it tells is noted from now on.  False: the others are too few for its
 * level, and it is not to be executed. */
bool commits_begin(struct exec_ctx *x, const struct command *c);
/* ... but answered so: what is read may be older than what others have. */
enum reply_code commits_too_few(const struct command *c);
/*
 * The answer to the command that was executed last has to wait for others; takes it if so.  It will
 * fill the hole in the client's queue, or one of its own if that is NULL.  False: it may go, and
 * says so if others lack what was written.
 */
bool commits_hold(struct exec_ctx *x, const struct command *c, struct reply *r,
                 struct txq_segment *hole);
/* The same for another node's command, the index-th of that frame: it gets a frame of its own. */
bool commits_hold_node(struct exec_ctx *x, const struct command *c, struct reply *r,
                      const struct peer_frame *asked, unsigned index);
/* What became of a frame of records. */
enum commits_end {
    COMMITS_MERGED,
    COMMITS_MISSED,   /* refused, or not acknowledged in time: nobody knows */
    COMMITS_NEEDLESS, /* its node is dead, and will copy everything if it is back */
};
/* ... is known now: answers that waited for it go. */
void commits_heard(struct request *r, enum commits_end end);
/* Nobody waits for the answers any more. */
void commits_abandon(struct dialog *d);
/* Frees spare ones. */
void commits_fini(struct worker *w);
