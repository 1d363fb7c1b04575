#include "node/replication/resync/parting.h"
#include "cluster/view.h"
#include "node/peer/peers.h"
#include "node/replication/resync/handoff.h"
#include "node/replication/resync/restored.h"
#include "proto/record_codec.h"
#include "store/store_replication.h"

#include <assert.h>

#define STEP_BUCKETS 2048U
#define STEP_BYTES   (256U << 10) /* of records, as if all values were wanted */
#define STEP_PAUSE   USEC_PER_MSEC
#define RETRY_PAUSE  (20 * USEC_PER_MSEC)

/* One step of the walk. */
struct step {
    struct peers *p;
    size_t bytes;
};

static bool
key_is_orphaned(const struct view *v, struct slice key, uint64_t hash)
{
    return !view_has_serving_owner(v, ring_position(v->ring, key, hash));
}

static bool
key_has_room(const struct worker *w, struct slice key)
{
    const struct pools *pools = settings_pools(w->node->settings);
    unsigned id = pools != NULL ? pools_id_of(pools, key) : POOLS_DEFAULT;

    assert(id < POOLS_IDS);
    return (w->view->parting.pools[id / 64] >> id % 64 & 1) != 0;
}

static void
record_offer(void *arg, const struct store_record *r)
{
    struct step *s = arg;
    const struct worker *w = s->p->worker;
    uint64_t hash = store_hash(r->key);
    bool must_outlast = !r->tombstone && worker_level_of(w, r->key) != WRITE_LEVEL_ONE;

    if (!must_outlast || !key_has_room(w, r->key) || !key_is_orphaned(w->view, r->key, hash)) {
        return;
    }
    if (!worker_has_value(w, r->key, hash) &&
        restored_worth(w->node, w->view, r) != START_TO_VERIFY) {
        return; /* it may be outdated */
    }
    struct link *l = peers_at(s->p, view_primary(w->view, r->key, hash));

    if (l != NULL) {
        s->bytes += RECORD_CODEC_HEAD_MAX + r->value.len;
        handoff_offer(l, r, false);
    }
}

void
parting_step(struct peers *p, usec_t now)
{
    const struct view *v = p->worker->view;
    struct parting *walk = &p->offers->parting;
    struct step s = { .p = p };

    if (!v->parting.is_due || p->offers->flight > 0 || p->worker->node->parted == v->ring_number) {
        return;
    }
    if (walk->ring_number != v->ring_number || walk->losses != p->offers->losses) {
        *walk = (struct parting){ .ring_number = v->ring_number,
                                  .losses = p->offers->losses,
                                  .next = walk->ring_number != 0 ? now + RETRY_PAUSE : now };
    }
    if (walk->has_ended) {
        atomic_store_explicit(&p->worker->node->parted, v->ring_number, memory_order_release);
        return;
    }
    if (now >= walk->next && !handoff_links_are_busy(p)) {
        for (unsigned i = 0; !walk->has_ended && i < STEP_BUCKETS && s.bytes < STEP_BYTES; i++) {
            walk->has_ended =
                store_scan_kinds(p->worker->ctx, &walk->cursor, 1, STORE_ANY, record_offer, &s);
        }
        handoff_flush(p);
        peers_finish(p);
    }
    peers_wake_by(p, walk->next > now ? walk->next : now + STEP_PAUSE);
}
