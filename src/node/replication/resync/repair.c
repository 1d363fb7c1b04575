#include "node/replication/resync/repair.h"
#include "cluster/view_quorum.h"
#include "node/peer/peers.h"
#include "node/replication/invalidation.h"
#include "node/replication/missed_writes.h"
#include "node/replication/quorum.h"
#include "node/replication/resync/handoff.h"
#include "node/replication/resync/restored.h"
#include "proto/record_codec.h"
#include "store/store_replication.h"
#include "store/touch_rank.h"

#include <assert.h>

#define SAME_MOMENT USEC_PER_SEC /* nodes that went down this close have seen the same writes */

/* A value of the listed node. */
struct listed {
    struct link *lister;
    struct link *primary;
    struct slice key;
    uint64_t     version;
    uint32_t     touches;
    bool         is_held; /* this node has a record of the key, other than an older tombstone */
};

/* Returns the highest version that may be outdated on a node that is behind, or 0. */
static uint64_t
lag_until(const struct worker *w)
{
    const struct view *v = w->view;

    return v->lag != VIEW_LAG_NONE && v->sure_until > 0 &&
                   !store_is_lone(w->node->store, STORE_LONE_YIELDS)
               ? store_version_at(w->node->store, v->sure_until + VIEW_SURE_MARGIN)
               : 0;
}

/* Returns the version from which such a node may have missed writes. One that was out may have been
 * replaced long before this node left. */
static uint64_t
lag_from(const struct worker *w)
{
    const struct view *v = w->view;
    uint64_t left = missed_writes_as_of(w);

    if (!v->lags_since_split || v->split_at == 0 || v->split_at == INT64_MAX) {
        return left;
    }
    uint64_t split = store_version_at(w->node->store, missed_writes_began(w->node, v->split_at));
    return split < left ? split : left;
}

uint64_t
repair_until(const struct link *l)
{
    const struct worker *w = l->peers->worker;
    uint64_t missed = missed_writes_until(w, view_find(w->view, l->node)), lag = lag_until(w);

    /* What a node has written on its own outdates no record of the cluster that it joins. */
    if (!peers_node_can(l, CAN_OFFERS) || store_is_lone(w->node->store, STORE_LONE_YIELDS)) {
        return 0;
    }
    return missed > lag ? missed : lag;
}

bool
repair_needs_records(const struct worker *w)
{
    return lag_until(w) != 0 && store_unverified(w->node->store) > 0;
}

bool
repair_needs_record(const struct worker *w, const struct store_record *r, uint64_t hash)
{
    assert(w->view->lag != VIEW_LAG_NONE);
    return touch_last_change(r->version, r->touches, UINT64_MAX) >= lag_from(w) &&
           (w->view->lag != VIEW_LAG_NOTED || missed_writes_has_key(w, hash));
}

bool
repair_is_of_owned_keys(const struct link *l)
{
    const struct worker *w = l->peers->worker;

    return missed_writes_until(w, view_find(w->view, l->node)) == 0 &&
           !view_quorum_has_any(w->view->former);
}

bool
repair_spares(const struct worker *w, struct slice key, uint64_t hash, uint64_t until)
{
    return worker_level_of(w, key) == WRITE_LEVEL_QUORUM &&
           quorum_was_complete(w, key, hash, until, VIEW_SURE_MARGIN + SAME_MOMENT);
}

static void
tombstone_offer(const struct listed *theirs)
{
    struct store_record r =
        store_tombstone_over(theirs->primary->peers->worker->ctx, theirs->key, theirs->version);

    handoff_offer(theirs->primary, &r, true);
}

