#include "node/replication/invalidation.h"
#include "cluster/view.h"
#include "node/peer/peers.h"
#include "proto/block.h"
#include "proto/record_codec.h"
#include "store/store_replication.h"

#include <stdlib.h>

#define RELAYS  2u           /* nodes that pass an invalidation on; one of them may be failing */
#define OVERDUE USEC_PER_SEC /* of a write at the latest, whatever peer_timeout is */

/* The body of a frame of REMOVALS. */
struct invalidation {
    bool is_due; /* even without keys */
    uint16_t count;
    char body[INVALIDATION_KEYS_MAX * BLOCK_NOTE];
};

bool
invalidation_send(struct link *l, const struct peer_frame *f, const char *body)
{
    return l && l->state == LINK_UP && l->out.unsent < LINK_QUEUE_MAX &&
           peers_node_can(l, CAN_REMOVALS) && link_send_frame(l, f, body);
}

bool
invalidation_send_note(struct link *l, struct removal_note key)
{
    struct peer_frame f = { .type = PEER_REMOVALS,
                            .flags = PEER_RELAYED,
                            .to = l->node,
                            .count = 1,
                            .body_len = BLOCK_NOTE };
    char body[BLOCK_NOTE];

    key.digest = peers_node_can(l, CAN_DIGESTS) ? key.digest : 0;
    entry_write_removal(&key, body);
    return invalidation_send(l, &f, body);
}

static void
invalidation_flush(struct link *l)
{
    struct peers *p = l->peers;
    struct peer_frame f = { .type = PEER_REMOVALS, .flags = PEER_RELAYED, .to = l->node };
    unsigned relays = 0, first;

    if (!l->invalidation || !l->invalidation->is_due) {
        return;
    }
    f.count = l->invalidation->count;
    f.body_len = f.count * BLOCK_NOTE;
    l->invalidation->count = 0;
    l->invalidation->is_due = false;
    first = (unsigned)rng_below(&p->rng, p->at_count);
    for (unsigned n = 0; n < p->at_count && relays < RELAYS; n++) {
        unsigned i = (first + n) % p->at_count;

        relays += p->at[i] != l && p->worker->view->node[i].state == MEMBER_ALIVE &&
                  invalidation_send(p->at[i], &f, l->invalidation->body);
    }
}

/* True if the primary that has invalidated keys here may be gone. Its last writes are reported up
 * to a timeout after the ring has changed. */
static bool
records_may_never_follow(const struct peers *p)
{
    usec_t timeout = SETTINGS_LIVE(p->worker->node->settings->cluster.peer_timeout);

    return p->invalidated_at != 0 && p->ring_since > p->invalidated_at - 2 * timeout;
}

/* The frames are in the order of their sending, so the overdue ones come first. */
static void
overdue_frames_add(struct link *l)
{
    struct peers *p = l->peers;

    for (struct request *r = l->oldest; r; r = r->newer) {
        if (r->sent_at + OVERDUE > p->worker->now) {
            peers_wake_by(p, r->sent_at + OVERDUE);
            return;
        }
        invalidation_add_frame(l, r);
    }
}

void
invalidation_step(struct peers *p)
{
    usec_t timeout = SETTINGS_LIVE(p->worker->node->settings->cluster.peer_timeout);
    bool compares = records_may_never_follow(p);

    for (struct link *l = p->first; l; l = l->next) {
        if (timeout > OVERDUE) { /* else the deadline of the frame comes first */
            overdue_frames_add(l);
        }
        invalidation_flush(l);
        l->gap |= compares ? GAP_COMPARE : 0; /* this node may be the next primary */
    }
    if (compares) {
        p->invalidated_at = 0;
        atomic_fetch_or_explicit(&p->worker->node->gap, GAP_COMPARE, memory_order_release);
    }
}

void
invalidation_add(struct link *l, const struct record *r)
{
    struct worker *w = l->peers->worker;
    /* Without its touches: the tombstone over an earlier touch would replace this record too. */
    struct removal_note key =
        store_key_note(w->node->store, r->key, store_hash(r->key), r->version);
    /* At the other levels the write has failed, and the replica has the last acknowledged one. It
     * still has to compare after a ring change if another replica may have got the write. */
    bool is_named = worker_level_of(w, r->key) == WRITE_LEVEL_ONE;
    bool has_others = w->view->replicas > 2 || w->view->next_ring_id != w->view->ring_id;

    if ((!is_named && !has_others) || !peers_node_can(l, CAN_REMOVALS)) {
        return;
    }
    l->invalidation = l->invalidation ? l->invalidation : calloc(1, sizeof *l->invalidation);
    if (!l->invalidation) {
        metric_add(&w->metrics, M_MALLOC_FAILS, 1);
        return;
    }
    l->invalidation->is_due = true;
    if (is_named) {
        key.digest = peers_node_can(l, CAN_DIGESTS) ? key.digest : 0;
        entry_write_removal(&key,
                            l->invalidation->body + (size_t)l->invalidation->count++ * BLOCK_NOTE);
    }
    if (l->invalidation->count == INVALIDATION_KEYS_MAX) {
        invalidation_flush(l);
    }
    l->peers->due = w->now;
}

void
invalidation_add_frame(struct link *l, struct request *frame)
{
    struct slice rest = request_records(frame);
    struct record r;

    if (frame->is_overdue) {
        return;
    }
    frame->is_overdue = true;
    for (uint16_t i = 0; i < frame->count && record_codec_read(&rest, &r) == PEER_OK; i++) {
        if (!record_is_miss(&r)) {
            invalidation_add(l, &r);
        }
    }
}
