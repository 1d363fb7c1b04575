#include "node/command/exec_owned.h"
#include "node/command/execute.h"
#include "node/flash/flash_admit.h"
#include "node/replication/replica_wait.h"
#include "node/replication/request_dedup.h"
#include "node/replication/resync/ownership.h"
#include "node/stats/hotkeys.h"
#include "node/wal/wal_wait.h"
#include "proto/peer.h"
#include "store/store_replication.h"

#define SKEW_DEFAULT (10 * USEC_PER_SEC) /* between two clocks, without max_clock_ahead */

/* True if the key has had a version since about that time, by the clock of any node. */
static bool
key_may_have_changed(struct worker *w, const struct command *c, usec_t since)
{
    usec_t skew = w->node->settings->cluster.max_clock_ahead;
    uint64_t version = store_version_at(w->node->store, since - (skew > 0 ? skew : SKEW_DEFAULT));
    struct store_record probe = { .key = c->key, .version = version > 0 ? version : 1 };

    return store_decide_handoff(w->ctx, &probe) != STORE_MISSING;
}

/* True if the key's record may include an earlier attempt, of which this node has no id. A minority
 * has not heard what the other side has executed. */
static bool
retry_may_repeat(const struct exec_ctx *x, const struct command *c, usec_t tried_at)
{
    const struct request_dedup *ids = x->worker->node->requests;

    if (c->key.len > 0 && x->worker->view && x->worker->view->minority) {
        return true;
    }
    return c->key.len > 0 &&
           (request_dedup_may_miss(ids, c->hash, tried_at) ||
            request_dedup_may_forget(ids, x->request, tried_at)) &&
           key_may_have_changed(x->worker, c, tried_at);
}

/* As replica_wait_hold(). A gateway counts the result, which the empty reply does not show. */
static __attribute__((noinline)) bool
quiet_reply_hold(struct exec_ctx *x, const struct command *c, struct reply *r,
                 const struct deferred_target *target)
{
    struct deferred_target to = *target;

    to.result = peer_entry_result(r->code);
    return replica_wait_hold(x, c, r, &to);
}

/* Handles a command that a congested link has kept, and that may or may not have run. Its client
 * may never hear of that, so a miss is safer than the old value. A lock stays, because another
 * client may hold it by now. */
static __attribute__((cold, noinline)) void
retry_invalidate(struct exec_ctx *x, const struct command *c, usec_t tried_at)
{
    struct command delete = { .op = OP_DELETE, .key = c->key, .hash = c->hash };
    bool sets = c->op == OP_SET || (c->op == OP_META_SET && (c->meta.has & META_BIT('M')) == 0);
    bool replaces = c->op == OP_DELETE || c->op == OP_META_DELETE || (c->quiet && sets);
    struct reply r = { 0 };

    if (replaces && c->cas == 0 && x->acks.level != WRITE_LEVEL_QUORUM &&
        x->worker->now - tried_at >= PEER_KEPT_MS * USEC_PER_MSEC &&
        !(x->worker->node->wal && wal_wait_reject(x->worker, &delete, &r))) {
        x->request = 0;
        execute(x, &delete, NULL, &r);
    }
}

/* Returns false, with the reply in *r, if the command must not be executed. */
static bool
owned_check(struct exec_ctx *x, const struct command *c, const struct exec_origin *from,
            struct reply *r)
{
    struct worker *w = x->worker;
    usec_t tried_at = from->tried_at;
    bool is_unsure = tried_at != 0 && !op_has(c->op, CMD_READ);

    if (w->view && !replica_wait_begin(x, c)) {
        r->code = replica_wait_no_quorum(x, c);
        if (r->code == RPL_NO_QUORUM && is_unsure) {
            r->code = RPL_PEER_TIMEOUT; /* another primary may have executed it */
        }
        return false;
    }
    if (c->key.len > 0) {
        ownership_check(w, c); /* a duplicate replicates the key's record again */
    }
    if (x->request != 0 && execute_repeated(x, c, r)) {
        return false;
    }
    if (is_unsure && retry_may_repeat(x, c, tried_at)) {
        retry_invalidate(x, c, tried_at);
        r->code = RPL_PEER_TIMEOUT;
        return false;
    }
    /* A chunked command gets the key's old value when its own has arrived. */
    if (w->flash && from->value != PEER_VALUE_PARTS && flash_admit_refuses(w, c, r)) {
        return false;
    }
    return !w->node->wal || !wal_wait_reject(w, c, r);
}

static bool
read_touches(const struct command *c)
{
    return op_has(c->op, CMD_READ) &&
           (op_has(c->op, CMD_WRITE) || (c->op == OP_META_GET && command_has_flag(c, 'T')));
}

/* True if the reply says that a write has changed nothing, because of the key's state. */
static bool
reply_denies_write(const struct command *c, const struct reply *r)
{
    switch (r->code) {
    case RPL_NOT_FOUND:
    case RPL_NOT_STORED:
    case RPL_EXISTS:
    case RPL_NON_NUMERIC:
    case RPL_OVERFLOW:
        return true;
    case RPL_HIT:
    case RPL_MISS:
        return op_kind(c->op) == KIND_STORE; /* Redis: SET with GET, and NX or XX */
    default:
        return false;
    }
}

/*
 * Reports an unknown outcome if a retry has changed nothing, but the first attempt may have.
 *
 * At level quorum, that may have succeeded on an unacknowledged write that this node lacks. Clients
 * may have read its result, and it may yet arrive here. A delete of an absent key keeps its reply
 * if it is replicated.
 *
 * A read that touches is safe to repeat, so owned_check() has let it pass. That holds for a hit.
 */
static void
retry_check_reply(const struct exec_ctx *x, const struct command *c, usec_t tried_at,
                  struct reply *r)
{
    bool may_lack_write = x->acks.level == WRITE_LEVEL_QUORUM && x->acks.count == 0;
    bool may_be_wrong = read_touches(c) ? r->code == RPL_MISS && retry_may_repeat(x, c, tried_at)
                                        : may_lack_write && reply_denies_write(c, r);

    if (!may_be_wrong) {
        return;
    }
    if (r->code == RPL_HIT && r->pinned) {
        store_unpin(x->worker->ctx, r->pinned);
    }
    *r = (struct reply){ .code = RPL_PEER_TIMEOUT };
}

bool
exec_owned(struct exec_origin *from, const struct command *c, struct reply *r)
{
    struct item *item = from->item;
    struct exec_ctx x;

    exec_ctx_init(&x, from->client);
    x.request = from->request;
    x.acks.is_retry = from->tried_at != 0;
    from->item = NULL;
    from->admitted = owned_check(&x, c, from, r);
    if (from->admitted) {
        if (from->value == PEER_VALUE_PARTS) {
            from->item = execute_reserve(&x, c, r);
        } else if (from->value == PEER_VALUE_REFUSED) {
            execute_refused(&x, c, r);
        } else {
            execute(&x, c, item, r);
            hotkeys_command(x.worker, c, r, c->value_len | r->value_len);
        }
        if (__builtin_expect(from->tried_at != 0, 0) && !from->item) {
            retry_check_reply(&x, c, from->tried_at, r);
        }
    } else {
        store_drop(x.worker->ctx, item);
    }
    if (x.acks.count == 0 && !x.acks.missed) {
        return true;
    }
    if (__builtin_expect(c->quiet, 0)) {
        return !quiet_reply_hold(&x, c, r, &from->target);
    }
    return !replica_wait_hold(&x, c, r, &from->target);
}
