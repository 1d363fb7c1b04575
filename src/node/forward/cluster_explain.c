#include "node/forward/cluster_explain.h"
#include "node/command/explain_reply.h"
#include "node/command/key_walk.h"
#include "node/forward/admit.h"
#include "store/store_explain.h"

#include <stdio.h>
#include <stdlib.h>

static struct slice
key_of(const struct client *d)
{
    return slice_of(d->walk->text, d->walk->text_len);
}

static void
node_ask(struct client *d, uint16_t index, cluster_explain_send_fn *ask)
{
    struct worker *w = d->worker;
    struct explain_reply *e = d->walk->explained;
    struct explain_reply_node *n = &e->node[e->count++];
    const struct view_node *member = w->view ? &w->view->node[index] : NULL;

    if (member) {
        char name[CLUSTER_NAME_MAX];

        n->id = member->info.id;
        snprintf(n->name, sizeof n->name, "%s", cluster_member_name(&member->info, name));
    }
    if (!member || index == w->view->self) {
        n->status = EXPLAIN_ANSWERED;
        n->fate = store_explain(w->ctx, key_of(d));
    } else if (member->state >= MEMBER_DEAD) {
        n->status = EXPLAIN_NO_ANSWER;
    } else if (member_can(&member->info, CAN_WALKS)) {
        d->walk->is_sent |= ask(d, peers_at(w->peers, index), 0);
    } else {
        n->status = EXPLAIN_OLDER_RELEASE;
    }
}

static void
replicas_ask(struct client *d, cluster_explain_send_fn *ask)
{
    const struct view *v = d->worker->view;
    uint64_t hash = store_hash(key_of(d));
    uint16_t replica[VIEW_REPLICAS_MAX];
    uint16_t primary = v ? view_primary(v, key_of(d), hash) : 0;
    unsigned count = v ? view_replicas(v, key_of(d), hash, replica) : 0;

    if (primary != VIEW_NO_NODE) {
        d->walk->explained->has_primary = true;
        node_ask(d, primary, ask);
    }
    for (unsigned i = 0; i < count; i++) {
        if (replica[i] != primary) {
            node_ask(d, replica[i], ask);
        }
    }
}

void
cluster_explain_on_reply(struct client *d, node_id from, struct slice reply)
{
    struct explain_reply *e = d->walk->explained;
    struct walk_result result;

    for (unsigned i = 0; e && i < e->count; i++) {
        struct explain_reply_node *n = &e->node[i];

        if (n->id != from || reply.len == 0) {
            continue;
        }
        if (!walk_codec_read_result(reply, &result)) {
            n->status = reply.ptr[0] == 'C' ? EXPLAIN_OLDER_RELEASE : EXPLAIN_NO_ANSWER;
        } else if (result.status == WALK_NO_DUMPS) {
            n->status = EXPLAIN_REFUSED;
        } else if (walk_codec_read_fate(result.keys, &n->fate)) {
            n->status = EXPLAIN_ANSWERED;
        }
    }
}

void
cluster_explain_step(struct client *d, cluster_explain_send_fn *ask)
{
    struct key_walk *walk = d->walk;

    if (!walk->explained) {
        walk->explained = calloc(1, sizeof *walk->explained);
        if (!walk->explained) {
            key_walk_fail(d, RPL_NO_MEMORY);
            return;
        }
        replicas_ask(d, ask);
        if (walk->is_sent) {
            blocked_begin(d, BLOCKED_REPLIES);
            return;
        }
    }
    for (unsigned i = 0; i < walk->explained->count; i++) {
        if (walk->explained->node[i].status == EXPLAIN_REFUSED) {
            key_walk_fail(d, RPL_WALK_REFUSED);
            return;
        }
    }
    if (explain_reply_write(walk->explained, d->worker, key_of(d), &walk->keys)) {
        key_walk_succeed(d, 0);
    } else {
        key_walk_fail(d, RPL_NO_MEMORY);
    }
}
