#include "node/exec_owned.h"
#include "node/commits.h"
#include "node/execute.h"
#include "node/gates.h"
#include "node/strays.h"

/* Returns false, with the reply in *r, if the command must not be executed. */
static bool
owned_admit(struct exec_ctx *x, const struct command *c, struct reply *r)
{
    const struct worker *w = x->worker;
    bool has_quorum = !w->view || commits_begin(x, c);

    if (x->request != 0 && execute_repeated(x, c, r)) {
        return false;
    }
    if (w->node->journal && gates_refuse(w, c, r)) {
        return false;
    }
    if (!has_quorum) {
        r->code = commits_too_few(c);
    }
    return has_quorum;
}

bool
exec_owned(struct exec_origin *from, const struct command *c, struct reply *r)
{
    struct item *item = from->item;
    struct exec_ctx x;

    exec_ctx_init(&x, from->client);
    x.request = from->request;
    from->item = NULL;
    from->admitted = owned_admit(&x, c, r);
    if (from->admitted) {
        if (c->op != OP_FLUSH_ALL) {
            strays_check(x.worker, c);
        }
        if (from->value == PEER_VALUE_PARTS) {
            from->item = execute_reserve(&x, c, r);
        } else if (from->value == PEER_VALUE_REFUSED) {
            execute_refused(&x, c, r);
        } else {
            execute(&x, c, item, r);
        }
    } else {
        store_drop(x.worker->ctx, item);
    }
    if (x.acks.count == 0 && !x.acks.missed) {
        return true;
    }
    return from->frame ? !commits_hold_node(&x, c, r, from->frame, from->index)
                       : !commits_hold(&x, c, r, from->hole);
}
