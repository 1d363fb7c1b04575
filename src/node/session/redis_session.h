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

enum redis_multi_state {
    REDIS_MULTI_OFF,
    REDIS_MULTI_QUEUING,
    REDIS_MULTI_ABORTED, /* the commands up to EXEC or DISCARD are answered, and dropped */
    REDIS_MULTI_RUNNING,
};

/* Zeroed: outside MULTI. */
struct redis_multi {
    enum redis_multi_state state;
    bool is_watched;   /* a WATCH was refused */
    uint8_t barred;    /* of the parser, at MULTI */
    bool has_failed;   /* the command that is being read is refused, */
    uint8_t refusal;   /* ... for this enum resp_refusal */
    uint32_t commands; /* in the queue */
    size_t bytes;      /* of the queue, at the front of the input */
    size_t word_max;   /* the highest limit under which the queue was read */
};

struct redis_session {
    uint64_t               id;   /* client id, unique until the node restarts */
    struct deferred        parts; /* precedes the partial results, while it has a client */
    struct resp_sum        sum;
    struct redis_multi     multi;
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

/* -- MULTI: redis_multi.c ---------------------------------------------------------------------- */

static inline bool
redis_multi_is_open(const struct redis_multi *m)
{
    return m->state == REDIS_MULTI_QUEUING || m->state == REDIS_MULTI_ABORTED;
}

/* While it is open: reads on behind the queue. Returns the parser's result, of which the caller
 * handles RESP_MORE, and RESP_ROOM with *ret_room bytes. RESP_SKIP has set d->discard. */
enum resp_result redis_multi_read(struct client *d, const struct resp_env *env, size_t *ret_room);
/* At the start of the queue of an EXEC: makes *ret its first command, and returns the bytes that
 * this takes. That is a transaction with the whole queue, or the header of the replies. */
size_t redis_multi_begin(struct client *d, const struct resp_env *env, struct command *ret);
/* Otherwise: answers MULTI, EXEC, DISCARD, WATCH and UNWATCH. Returns false for other verbs. */
bool redis_multi_command(struct client *d, enum redis_verb verb);
