/*
 * redis_multi.c - queues the commands between MULTI and EXEC, and runs them in order.
 *
 * The queue is the connection's own input. Each command is only parsed and answered with QUEUED,
 * and its bytes stay where they are. EXEC goes back to the first one, and all then run as usual.
 * So a queue counts against the buffer budget like any incomplete request.
 *
 * A queue on one key becomes one command for the key's primary (proto/resp_transaction.h). Any
 * other is not isolated: other clients' commands run in between. In a cluster, each of its commands
 * waits for the replies to the earlier ones, so that no client sees their effects out of order.
 *
 * As in Redis, a command that is refused while it is queued aborts the EXEC. So does a refused
 * WATCH before the MULTI, because a client may have sent all at once.
 *
 * Tested in t/unit/node/session/redis_multi.c and t/fuzz/redis.c.
 */
#include "node/core/route.h"
#include "node/session/prefixed_batch.h"
#include "node/session/redis_session.h"
#include "node/session/rights.h"
#include "proto/key_namespace.h"
#include "proto/resp_transaction.h"

static void
text_send(struct client *d, struct slice text)
{
    client_reply(d, &(struct command){ .protocol = PROTO_RESP },
                 &(struct reply){ .code = RPL_BLOB, .value = text });
}

static void
refusal_send(struct client *d, enum resp_refusal why)
{
    struct command c = { .protocol = PROTO_RESP };

    resp_refuse(&c, why, SLICE(""));
    client_reply(d, &c, &(struct reply){ .code = c.error });
}

/* -- outside MULTI, and while the queue runs --------------------------------------------------- */

bool
redis_multi_command(struct client *d, enum redis_verb verb)
{
    struct redis_multi *m = &d->redis->multi;

    /* The queue has the EXEC at its end, and any nested MULTI. Both have had their replies. */
    if (m->state == REDIS_MULTI_RUNNING && (verb == REDIS_EXEC || verb == REDIS_MULTI)) {
        m->state = verb == REDIS_EXEC ? REDIS_MULTI_OFF : m->state;
        return true;
    }
    switch ((int)verb) {
    case REDIS_MULTI:
        *m = (struct redis_multi){ .state =
                                       m->is_watched ? REDIS_MULTI_ABORTED : REDIS_MULTI_QUEUING,
                                   .barred = d->parser.resp.barred };
        text_send(d, SLICE("+OK\r\n"));
        return true;
    case REDIS_EXEC:
        refusal_send(d, RESP_EXEC_ALONE);
        return true;
    case REDIS_DISCARD:
        refusal_send(d, RESP_DISCARD_ALONE);
        return true;
    case REDIS_WATCH:
        m->is_watched = true;
        refusal_send(d, RESP_NO_WATCH);
        return true;
    case REDIS_UNWATCH:
        m->is_watched = false;
        text_send(d, SLICE("+OK\r\n"));
        return true;
    default:
        return false;
    }
}

/* True if no replica that may get the command is of an older release. */
static bool
replicas_take(const struct worker *w, const struct command *c)
{
    uint16_t replica[VIEW_REPLICAS_MAX];
    char room[KEY_MAX];
    struct slice key =
        w->key_prefix.len > 0 ? key_namespace_add(w->key_prefix, c->key, room) : c->key;
    unsigned count = w->view ? view_replicas(w->view, key, store_hash(key), replica) : 0;

    for (unsigned i = 0; i < count; i++) {
        if (w->view->node[replica[i]].state < MEMBER_DEAD &&
            !route_is_understood(w, c, replica[i])) {
            return false;
        }
    }
    return true;
}

size_t
redis_multi_begin(struct client *d, const struct resp_env *env, struct command *ret)
{
    d->parser.resp.at_queue = false;
    size_t used = resp_transaction_read(&d->parser.resp, env, d->in.rest, ret);

    if (used == 0 || !replicas_take(d->worker, ret)) {
        *ret = (struct command){ .op = OP_NOOP, .protocol = PROTO_RESP, .opcode = RESP_LIST };
        used = 0;
    }
    ret->delta = d->redis->multi.commands;
    return used;
}

/* -- queuing ----------------------------------------------------------------------------------- */

/* Drops the queue. Later commands are dropped as they are read. */
static void
queue_abort(struct client *d)
{
    struct redis_multi *m = &d->redis->multi;

    d->in.rest = slice_from(d->in.rest, m->bytes);
    m->bytes = 0;
    m->state = REDIS_MULTI_ABORTED;
}

static void
queue_exec(struct client *d)
{
    struct redis_multi *m = &d->redis->multi;

    if (m->state == REDIS_MULTI_ABORTED) {
        m->state = REDIS_MULTI_OFF;
        d->parser.resp.barred |= m->barred; /* a refused SELECT counts, as outside MULTI */
        refusal_send(d, RESP_EXEC_ABORTED);
        return;
    }
    m->state = REDIS_MULTI_RUNNING;
    d->parser.resp.barred = m->barred;
    d->parser.resp.at_queue = true;
}

