#include "node/replication/replica_heat.h"
#include "node/peer/peers.h"
#include "proto/peer.h"

#include <stdlib.h>

#define SEND_EVERY USEC_PER_SEC
#define HITS_MOST  31u   /* maximum hits between samples, 16 on average; random, so that cyclic
                            access does not always sample the same keys */
#define NOTES_MAX  4096u /* samples a second; bounds the cost at high hit rates */

_Static_assert(REPLICA_HEAT_BYTES / NODE_WORKERS_MAX >= PEER_HEADER + PEER_HASH,
               "each worker has a share");

/* How many hashes a worker may send to a node at once. */
static unsigned
places(const struct worker *w)
{
    return (REPLICA_HEAT_BYTES / w->node->worker_count - PEER_HEADER) / PEER_HASH;
}

static uint32_t
next_note(struct peers *p)
{
    return 1 + (uint32_t)rng_below(&p->rng, HITS_MOST);
}

/* Each link has a direct-mapped table in which the last hash wins. A hot key takes one slot and
 * is the likeliest to remain. The mapping changes every second, so collisions do not last. */
__attribute__((cold, noinline)) void
replica_heat_note(struct worker *w, const struct command *c)
{
    struct peers *p = w->peers;
    uint16_t replica[VIEW_REPLICAS_MAX];
    unsigned n, at;

    if (!p || p->notes_left == 0) {
        return; /* the counter wrapped around */
    }
    w->hint_in = --p->notes_left > 0 ? next_note(p) : 0;
    if (c->op == OP_META_GET && (c->meta.has & META_BIT('u')) != 0) {
        return; /* it is not to count as an access */
    }
    at = (unsigned)((c->hash ^ (uint64_t)p->hints_at) % places(w));
    n = view_replicas(w->view, c->key, c->hash, replica);
    for (unsigned i = 0; i < n; i++) {
        struct link *l = peers_at(p, replica[i]);

        if (l && l->hot) {
            l->hot[at] = c->hash;
        }
    }
}

/* Sends and empties the table of a link. */
static void
link_notify(struct link *l, unsigned count)
{
    struct peer_frame f = { .type = PEER_HOT };
    char body[REPLICA_HEAT_BYTES];

    for (unsigned i = 0; i < count; i++) {
        if (l->hot[i] != 0) {
            peer_write_hash(l->hot[i], body + (size_t)f.count++ * PEER_HASH);
            l->hot[i] = 0;
        }
    }
    f.body_len = f.count * PEER_HASH;
    /* A congested link gets no hints. */
    if (f.count > 0 && l->state == LINK_UP && l->out.unsent < SENDQ_BLOCK &&
        link_send_frame(l, &f, body)) {
        metric_add(&l->peers->worker->metrics, M_HINTS_SENT, f.count);
    }
}

void
replica_heat_flush(struct peers *p, usec_t now)
{
    struct worker *w = p->worker;
    bool replicates = w->view->replicas > 1 && view_is_serving(w->view);

    if (now < p->hints_at) {
        return;
    }
    p->hints_at = now + SEND_EVERY;
    p->notes_left = replicates ? NOTES_MAX : 0;
    w->hint_in = replicates ? next_note(p) : 0;
    for (struct link *l = p->first; l && replicates; l = l->next) {
        if (l->hot) {
            link_notify(l, places(w));
        } else {
            l->hot = calloc(places(w), sizeof l->hot[0]); /* retried next time if out of memory */
        }
    }
}
