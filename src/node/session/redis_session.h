/*
 * redis_session.h - parses and batches the commands of a Redis (RESP) connection.
 *
 * Key commands take the common path (dispatch.c). Multi-key DEL, EXISTS, UNLINK and MSET are split
 * into one part per key, each sent to its primary. A deferred reply holds back the partial results
 * until a batch is complete; they are then removed and summed into one reply. Connection and server
 * commands are answered at once (redis_server_commands.c).
 *
 * All calls: the worker's thread; all but the first two while the session holds its buffers.
 */
#pragma once
#include "base/buf.h"
#include "node/core/client.h"
#include "proto/resp.h"

#define REDIS_SESSION_NAME_MAX 128 /* bytes of a client name */

struct redis_session {
    uint64_t               id;   /* client id, unique until the node restarts */
    struct deferred        parts; /* precedes the partial results, while it has a client */
    struct resp_sum        sum;
    struct buf             room; /* decoded quoted arguments */
    uint8_t                name_len;
    char                   name[REDIS_SESSION_NAME_MAX];
};

/* Returns NULL if out of memory. */
struct redis_session *redis_session_new(struct worker *w);
/* NULL is allowed. */
void redis_session_free(struct redis_session *r);

/* Parses up to most commands into the worker's batch and returns their number. Answers server
 * commands that precede the batch. *ret_more: the input ends within a command. */
unsigned redis_session_batch(struct client *d, unsigned most, bool *ret_more);

/* Answers a command about the connection or the node: redis_server_commands.c. */
void redis_server_command(struct client *d, const struct command *c,
                          const struct resp_words *words);