/* Answers a command that is not queued. Returns false for all others. */
static bool
own_answer(struct client *d, const struct command *c, const struct resp_words *words)
{
    switch ((int)c->opcode) {
    case REDIS_EXEC:
        queue_exec(d);
        return true;
    case REDIS_DISCARD:
        queue_abort(d);
        d->redis->multi.state = REDIS_MULTI_OFF;
        d->parser.resp.barred = d->redis->multi.barred;
        text_send(d, SLICE("+OK\r\n"));
        return true;
    case REDIS_MULTI:
        refusal_send(d, RESP_MULTI_NESTED);
        return true;
    case REDIS_WATCH:
        queue_abort(d);
        refusal_send(d, RESP_NO_WATCH);
        return true;
    case REDIS_RESET:
    case REDIS_VERBS:
        queue_abort(d);
        redis_server_command(d, c, words);
        return true;
    default:
        return false;
    }
}

/* True if Redis reports the error only at EXEC, and runs the other commands. */
static bool
error_is_queued(const struct command *c)
{
    switch (c->opaque) {
    case RESP_SYNTAX:
    case RESP_NOT_INTEGER:
    case RESP_BAD_EXPIRE:
    case RESP_NO_DECREMENT:
    case RESP_BAD_OPTION:
    case RESP_OPTIONS_NX:
    case RESP_OPTIONS_GT:
    case RESP_BAD_CURSOR:
    case RESP_BAD_CONDITION:
    case RESP_BAD_DIGEST:
    case RESP_DELEX_ARITY:
        return true;
    default:
        return false;
    }
}

static bool
parser_is_within_command(const struct resp_parser *p)
{
    return p->in_keys || p->is_refused || p->skip > 0;
}

/* Refuses the command that is being read, once it ends. */
static void
command_fail(struct client *d, enum resp_refusal why)
{
    struct redis_multi *m = &d->redis->multi;

    queue_abort(d);
    m->refusal = m->has_failed ? m->refusal : (uint8_t)why;
    m->has_failed = true;
}

/* Answers a command that has been read to its end. c is the last thing that the parser gave. */
static void
command_end(struct client *d, enum resp_result what, const struct command *c,
            const struct resp_words *words)
{
    struct redis_multi *m = &d->redis->multi;

    if (what == RESP_CMD && (c->close_after || (c->op == OP_ERROR && !error_is_queued(c)))) {
        queue_abort(d);
        client_reply(d, c, &(struct reply){ .code = c->op == OP_ERROR ? c->error : RPL_OK });
    } else if (m->has_failed) {
        refusal_send(d, (enum resp_refusal)m->refusal);
    } else if (what != RESP_OWN || !own_answer(d, c, words)) {
        m->commands++;
        text_send(d, SLICE("+QUEUED\r\n"));
    }
    m->has_failed = false;
}

static bool
key_is_denied(struct client *d, struct command *c)
{
    if (d->worker->key_prefix.len > 0) {
        prefixed_batch_set_key(d->worker, c);
    }
    return rights_check_key(d, c) != RPL_OK;
}

enum resp_result
redis_multi_read(struct client *d, const struct resp_env *env, size_t *ret_room)
{
    struct redis_multi *m = &d->redis->multi;
    struct resp_parser *p = &d->parser.resp;
    struct command *c = &d->worker->batch[0];
    bool was_within = parser_is_within_command(p);
    struct resp_words words;
    enum resp_result what = RESP_MORE;
    size_t used = 0;

    if (d->in.rest.len > m->bytes) {
        what = resp_parse(p, env, slice_from(d->in.rest, m->bytes), &words, c, &used, &d->discard);
    }
    if (what == RESP_MORE || what == RESP_ROOM) {
        *ret_room = used;
        return what;
    }
    m->bytes += used;
    bool is_cut = what == RESP_CMD && c->close_after, is_within = parser_is_within_command(p);
    bool is_blank = what == RESP_EMPTY && !was_within && !is_within;

    if (what == RESP_CMD && c->op == OP_ERROR && is_within) {
        command_fail(d, p->in_keys ? (enum resp_refusal)c->opaque : RESP_SYNTAX);
    } else if (p->is_refused || p->skip > 0) { /* skipped bytes cannot stay in the input */
        command_fail(d, p->is_refused ? (enum resp_refusal)p->refusal : RESP_SYNTAX);
    } else if (what == RESP_CMD && env->allows && route_has_key(c) && key_is_denied(d, c)) {
        command_fail(d, RESP_DENIED);
    } else if (m->bytes > RESP_MULTI_BYTES + env->word_max && is_blank) {
        queue_abort(d);
    } else if (m->bytes > RESP_MULTI_BYTES + env->word_max &&
               !(what == RESP_OWN && (c->opcode == REDIS_EXEC || c->opcode == REDIS_DISCARD))) {
        command_fail(d, RESP_MULTI_LONG);
    }
    if (m->state == REDIS_MULTI_ABORTED) {
        queue_abort(d);
    }
    if (is_cut || (!is_within && !is_blank)) {
        command_end(d, what, c, &words);
    }
    return what;
}
