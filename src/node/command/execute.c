#include "node/command/execute.h"
#include "node/command/exec_impl.h"
#include "node/core/route.h"
#include "node/replication/request_dedup.h"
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

bool
execute_repeated(struct exec_ctx *x, const struct command *c, struct reply *r)
{
    uint64_t version, number;

    if (op_has(c->op, CMD_READ) ||
        !request_dedup_find(x->worker->node->requests, x->request, &version, &number)) {
        return false;
    }
    r->has_item = true;
    r->cas = version;
    r->number = number;
    switch (c->op) {
    case OP_DELETE:
    case OP_META_DELETE:
        r->code = RPL_DELETED;
        break;
    case OP_INCR:
    case OP_DECR:
    case OP_COUNT:
        r->code = RPL_NUMBER;
        break;
    case OP_META_ARITH:
        r->code = exec_has(c, 'v') ? RPL_NUMBER : RPL_DONE;
        break;
    case OP_TOUCH:
        r->code = RPL_TOUCHED;
        break;
    default:
        r->code = RPL_STORED;
        break;
    }
    if (c->protocol == PROTO_RESP) {
        exec_redis_repeated(c, r);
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
