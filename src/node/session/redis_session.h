/*
 * redis_session.h - what clients of Redis say: the inside of a dialog that speaks RESP.
 *
 * Commands about keys go the way of all others (client.c).  DEL, EXISTS, UNLINK and MSET of several
 * keys are parts, each for the node that acts for its key, and one answer: the answers to the parts
 * are kept back in the client's queue, behind a hole, until all of a batch are there; then they are
 * taken out and counted.  What is about the connection or this node is answered here at once
 * (redis_server_commands.c).
 *
 * All calls: the worker's thread; all but the first two while the session holds its buffers.
 */
#pragma once
#include "base/buf.h"
#include "node/core/client.h"
#include "proto/resp.h"

#define REDIS_SESSION_NAME_MAX 128 /* bytes that a client may call itself */

/* The state of such a connection. */
struct redis_session {
    uint64_t               id;   /* of the client: no other has it as long as the node runs */
    struct replyq_segment *hole; /* in front of the answers to parts; NULL: there are none */
    struct resp_sum        sum;
    struct buf             room; /* words that came in quotes */
    uint8_t                name_len;
    char                   name[REDIS_SESSION_NAME_MAX];
};

/* NULL without memory.  Gives. */
struct redis_session *redis_session_new(struct worker *w);
/* NULL is fine. */
void redis_session_free(struct redis_session *r);
/* The dialog's queue was dropped, and the hole with it. */
void redis_session_drop(struct client *d);

/*
 * The first pass of a batch: parses commands into the worker's, and answers what it can before the
 * first of them.  Returns how many there are, up to most.  *ret_more: the input ends within a
 * command.
 */
unsigned redis_session_batch(struct client *d, unsigned most, bool *ret_more);

/* Answers a command about the connection or the node: redis_server_commands.c. */
void redis_server_command(struct client *d, const struct command *c,
                          const struct resp_words *words);
