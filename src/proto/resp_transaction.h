/*
 * resp_transaction.h - wraps Redis commands on one key into one command for the key's primary.
 *
 * The value of such a transaction is the client's own input. The primary parses it again, and
 * executes its steps at one moment (node/command/exec_transaction.c). That serves a MULTI on one
 * key, and the single commands that no other operation expresses, such as DELIFEQ.
 *
 * No clock. Tested in t/unit/node/session/redis_multi.c and t/fuzz/redis.c.
 */
#pragma once
#include "base/buf.h"
#include "proto/resp.h"

/* Reads the steps of a transaction. */
struct resp_steps {
    struct resp_parser parser;
    struct slice rest;
    struct resp_words words; /* of the last step */
};

/*
 * Parses the next step. Returns RESP_CMD, RESP_OWN, RESP_SUM and RESP_TOTAL as resp_parse() does.
 * RESP_ROOM: env->room needs RESP_INLINE_MAX bytes. RESP_EMPTY: the input has ended. RESP_MORE: it
 * goes on with something that a transaction cannot have; if that is EXEC, s->rest starts with it.
 */
enum resp_result resp_steps_next(struct resp_steps *s, const struct resp_env *env,
                                 struct command *ret);

/* True if the step depends on the bytes of the key's value; true if it may change the key. */
bool resp_step_reads_value(const struct command *step);
bool resp_step_writes(const struct command *step);

/* Turns a command with RESP_COMPOUND, which was parsed from `text`, into a transaction. */
void resp_transaction_wrap(struct command *c, struct slice text);
/* Makes *ret a transaction of the commands before the next EXEC, and returns their bytes. Returns 0
 * and leaves *ret undefined unless several of them name a key, and all name the same. */
size_t resp_transaction_read(const struct resp_parser *p, const struct resp_env *env,
                             struct slice in, struct command *ret);
/* Appends the steps of a transaction to *out, with c->key in place of their key, and makes that its
 * value. Returns false if out of memory, or if it grows by more than RESP_MULTI_BYTES. */
MUST_CHECK bool resp_transaction_rename(struct command *c, const struct resp_env *env,
                                        struct buf *out);