static void
newer_offer(void *arg, const struct store_record *r)
{
    struct listed *theirs = arg;
    const struct worker *w = theirs->primary->peers->worker;

    if (!slice_eq(r->key, theirs->key)) {
        return;
    }
    theirs->is_held = !r->tombstone || r->version >= theirs->version;
    /* A page of large values would overflow the link. The handoff replaces their tombstones. A key
     * above level one must not miss meanwhile, so its primary has to ask for the value. */
    bool is_large = r->pinned || r->place != 0;
    enum start_worth worth = restored_worth(w->node, w->view, r);
    bool is_outdated = worth != START_TO_VERIFY;
    bool is_touched = r->version == theirs->version && r->touches > theirs->touches;

    if (r->version > theirs->version + 1 &&
        (is_outdated || (is_large && worker_level_of(w, r->key) == WRITE_LEVEL_ONE))) {
        tombstone_offer(theirs);
    } else if (worth == START_HIDDEN && is_touched) { /* it may be evicted before its offer */
        (void)invalidation_send_note(theirs->lister,
                                     store_record_note(w->node->store, store_hash(r->key), r));
    } else if (is_outdated) {
        return;
    } else if (r->version > theirs->version) {
        handoff_offer(theirs->primary, r, !is_large);
    } else if (is_touched) {
        handoff_offer(theirs->primary, r, false);
    }
}

/* True if a member was out while this node served, and so lacked writes even at level all. */
static bool
member_was_out(const struct view *v)
{
    for (uint16_t i = 0; i < v->count; i++) {
        const struct view_node *n = &v->node[i];

        if (i != v->self && n->info.weight > 0 && n->known_as == 0 && !n->has_served) {
            return true;
        }
    }
    return false;
}

/* True if another owner of the key has had every write of it that this node has got from other
 * nodes. A node that is behind has then had its value judged there. */
static bool
owner_has_judged(const struct worker *w, struct slice key, uint64_t hash)
{
    const struct view *v = w->view;
    enum write_level level = worker_level_of(w, key);
    uint16_t primary = view_primary(v, key, hash), owner[CLUSTER_OWNERS_MAX];
    unsigned count = ring_owners(v->ring, key, hash, owner);

    if (primary == VIEW_NO_NODE || primary == v->self) {
        return false;
    }
    if (v->next == v->ring && v->node[primary].is_unchanged && count > 0 && owner[0] == primary) {
        return level != WRITE_LEVEL_QUORUM;
    }
    for (unsigned i = 0; level != WRITE_LEVEL_QUORUM && i < count; i++) {
        const struct view_node *n = &v->node[owner[i]];

        if (owner[i] != v->self && n->serving && !n->is_behind &&
            restored_has_owner(w, n->info.id, key, hash)) {
            return true;
        }
    }
    for (unsigned i = 0; level == WRITE_LEVEL_ALL && i < count; i++) {
        const struct view_node *n = &v->node[owner[i]];

        /* A node that has returned counts as behind for some seconds after "in sync". */
        if (owner[i] != v->self && n->serving && (!n->is_behind || n->has_served)) {
            /* If it has replaced this node, it has only what the other replicas had. */
            return v->next == v->ring || !member_was_out(v);
        }
    }
    return false;
}

/* True if an earlier round of this resync has repaired the key. The copies that this node has since
 * declined or evicted would cast doubt on the very values that they are copies of. */
static bool
key_is_repaired(const struct worker *w, struct slice key)
{
    return w->view->has_repaired ||
           (w->view->part == VIEW_PART_REST && worker_level_of(w, key) != WRITE_LEVEL_ONE);
}

/* True if a node that is behind may have brought the value, and this node may have seen a later. */
static bool
value_may_lag(const struct worker *w, const struct record *r, uint64_t hash)
{
    /* In a drain, the new owners have got this node's records and notes. */
    if (r->version > lag_until(w) || w->view->has_drained) {
        return false;
    }
    if (key_is_repaired(w, r->key) || owner_has_judged(w, r->key, hash)) {
        return false;
    }
    if (w->view->lag == VIEW_LAG_NOTED) {
        return missed_writes_has_key(w, hash);
    }
    /* This node lacks all other nodes' keys, so any false match would delete one. */
    return view_holds(w->view, r->key, hash) ||
           view_quorum_has(w->view->former, view_quorum_group(w->view, r->key, hash));
}

