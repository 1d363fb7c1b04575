#include "node/command/execute.h"
#include "node/command/exec_impl.h"
#include "node/core/route.h"
#include "node/replication/request_dedup.h"
#include "proto/resp.h"
#include "types/tracepoints.h"

#include <assert.h>

static exec_fn *const exec_table[OPS] = {
#define COMMAND(id, word, kind, handler, ...) [OP_##id] = (handler),
#include "types/commands.def"
};

enum reply_code
execute_early_reason(const struct worker *w)
{
    const struct node *n = w->node;
    bool has_read = !n->wal || metric_get(&n->recovery, M_RECOVERY_USEC) != 0;

    return w->view && has_read ? RPL_JOINING : RPL_RECOVERING;
}

/* True, with the reply in *r, if the command needs data that is still being recovered. */
static bool
exec_comes_early(const struct worker *w, const struct command *c, struct reply *r)
{
    if (!(w->observed & WORKER_RECOVERING) || (!route_has_key(c) && c->op != OP_FLUSH_ALL)) {
        return false;
    }
    r->code = op_has(c->op, CMD_READ) ? RPL_MISS : execute_early_reason(w);
    return true;
}

/* Out of line, to keep the hot path short. */
static __attribute__((cold, noinline)) void
execute_observed(struct exec_ctx *x, const struct command *c, struct reply *r)
{
    if (exec_comes_early(x->worker, c, r)) {
        store_drop(x->worker->ctx, x->item);
        return;
    }
    x->trace = (struct exec_trace){ .looked = false };
    exec_table[c->op](x, c, r);
    exec_watch_command(x, c, r);
}

void
execute(struct exec_ctx *x, const struct command *c, struct item *item, struct reply *r)
{
    assert((unsigned)c->op < OPS);
    x->item = item;
    x->worker->done[latency_kinds[c->op]]++;
    PROBE(command, c->op, c->key.ptr, c->key.len, c->hash);
    if (exec_is_observed(x->worker)) {
        execute_observed(x, c, r);
    } else {
        exec_table[c->op](x, c, r);
    }
}

/* Replicates the key's current state again: the first attempt's acknowledgements are lost. */
static void
tell_again(struct exec_ctx *x, const struct command *c, uint64_t version)
{
    uint64_t request = x->request;
    struct store_txn t;

    store_lock_to_expire(x->worker->ctx, c->key, c->hash, &t);
    t.changed = t.old != NULL;
    /* Attach the request id only if the item has not changed since. */
    x->request = t.old && t.hit.version == version ? request : 0;
    if (t.changed) {
        replicate_change(x, &t);
    } else {
        replicate_delete(x, &t);
    }
    x->request = request;
}

/* Returns the reply to a write that has succeeded. */
static enum reply_code
repeated_code(const struct command *c)
{
    switch (c->op) {
    case OP_DELETE:
    case OP_META_DELETE:
        return RPL_DELETED;
    case OP_INCR:
    case OP_DECR:
    case OP_COUNT:
        return RPL_NUMBER;
    case OP_META_ARITH:
        return exec_has(c, 'v') ? RPL_NUMBER : RPL_DONE;
    case OP_TOUCH:
    case OP_EXPIRE:
        return RPL_TOUCHED;
    case OP_TRANSACT:
        return RPL_ANSWER_LOST;
    default:
        return op_has(c->op, CMD_VALUE) ? RPL_STORED : RPL_ANSWER_LOST;
    }
}

/* True if the reply shows the item as it was before the command. */
static bool
reply_shows_old_item(const struct command *c)
{
    if (c->protocol == PROTO_RESP) {
        return op_kind(c->op) == KIND_STORE && (c->opaque & RESP_RETURN) != 0;
    }
    return c->op == OP_META_ARITH && exec_has(c, 't') &&
           (c->meta.at_t < c->meta.at_T || c->meta.at_t < c->meta.at_N);
}

/* True if the reply shows more of the changed item than its version and its number. */
static bool
reply_shows_new_item(const struct command *c)
{
    if (c->op == OP_META_SET || c->op == OP_META_ARITH) {
        return exec_has(c, c->op == OP_META_SET ? 's' : 't') ||
               (exec_has(c, 'c') && exec_has(c, 'E'));
    }
    return (c->protocol == PROTO_BINARY && c->op == OP_TOUCH) ||
           (c->protocol == PROTO_RESP && c->op == OP_APPEND);
}

bool
execute_repeated(struct exec_ctx *x, const struct command *c, struct reply *r)
{
    struct worker *w = x->worker;
    bool may_have_won = c->op == OP_META_GET && c->request != 0;
    uint64_t version, number;
    struct store_hit h;

    if ((op_has(c->op, CMD_READ) && !may_have_won) ||
        !request_dedup_find(w->node->requests, x->request, &version, &number)) {
        return false;
    }
    bool is_current =
        store_get(w->ctx, c->key, c->hash, STORE_PEEK | STORE_NO_VALUE, &h) == STORE_HIT &&
        h.version == version;

    if (may_have_won) {
        if (!is_current || !h.win_sent) {
            return false;
        }
        r->code = RPL_ANSWER_LOST; /* a second read would say Z to the client that has won */
        return true;
    }
    *r = (struct reply){ .code = repeated_code(c),
                         .has_item = true,
                         .key_binary = c->key_binary,
                         .cas = version,
                         .number = number };
    if (reply_shows_old_item(c) || (reply_shows_new_item(c) && !is_current)) {
        r->code = RPL_ANSWER_LOST;
    } else if (is_current) {
        r->cas = h.cas;
        r->client_flags = h.client_flags;
        r->value_len = h.value_len;
        r->ttl = exec_ttl(w, h.expires);
    }
    if (x->acks.level != WRITE_LEVEL_ONE) {
        tell_again(x, c, version);
    }
    return true;
}

struct item *
execute_reserve(struct exec_ctx *x, const struct command *c, struct reply *r)
{
    struct worker *w = x->worker;
    struct item *item;

    assert(op_has(c->op, CMD_VALUE));
    if (exec_comes_early(w, c, r)) {
        return NULL;
    }
    x->trace = (struct exec_trace){ .looked = false };
    item = exec_store_reserve(x, c, r);
    w->done[LATENCY_STORE] += !item;
    if (!item && exec_is_observed(w)) {
        exec_watch_command(x, c, r);
    }
    return item;
}

struct item *
execute_hold(struct worker *w, const struct command *c)
{
    return exec_store_hold(w, c);
}

void
execute_starved(struct exec_ctx *x, const struct command *c, struct reply *r)
{
    x->trace = (struct exec_trace){ .looked = false };
    x->acks.level = WRITE_LEVEL_ONE; /* an error reply does not wait for replicas */
    x->worker->done[LATENCY_STORE]++;
    exec_store_starved(x, c, r);
    if (exec_is_observed(x->worker)) {
        exec_watch_command(x, c, r);
    }
}

void
execute_refused(struct exec_ctx *x, const struct command *c, struct reply *r)
{
    struct item *item = execute_reserve(x, c, r);

    if (item) {
        store_drop(x->worker->ctx, item);
        execute_starved(x, c, r);
    }
}

void
execute_bad_chunk(struct worker *w, const struct command *c, struct reply *r)
{
    (void)c;
    w->done[LATENCY_STORE]++;
    metric_add(&w->metrics, M_CMD_SET, 1);
    r->code = RPL_BAD_CHUNK;
}
