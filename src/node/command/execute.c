#include "node/command/execute.h"
#include "node/command/exec_impl.h"
#include "node/core/route.h"
#include "node/replication/replica_heat.h"
#include "node/replication/request_dedup.h"
#include "types/tracepoints.h"

#include <assert.h>

/* -- retrieval --------------------------------------------------------------------------------- */

static inline void
hit_reply(const struct store_hit *h, struct reply *r)
{
    r->code = RPL_HIT;
    r->has_item = true;
    r->client_flags = h->client_flags;
    r->value_len = h->value_len;
    r->cas = h->cas;
    r->value = h->value;
    r->pinned = h->pinned;
}

static void
exec_get(struct exec_ctx *x, const struct command *c, struct item *item, struct reply *r)
{
    struct worker *w = x->worker;
    struct store_hit h;
    enum store_found found = store_get(w->ctx, c->key, c->hash, 0, &h);

    (void)item;
    exec_saw(x, found, &h);
    if (__builtin_expect(found == STORE_HIT, 1)) {
        hit_reply(&h, r);
        exec_count_get(w, STORE_HIT, h.class_id);
        replica_heat_read(w, c, h.size);
        return;
    }
    if (w->view && slice_is(c->key, EXEC_CLUSTER_KEY)) {
        exec_cluster_value(w, r);
        return;
    }
    r->code = RPL_MISS;
    exec_count_get(w, found, 0);
    replica_heat_read(w, c, 0);
}

/* gat, gats and touch differ only in their reply. */
static void
exec_touch(struct exec_ctx *x, const struct command *c, struct item *item, struct reply *r)
{
    struct worker *w = x->worker;
    struct store_txn t;
    uint8_t class_id = 0;

    (void)item;
    store_lock(w->ctx, c->key, c->hash, &t);
    exec_saw(x, t.found, &t.hit);
    if (t.old) {
        class_id = t.hit.class_id;
        if (!store_set_expiry(&t, exec_expiry(w, c->exptime))) {
            r->code = RPL_NO_MEMORY;
        } else {
            if (c->op != OP_TOUCH) {
                store_fetch(&t);
            }
            hit_reply(&t.hit, r);
        }
        store_bump(&t);
    } else {
        r->code = RPL_MISS;
    }
    replicate_unlock(x, &t);
    exec_count_touch(w, t.found, class_id);
    replica_heat_read(w, c, t.old ? t.hit.size : 0);
    if (c->op == OP_TOUCH) {
        r->code = r->code == RPL_HIT ? RPL_TOUCHED : r->code == RPL_MISS ? RPL_NOT_FOUND : r->code;
    }
}

static void
exec_delete(struct exec_ctx *x, const struct command *c, struct item *item, struct reply *r)
{
    struct worker *w = x->worker;
    struct store_txn t;

    (void)item;
    store_lock_fields(w->ctx, c->key, c->hash, &t);
    exec_saw(x, t.found, &t.hit);
    if (!t.old) {
        exec_count_delete(w, t.found, 0);
        r->code = RPL_NOT_FOUND;
        exec_unlock_absent(x, &t);
        return;
    }
    if (c->cas != 0 && c->cas != t.hit.cas) {
        r->code = RPL_EXISTS;
        exec_unlock_used(x, c, &t);
        return;
    }
    exec_count_delete(w, STORE_HIT, t.hit.class_id);
    store_remove(&t);
    r->code = RPL_DELETED;
    replicate_unlock(x, &t);
}

/* -- entry points ------------------------------------------------------------------------------ */

static exec_fn *const exec_table[OPS] = {
    [OP_ERROR] = exec_error,
    [OP_GET] = exec_get,
    [OP_GETS] = exec_get,
    [OP_GAT] = exec_touch,
    [OP_GATS] = exec_touch,
    [OP_SET] = exec_store_run,
    [OP_ADD] = exec_store_run,
    [OP_REPLACE] = exec_store_run,
    [OP_APPEND] = exec_store_run,
    [OP_PREPEND] = exec_store_run,
    [OP_CAS] = exec_store_run,
    [OP_DELETE] = exec_delete,
    [OP_INCR] = exec_arith_run,
    [OP_DECR] = exec_arith_run,
    [OP_TOUCH] = exec_touch,
    [OP_COUNT] = exec_arith_count,
    [OP_EXPIRE] = exec_expire,
    [OP_LOOK] = exec_look,
    [OP_META_GET] = exec_meta_get,
    [OP_META_SET] = exec_store_run,
    [OP_META_DELETE] = exec_meta_delete,
    [OP_META_ARITH] = exec_arith_run,
    [OP_META_DEBUG] = exec_meta_debug,
    [OP_META_NOOP] = exec_meta_noop,
    [OP_NOOP] = exec_noop,
    [OP_FLUSH_ALL] = exec_flush,
    [OP_VERSION] = exec_version,
    [OP_VERBOSITY] = exec_verbosity,
    [OP_QUIT] = exec_quit,
    [OP_STATS] = exec_stats,
    [OP_SHUTDOWN] = exec_shutdown,
    [OP_CACHE_MEMLIMIT] = exec_cache_memlimit,
    [OP_SLABS] = exec_slabs,
    [OP_LRU] = exec_lru,
    [OP_LRU_CRAWLER] = exec_lru_crawler,
    [OP_WATCH] = exec_watch,
    [OP_REFRESH_CERTS] = exec_refresh_certs,
    [OP_CONFIG] = exec_config,
    [OP_CLUSTER] = exec_cluster,
    [OP_SASL_LIST] = exec_sasl,
    [OP_SASL_AUTH] = exec_sasl,
    [OP_SASL_STEP] = exec_sasl,
    [OP_REDIS] = exec_noop, /* handled by redis_server_command() */
    [OP_DEBUGTIME] = exec_debugtime,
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
    r->code = op_is_read(c->op) ? RPL_MISS : execute_early_reason(w);
    return true;
}

/* Out of line, to keep the hot path short. */
static __attribute__((cold, noinline)) void
execute_observed(struct exec_ctx *x, const struct command *c, struct item *item, struct reply *r)
{
    if (exec_comes_early(x->worker, c, r)) {
        store_drop(x->worker->ctx, item);
        return;
    }
    x->trace = (struct exec_trace){ .looked = false };
    exec_table[c->op](x, c, item, r);
    exec_watch_command(x, c, r);
}

void
execute(struct exec_ctx *x, const struct command *c, struct item *item, struct reply *r)
{
    assert((unsigned)c->op < OPS);
    x->worker->done[latency_kinds[c->op]]++;
    PROBE(command, c->op, c->key.ptr, c->key.len, c->hash);
    if (exec_is_observed(x->worker)) {
        execute_observed(x, c, item, r);
    } else {
        exec_table[c->op](x, c, item, r);
    }
}

/* Replicates the key's current state again: the first attempt's acknowledgements are lost. */
static void
tell_again(struct exec_ctx *x, const struct command *c, uint64_t version)
{
    uint64_t request = x->request;
    struct store_txn t;

    store_lock(x->worker->ctx, c->key, c->hash, &t);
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

    if (op_is_read(c->op) ||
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

    assert((c->op >= OP_SET && c->op <= OP_CAS) || c->op == OP_META_SET);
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