/* Returns the version from which this node may have seen such a later value. */
static uint64_t
key_lag_from(const struct worker *w, struct slice key, uint64_t hash)
{
    struct missed_writes_range missed;
    uint64_t from = lag_from(w);

    if (w->view->former_since == 0 || view_holds(w->view, key, hash)) {
        return from;
    }
    uint64_t since = store_version_at(w->node->store, w->view->former_since - VIEW_SURE_MARGIN);

    if (missed_writes_find(w, key, hash, &missed) && missed.from < since) {
        since = missed.from;
    }
    return since > from ? since : from;
}

/* Sets which of this node's doubts apply to the value. */
static void
doubts_select(const struct worker *w, const struct record *r, uint64_t hash,
              struct store_record *probe)
{
    struct missed_writes_range missed;

    probe->as_of = UINT64_MAX;
    probe->ignores = STORE_DOUBTS_LEARNED;
    if (worker_level_of(w, r->key) == WRITE_LEVEL_QUORUM) {
        /* If this node has had the value, and lacks the key, then the key itself was removed. */
        if (value_may_lag(w, r, hash) && quorum_had_write(w, r->key, hash, r->version)) {
            probe->as_of = lag_from(w);
            probe->ignores = 0;
        }
    } else if (value_may_lag(w, r, hash)) {
        probe->as_of = key_lag_from(w, r->key, hash);
    } else if (missed_writes_find(w, r->key, hash, &missed) && r->version < missed.until) {
        probe->as_of = missed.from;
    }
}

bool
repair_declines(const struct worker *w, const struct record *r)
{
    struct store_record probe = { .key = r->key, .version = r->version, .touches = r->touches };
    uint64_t hash = store_hash(r->key);

    assert(w->view->lag != VIEW_LAG_NONE);
    if (r->tombstone || !value_may_lag(w, r, hash)) {
        return false;
    }
    doubts_select(w, r, hash, &probe);
    return store_decide_handoff(w->ctx, &probe) == STORE_PURGED;
}

bool
repair_refute(struct worker *w, const struct store_record *r)
{
    uint64_t hash = store_hash(r->key);

    if (r->tombstone || !w->view || !store_knows_newer(w->node->store, hash, r)) {
        return false;
    }
    uint16_t primary = view_primary(w->view, r->key, hash);
    struct listed theirs = { .primary = peers_at(w->peers, primary), .key = r->key,
                             .version = r->version };

    if (primary == VIEW_NO_NODE || !member_can(&w->view->node[primary].info, CAN_OFFERS)) {
        return false;
    }
    /* The stored tombstone repeats a lost offer. A full store may evict it before the next walk. */
    store_offer_tombstone(w->ctx, store_tombstone_over(w->ctx, r->key, r->version));
    if (theirs.primary) {
        tombstone_offer(&theirs);
    }
    metric_add(&w->metrics, M_OUTDATED_DELETIONS, 1);
    return true;
}

/* listed_ms: the time of day of the list. */
static void
repair_record(struct link *l, const struct record *r, int64_t listed_ms)
{
    struct worker *w = l->peers->worker;
    uint64_t hash = store_hash(r->key);
    uint16_t primary = view_primary(w->view, r->key, hash);
    struct listed theirs = { .lister = l, .primary = peers_at(l->peers, primary), .key = r->key,
                             .version = r->version, .touches = r->touches };
    struct store_record probe = { .key = r->key, .version = r->version, .touches = r->touches };
    struct removal_note touch;

    if (r->tombstone || !theirs.primary || !member_can(&w->view->node[primary].info, CAN_OFFERS)) {
        return;
    }
    store_show(w->ctx, hash, STORE_ANY, newer_offer, &theirs);
    /* A touch comes without its value, so it leaves a note here. It may have overtaken the list,
     * and a tombstone would delete the touched value too. */
    int64_t since_ms = listed_ms - SAME_MOMENT / USEC_PER_MSEC;

    if (theirs.is_held || store_knows_later_touch(w->node->store, &probe, since_ms, &touch)) {
        return;
    }
    if (touch.version != 0 && invalidation_send_note(l, touch)) {
        return; /* that node drops its own copy */
    }
    doubts_select(w, r, hash, &probe);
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
        repair_record(l, &r, page.now_ms);
    }
    handoff_flush(l->peers);
    return count == f->count && body.len == 0;
}
