/*
 * execute.h - executes one command on the local store, independent of the protocol.
 *
 * All calls: the worker's thread, after worker_turn().
 * Tested in t/unit/node/session/conversations.c.
 */
#pragma once
#include "node/core/exec_ctx.h"
#include "types/command.h"
#include "types/reply.h"

/*
 * Executes c and fills *r, which starts zeroed. The value of a storage command is in c->value, or
 * in an item from execute_reserve(). Takes ownership of item, which may be NULL. RPL_HIT may set
 * r->pinned: the caller sends it and calls store_unpin(). With RPL_BLOB, r->value points into
 * w->blob and is valid until the next call. RPL_ON_FLASH goes to node/flash/flash_reply.h.
 */
void execute(struct exec_ctx *x, const struct command *c, struct item *item, struct reply *r);

/* The same for a command of d that has no key. */
static inline void
execute_keyless(struct client *d, const struct command *c, struct reply *r)
{
    struct exec_ctx x;

    exec_ctx_init(&x, d);
    execute(&x, c, NULL, r);
}

/* Applies a round of flush_all to this node and returns the number for the reply (proto/peer.h). */
uint64_t exec_flush_round(struct worker *w, const struct command *c);

/* True if a retried command has already taken effect, here or on the previous primary; *r is
 * then the original reply, or RPL_ANSWER_LOST if that cannot be rebuilt. Reads are executed again,
 * except an mg that may have won the right to recache its item. */
bool execute_repeated(struct exec_ctx *x, const struct command *c, struct reply *r);

/*
 * Allocates the item for a streamed value; store_extend() adds memory as data arrives. Returns NULL
 * with the error in *r if the value is too large or memory is short. The old value is then removed,
 * as in memcached, and the caller discards the data.
 */
struct item *execute_reserve(struct exec_ctx *x, const struct command *c, struct reply *r);

/* The same for a command to be forwarded. Returns NULL on failure, without side effects. */
struct item *execute_hold(struct worker *w, const struct command *c);

/* Fails a streamed command that ran out of memory: fills *r and removes the old value as above.
 * The caller drops the item and discards the remaining data. */
void execute_starved(struct exec_ctx *x, const struct command *c, struct reply *r);
/* Refuses a command for which execute_hold() failed, here or on another node. */
void execute_refused(struct exec_ctx *x, const struct command *c, struct reply *r);

/* Fills *r for a data block that did not end in "\r\n". Keeps the old item; counts no store. */
void execute_bad_chunk(struct worker *w, const struct command *c, struct reply *r);

/* Sends the raw command line at the start of in to watchers. */
void exec_watch_line(struct exec_ctx *x, struct slice in);

/* Returns why keys are unavailable while WORKER_RECOVERING is set. */
enum reply_code execute_early_reason(const struct worker *w);
