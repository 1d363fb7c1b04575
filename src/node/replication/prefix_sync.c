#include "node/replication/prefix_sync.h"
#include "cluster/view.h"
#include "node/peer/peers.h"
#include "node/replication/invalidation.h"
#include "node/wal/wal_buffer.h"
#include "proto/block.h"
#include "store/store_replication.h"

#define SEND_EVERY USEC_PER_SEC /* on one link; the walk has told all nodes that it could reach */

void
prefix_sync_pass_on(struct worker *w, const struct removal_note *note)
{
    if (w->node->wal) {
        wal_buffer_put_removal(w->node->wal, w->index, note);
    }
    if (w->peers) {
        w->peers->due = w->now;
    }
}

void
prefix_sync_learn(struct worker *w, const struct removal_note *note)
{
    if (store_delete_prefix(w->ctx, note)) {
        prefix_sync_pass_on(w, note);
    }
}

/* Returns false if the link cannot take them now. */
static bool
rules_send(struct link *l)
{
    struct peer_frame f = { .type = PEER_REMOVALS,
                            .flags = PEER_RELAYED | PEER_PREFIXES,
                            .to = l->node };
    char body[STORE_REMOVALS_MAX * BLOCK_NOTE];
    struct store_removals some;
    uint64_t cursor = 0;

    for (bool has_more = true; has_more;) {
        has_more =
            store_read_prefixes(l->peers->worker->node->store, l->prefixes_sent, &cursor, &some);
        for (size_t i = 0; i < some.count; i++) {
            entry_write_removal(&some.note[i], body + i * BLOCK_NOTE);
        }
        f.count = (uint16_t)some.count;
        f.body_len = some.count * BLOCK_NOTE;
        if (some.count > 0 && !invalidation_send(l, &f, body)) {
            return false;
        }
    }
    return true;
}

void
prefix_sync_step(struct peers *p)
{
    const struct worker *w = p->worker;
    const struct view *v = w->view;
    uint64_t changes = store_prefix_changes(w->node->store);

    for (unsigned i = 0; changes != 0 && i < p->at_count; i++) {
        struct link *l = p->at[i];

        /* A node outside both rings may be of another cluster. */
        if (!l || l->state != LINK_UP || l->prefixes_sent == changes ||
            (!v->node[i].in_ring && !v->node[i].in_next) ||
            store_is_lone(w->node->store, STORE_LONE_FORGETS) ||
            l->node % w->node->worker_count != w->index ||
            !member_can(&v->node[i].info, CAN_WALKS)) {
            continue;
        }
        if (l->prefixes_sent != 0 && w->now < l->prefixes_at) {
            peers_wake_by(p, l->prefixes_at);
        } else if (rules_send(l)) {
            l->prefixes_sent = changes;
            l->prefixes_at = w->now + SEND_EVERY;
        }
    }
}
