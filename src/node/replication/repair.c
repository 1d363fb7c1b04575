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

/* If the link's node is a stranger, returns the highest version of which it may have missed the
 * successor; else 0. */
static uint64_t
stranger_until(const struct link *l)
{
    const struct worker *w = l->peers->worker;
    const struct view *v = w->view;
    uint16_t primary = view_find(v, l->node);

    return primary != VIEW_NO_NODE && v->node[primary].is_stranger && v->sure_until > 0
               ? store_version_at(w->node->store, v->sure_until + VIEW_SURE_MARGIN)
               : 0;
}

/* Returns the version from which a stranger may have missed writes. One that was out may have been
 * replaced long before this node left. */
static uint64_t
stranger_from(const struct link *l)
{
    const struct worker *w = l->peers->worker;
    const struct view *v = w->view;
    uint64_t left = missed_writes_as_of(w);

    if (v->node[view_find(v, l->node)].known_as != 0 || v->split_at == 0 ||
        v->split_at == INT64_MAX) {
        return left;
    }
    uint64_t split = store_version_at(w->node->store, v->split_at - MISSED_WRITES_NOTICE);
    return split < left ? split : left;
}

uint64_t
repair_until(const struct link *l)
{
    const struct worker *w = l->peers->worker;
    uint16_t primary = view_find(w->view, l->node);
    uint64_t missed = missed_writes_until(w, primary), stranger = stranger_until(l);

    if ((w->view->node[primary].info.features & CLUSTER_OFFERS) == 0) {
        return 0;
    }
    return missed > stranger ? missed : stranger;
}

bool
repair_is_of_owned_keys(const struct link *l)
{
    const struct worker *w = l->peers->worker;

    return missed_writes_until(w, view_find(w->view, l->node)) == 0;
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

/* Returns the version from which this node's doubts apply to the value; UINT64_MAX: none do. */
static uint64_t
doubts_from(const struct link *l, const struct record *r, uint64_t hash)
{
    const struct worker *w = l->peers->worker;
    struct missed_writes_range missed;

    if (write_level_of_key(w->node->settings, r->key) == WRITE_LEVEL_QUORUM) {
        return UINT64_MAX;
    }
    /* This node lacks all other nodes' keys, so any false match would delete one. */
    if (r->version <= stranger_until(l) && view_holds(w->view, r->key, hash)) {
        return stranger_from(l);
    }
    return missed_writes_find(w, r->key, hash, &missed) && r->version < missed.until ? missed.from
                                                                                     : UINT64_MAX;
}

static void
repair_record(struct link *l, const struct record *r)
{
    struct worker *w = l->peers->worker;
    struct listed theirs = { .link = l, .key = r->key, .version = r->version };
    struct store_record probe = { .key = r->key, .version = r->version, .touches = r->touches,
                                  .ignores = STORE_DOUBTS_LEARNED };
    uint64_t hash = store_hash(r->key);

    if (r->tombstone) {
        return;
    }
    store_show(w->ctx, hash, STORE_ANY, newer_offer, &theirs);
    if (theirs.is_held) {
        return;
    }
    probe.as_of = doubts_from(l, r, hash);
    if (store_decide_handoff(w->ctx, &probe) == STORE_PURGED) {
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
