#include "node/command/exec_owned.h"
#include "cluster/view.h"
#include "node/command/execute.h"
#include "node/replication/ownership.h"
#include "node/replication/replica_wait.h"
#include "node/replication/replicate.h"
#include "node/replication/request_dedup.h"
#include "node/wal/wal_wait.h"

/* Returns false, with the reply in *r, if the command must not be executed. */
static bool
owned_admit(struct exec_ctx *x, const struct command *c, usec_t tried_at, struct reply *r)
{
    struct worker *w = x->worker;

    if (w->view && !replica_wait_begin(x, c)) {
        r->code = replica_wait_no_quorum(x, c);
        return false;
    }
    if (c->op != OP_FLUSH_ALL) {
        ownership_check(w, c); /* a duplicate replicates the key's record again */
    }
    if (x->request != 0 && execute_repeated(x, c, r)) {
        return false;
    }
    if (tried_at != 0 && !op_is_read(c->op) &&
        request_dedup_may_miss(w->node->requests, c->hash, tried_at)) {
        r->code = RPL_PEER_TIMEOUT; /* the record may include the first attempt */
        return false;
    }
    return !w->node->wal || !wal_wait_reject(w, c, r);
}

/* True if a replica of the key is running, but does not serve yet. */
static bool
replica_is_resyncing(const struct view *v, const struct command *c)
{
    uint16_t replica[VIEW_REPLICAS_MAX];

    for (unsigned i = view_replicas(v, c->key, c->hash, replica); i-- > 0;) {
        if (!v->node[replica[i]].serving && !view_node_is_out(&v->node[replica[i]])) {
            return true;
        }
    }
    return false;
}

/*
 * Deletes the key on all replicas if a retry has found it absent. The first attempt may have
 * changed an unacknowledged value that only other nodes have; that result must not return. Only at
 * quorum does this node have every acknowledged write of its cluster. It keeps no tombstone, which
 * would delete the key of another cluster when the two meet. A replica that had the key
 * offers its tombstone to this node.
 *
 * The retry fails instead while a replica resyncs. That replica has the last copy of an
 * acknowledged write if all the others have lost theirs.
 */
static void
retry_confirm_absent(struct exec_ctx *x, const struct command *c, struct reply *r)
{
    struct store_txn t;

    if (x->acks.level != WRITE_LEVEL_QUORUM || x->acks.count > 0 || op_is_read(c->op) ||
        c->op == OP_FLUSH_ALL) {
        return;
    }
    store_lock(x->worker->ctx, c->key, c->hash, &t);
    if (t.old) {
        store_unlock(&t);
    } else if (replica_is_resyncing(x->worker->view, c)) {
        store_unlock(&t);
        *r = (struct reply){ .code = RPL_PEER_TIMEOUT };
    } else {
        replicate_absence(x, &t);
    }
}

bool
exec_owned(struct exec_origin *from, const struct command *c, struct reply *r)
{
    struct item *item = from->item;
    struct exec_ctx x;

    exec_ctx_init(&x, from->client);
    x.request = from->request;
    from->item = NULL;
    from->admitted = owned_admit(&x, c, from->tried_at, r);
    if (from->admitted) {
        if (from->value == PEER_VALUE_PARTS) {
            from->item = execute_reserve(&x, c, r);
        } else if (from->value == PEER_VALUE_REFUSED) {
            execute_refused(&x, c, r);
        } else {
            execute(&x, c, item, r);
        }
        if (__builtin_expect(from->tried_at != 0, 0) && !from->item && r->code != RPL_HIT) {
            retry_confirm_absent(&x, c, r);
        }
    } else {
        store_drop(x.worker->ctx, item);
    }
    if (x.acks.count == 0 && !x.acks.missed) {
        return true;
    }
    return from->frame ? !replica_wait_hold_peer(&x, c, r, from->frame, from->index)
                       : !replica_wait_hold(&x, c, r, from->slot);
}
