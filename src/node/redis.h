/*
 * redis.h - what clients of Redis say: the inside of a dialog that speaks RESP.
 *
 * Commands about keys go the way of all others (dialog.c).  DEL, EXISTS, UNLINK and MSET of several
 * keys are parts, each for the node that acts for its key, and one answer: the answers to the parts
 * are kept back in the client's queue, behind a hole, until all of a batch are there; then they are
 * taken out and counted.  What is about the connection or this node is answered here at once
 * (redis_own.c).
 *
 * All calls: the worker's thread; all but the first two while the session holds its buffers.
 */
#pragma once
#include "base/buf.h"
#include "node/dialog.h"
#include "proto/resp.h"

#define REDIS_NAME_MAX 128 /* bytes that a client may call itself */

/* The state of such a connection. */
struct redis {
    uint64_t            id;   /* of the client: no other has it as long as the node runs */
    struct txq_segment *hole; /* in front of the answers to parts; NULL: there are none */
    struct resp_sum     sum;
    struct buf          room; /* words that came in quotes */
    uint8_t             name_len;
    char                name[REDIS_NAME_MAX];
};

/* NULL without memory.  Gives. */
struct redis *redis_new(struct worker *w);
/* NULL is fine. */
void redis_free(struct redis *r);
/* The dialog's queue was dropped, and the hole with it. */
void redis_drop(struct dialog *d);

/*
 * The first pass of a batch: parses commands into the worker's, and answers what it can before the
 * first of them.  Returns how many there are, up to most.  *ret_more: the input ends within a
 * command.
 */
unsigned redis_batch(struct dialog *d, unsigned most, bool *ret_more);

/* Answers a command about the connection or the node: redis_own.c. */
void redis_own(struct dialog *d, const struct command *c, const struct resp_words *words);
