#include "node/replication/repair.h"
#include "cluster/view.h"
#include "node/peer/peers.h"
#include "node/replication/handoff.h"
#include "node/replication/missed_writes.h"
#include "proto/record_codec.h"
#include "store/store_replication.h"

/* A value of the primary. */
struct listed {
    struct link *link;
    struct slice key;
    uint64_t     version;
    bool         is_held; /* this node has a record of the key */
};

uint64_t
repair_until(const struct link *l)
{
    const struct worker *w = l->peers->worker;
    uint16_t primary = view_find(w->view, l->node);

    return w->view->node[primary].info.features & CLUSTER_OFFERS ? missed_writes_until(w, primary)
                                                                 : 0;
}

static void
tombstone_offer(const struct listed *theirs)
{
    struct store_record r =
        store_tombstone_over(theirs->link->peers->worker->ctx, theirs->key, theirs->version);

    handoff_offer(theirs->link, &r);
}

static void
newer_offer(void *arg, const struct store_record *r, uint8_t class_id)
{
    struct listed *theirs = arg;

    (void)class_id;
    if (!slice_eq(r->key, theirs->key)) {
        return;
    }
    theirs->is_held = true;
    /* A page of large values would overflow the link. The handoff replaces their tombstones. */
    if (r->pinned && r->version > theirs->version + 1) {
        tombstone_offer(theirs);
    } else if (r->version > theirs->version) {
        handoff_offer(theirs->link, r);
    }
}

static void
repair_record(struct link *l, const struct record *r)
{
    struct worker *w = l->peers->worker;
    struct listed theirs = { .link = l, .key = r->key, .version = r->version };
    struct store_record probe = { .key = r->key, .version = r->version, .own_floor = true };
    struct missed_writes_range missed;
    uint64_t hash = store_hash(r->key);

    if (r->tombstone || !missed_writes_find(w, r->key, hash, &missed) ||
        r->version >= missed.until) {
        return;
    }
    store_show(w->ctx, hash, STORE_ANY, newer_offer, &theirs);
    probe.as_of = missed.from;
    if (!theirs.is_held && store_decide_handoff(w->ctx, &probe) == STORE_PURGED) {
        metric_add(&w->metrics, M_REPAIR_DELETIONS, 1);
        tombstone_offer(&theirs);
    }
}

bool
repair_on_records(struct link *l, const struct peer_frame *f, struct slice body)
{
    struct peer_page page;
    struct record r;
    uint16_t count = 0;

    if (peer_read_page(&body, &page) != PEER_OK) {
        return false;
    }
    for (; count < f->count && record_codec_read(&body, &r) == PEER_OK; count++) {
        repair_record(l, &r);
    }
    handoff_flush(l);
    return count == f->count && body.len == 0;
}
