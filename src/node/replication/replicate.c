#include "node/replication/replicate.h"
#include "cluster/view_quorum.h"
#include "node/core/overload_log.h"
#include "node/peer/peers.h"
#include "node/replication/copies/copy_role.h"
#include "node/replication/copies/key_heat.h"
#include "node/replication/frame_values.h"
#include "node/replication/invalidation.h"
#include "node/replication/missed_writes.h"
#include "node/replication/replica_wait.h"
#include "node/replication/record_drop.h"
#include "node/replication/request_dedup.h"
#include "node/replication/resync/handoff.h"
#include "node/replication/resync/stand_in.h"
#include "node/wal/record_convert.h"
#include "node/wal/wal_buffer.h"
#include "proto/record_codec.h"

#include <assert.h>

#define TOUCH_VALUE_MIN   64u /* bytes; a shorter value goes with its touch */
#define PREFERRED_READS   2u
#define RELAYS_UNREAD_MAX 16u

/* -- sending ----------------------------------------------------------------------------------- */

struct request *
replicate_frame_new(struct link *l)
{
    struct peers *p = l->peers;
    struct request *r = peers_request_new(p);

    if (!r) {
        return NULL;
    }
    r->block = sendq_block(&p->pool);
    r->link = l;
    if (!r->block) {
        peers_request_free(p, r);
        return NULL;
    }
    r->kind = REQUEST_RECORDS;
    r->held_replies = NULL;
    r->values = NULL;
    r->gap = 0;
    r->has_relays = r->is_emptied = r->is_overdue = false;
    r->len = PEER_HEADER;
    r->missing = 1;
    return r;
}

size_t
replicate_record_bytes(const struct record *r)
{
    return RECORD_CODEC_HEAD_MAX + (r->known || r->value.len > PEER_INLINE_MAX ? 0 : r->value.len);
}

bool
replicate_frame_put(struct request *frame, struct record *r, struct item *pinned)
{
    struct worker *w = frame->peers->worker;
    size_t inlined = replicate_record_bytes(r) - RECORD_CODEC_HEAD_MAX;
    char *out = frame->block->bytes + frame->len;

    if (pinned && inlined == 0) {
        store_pin(w->ctx, pinned);
        if (!bulkq_add(&frame->link->bulk, w->ctx, frame->id, frame->count, pinned)) {
            return false;
        }
        /* An offer is not resent. A frame that lacks one of its values cannot be resent either. */
        if (frame->kind == REQUEST_RECORDS && (frame->values || !frame->in_parts) &&
            !frame_values_add(frame, pinned)) {
            frame_values_drop(frame);
        }
        frame->in_parts = true;
    } else if (pinned) {
        r->value.ptr = ""; /* inline, but not contiguous: copied below */
    }
    frame->len += (uint32_t)record_codec_write(r, out);
    out = frame->block->bytes + frame->len;
    if (inlined > 0 && pinned) {
        store_read_value(w->node->store, pinned, out);
        r->value.ptr = NULL;
    } else if (inlined > 0) {
        memcpy(out, r->value.ptr, inlined);
    }
    frame->len += (uint32_t)inlined;
    frame->count++;
    return true;
}

/* Returns the link's open frame with room for n more bytes; NULL if out of memory. */
static struct request *
frame_open(struct link *l, size_t n)
{
    struct peers *p = l->peers;
    struct request *r = l->copying;

    if (r && r->len + n <= SENDQ_BLOCK && r->count < UINT16_MAX) {
        return r;
    }
    replicate_flush(l);
    r = replicate_frame_new(l);
    if (!r) {
        return NULL;
    }
    const struct view_node *to = peers_node_of(l);

    r->len += (uint32_t)peer_write_records_head(worker_wall_ms(p->worker), to ? to->entry_stamp : 0,
                                                r->block->bytes + r->len);
    l->copying = r;
    peers_mark_open(p, l);
    return r;
}

/* Adds the record to the link's frame. Returns false if the replica will miss it. */
static bool
frame_add(struct link *l, struct record *r, struct item *pinned)
{
    /* Long values count too: they stay pinned until sent, even under memory pressure. */
    return l->out.unsent + l->bulk.bytes < LINK_QUEUE_MAX && link_has_room(l, l->peers->worker) &&
           frame_open(l, replicate_record_bytes(r)) && replicate_frame_put(l->copying, r, pinned);
}

bool
replicate_to_link(struct link *l, const struct store_record *record)
{
    struct record r = record_convert_to_wire(l->peers->worker->node->store, record);

    return frame_add(l, &r, record->pinned);
}

/* Records a frame that the reply may have to wait for. */
static void
told_add(struct exec_ctx *x, struct request *frame)
{
    struct exec_acks *t = &x->acks;

    for (unsigned i = 0; i < t->count; i++) {
        if (t->frame[i] == frame) {
            return;
        }
    }
    if (t->count == VIEW_REPLICAS_MAX) {
        t->missed = true; /* removals for lack of memory belong to no command, and add up */
        return;
    }
    t->frame[t->count++] = frame;
}

/* Notes that the replica misses the record. */
static void
record_miss(struct link *l, const struct view_node *n, const struct record *r)
{
    l->gap |= GAP_MISSED; /* even if it does not serve: it may be alive and in resync */
    missed_writes_add(l->peers->worker, r,
                      view_node_is_out(n) ? MISSED_WRITES_APART : MISSED_WRITES_DROPPED);
    if (!view_node_is_out(n)) {
        invalidation_add(l, r);
    }
}

/* True if the reply to a write does not wait for a demoted replica. At level quorum, the replicas
 * that serve have to be a majority by themselves. */
static bool
demoted_is_skipped(const struct exec_ctx *x, struct slice key)
{
    const struct view *v = x->worker->view;
    uint16_t owner[CLUSTER_OWNERS_MAX];
    unsigned serving = 0;

    if (x->acks.level != WRITE_LEVEL_QUORUM) {
        return true;
    }
    for (unsigned n = ring_owners(v->ring, key, store_hash(key), owner); n-- > 0;) {
        serving += v->node[owner[n]].serving && v->node[owner[n]].state < MEMBER_DEAD;
    }
    return 2 * serving > view_quorum_replicas(v);
}

/* Counts a copy at level one. Returns true if the reply is to wait for it, because the replica is
 * behind. */
static bool
copy_is_paced(const struct exec_ctx *x, struct link *l, const struct view_node *n,
              const struct record *r)
{
    size_t bytes = r->known ? 0 : r->value.len < FLOW_WINDOW_MAX ? r->value.len : FLOW_WINDOW_MAX;
    bool is_behind = !flow_window_has_room(&l->copies) ||
                     (x->worker->buffers.links != BUFFER_AMPLE && link_is_slow(l));

    link_charge(l->copying, &l->copies,
                (struct flow_window_charge){ FLOW_WINDOW_COMMAND + (uint32_t)bytes, 0 });
    if (!is_behind || !link_sets_pace(l, n)) {
        return false;
    }
    if (l->oldest && x->worker->now - l->oldest->sent_at > FLOW_WINDOW_TARGET) {
        overload_log_add(x->client, FLOW_WINDOW_COMMAND + (uint32_t)bytes, l->node, true, false);
    }
    l->has_paced = true;
    return true;
}

/* Sends the record to one current or future replica.  A known one has its value all the same,
 * unless that is on flash. */
static void
send_to_replica(struct exec_ctx *x, uint16_t target, const struct record *written,
                struct item *pinned, bool is_next)
{
    struct worker *w = x->worker;
    const struct view_node *n = &w->view->node[target];
    struct link *l = peers_at(w->peers, target);
    struct record r = *written;

    if (!l) {
        return;
    }
    if (__builtin_expect(r.known, 0)) {
        r.known = member_can(&n->info, CAN_TOUCHES) || (!pinned && !r.value.ptr);
        r.value.ptr = r.known ? NULL : r.value.ptr;
    }
    if (x->acks.level == WRITE_LEVEL_ONE && !r.tombstone &&
        (r.heat == RECORD_HEAT_MAX || l->is_full || (n->info.features & CLUSTER_PARTIAL))) {
        copy_role_adapt_write(w->node, w->view, target, &r,
                              (struct copy_role_replica){ l->is_full, is_next });
    }
    if (view_node_is_out(n) || !frame_add(l, &r, r.known ? NULL : pinned)) {
        record_miss(l, n, &r);
        x->acks.missed = x->acks.missed || n->serving;
        return;
    }
    w->peers->crowded_at = link_is_crowded(l) ? w->now : w->peers->crowded_at;
    if (x->acks.level == WRITE_LEVEL_ONE ? copy_is_paced(x, l, n, &r)
                                         : !(n->is_demoted && demoted_is_skipped(x, r.key))) {
        told_add(x, l->copying);
    }
    metric_add(&w->metrics, M_COPIES_SENT, 1);
}

static void
send_to_replicas(struct exec_ctx *x, const struct store_txn *t, const struct store_record *record,
                 bool is_touch)
{
    struct worker *w = x->worker;
    struct record r = record_convert_to_wire(w->node->store, record);
    uint16_t target[VIEW_REPLICAS_MAX];
    unsigned n = view_replicas(w->view, t->key, t->hash, target);

    if (regions_travel(w->node) && x->acks.origin != EXEC_OF_REGION &&
        regions_queue_change(w, record, x->acks.origin == EXEC_OF_MISS)) {
        struct region_entry delete = { .step = REGION_STEP_DELETE };

        replicate_delete_for_regions(w, delete, t->key, t->key);
    }
    r.request = x->request;
    r.known = is_touch;
    if (r.request != 0) {
        request_dedup_add(w->node->requests, &r, w->now);
    }
    if (w->view->stand_in.absent != 0) {
        stand_in_note_write(w, t->key, t->hash);
    }
    for (unsigned i = 0, sent = 0; i < n; i++) {
        if (target[i] != w->view->self) {
            send_to_replica(x, target[i], &r, record->pinned, sent == 0);
            sent += !view_node_is_out(&w->view->node[target[i]]);
        }
    }
    if (x->acks.level == WRITE_LEVEL_QUORUM && x->acks.count == 0 &&
        view_quorum_replicas(w->view) > 1) {
        x->acks.missed = true; /* the only other replica does not serve, and its queue is full */
    }
}

/* Gives a new item the rank that its key has earned before an eviction or expiry. That regains
 * hits which copies cost. A key with a higher level than the default counts as read already. */
static void
item_rank(const struct exec_ctx *x, struct store_txn *t)
{
    const struct node *n = x->worker->node;
    unsigned reads = store_is_full(n->store) ? key_heat_grade(n->heat, t->hash) : 0;

    if (x->acks.level > (enum write_level)SETTINGS_LIVE(n->settings->cluster.write_level) &&
        reads < PREFERRED_READS &&
        (x->acks.origin != EXEC_OF_REGION ||
         worker_level_of(x->worker, t->key) != WRITE_LEVEL_ONE)) {
        reads = PREFERRED_READS;
    }
    if (reads > 0) {
        store_recall_reads(t, reads);
    }
}

/* only_expiry: the transaction has changed nothing else, unless the item has marks. */
static inline void
change_send(struct exec_ctx *x, struct store_txn *t, bool only_expiry)
{
    struct worker *w = x->worker;
    struct wal_buffer *j = w->node->wal;
    struct store_record r;

    if (w->view) {
        item_rank(x, t);
    }
    if ((j && !w->view && wal_buffer_put_plain(j, w->index, t)) || !store_txn_record(t, &r)) {
        store_unlock(t);
        return;
    }
    bool is_touch = r.place != 0 || (only_expiry && r.touches != 0 && !r.stale && !r.win_sent &&
                                     r.value.len >= TOUCH_VALUE_MIN);

    if (j && is_touch) { /* under the lock, so that the log has a key's changes in order */
        wal_buffer_put_touch(j, w->index, w->ctx, &r);
    } else if (j) {
        wal_buffer_put(j, w->index, w->ctx, &r);
    }
    if (w->view && !r.pinned) { /* the value is valid only while the key is locked */
        send_to_replicas(x, t, &r, is_touch);
    }
    store_unlock(t);
    if (r.pinned) {
        if (w->view) {
            send_to_replicas(x, t, &r, is_touch);
        }
        store_unpin(w->ctx, r.pinned);
    }
}

void
replicate_change(struct exec_ctx *x, struct store_txn *t)
{
    change_send(x, t, false);
}

void
replicate_touch(struct exec_ctx *x, struct store_txn *t)
{
    change_send(x, t, true);
}

void
replicate_record(struct exec_ctx *x, struct store_txn *t, const struct store_record *r)
{
    struct worker *w = x->worker;

    if (w->node->wal) { /* an evicted record may still lie in the log */
        wal_buffer_put(w->node->wal, w->index, w->ctx, r);
    }
    if (w->view) {
        send_to_replicas(x, t, r, false);
    }
    store_unlock(t);
}

/* Deletes a key that is absent here. Only replicas that have it store a tombstone. */
static void
replicate_absence(struct exec_ctx *x, struct store_txn *t)
{
    struct store_record r;

    if (store_txn_absent_record(t, &r)) {
        replicate_record(x, t, &r);
    } else {
        store_unlock(t);
    }
}

void
replicate_delete(struct exec_ctx *x, struct store_txn *t)
{
    const struct worker *w = x->worker;

    if (w->view && w->view->keeps_deletions && !t->old && !t->changed) {
        uint64_t request = x->request;

        store_remove(t); /* a node that is away may have the key */
        x->request = 0;  /* a retry must not be answered with DELETED */
        replicate_change(x, t);
        x->request = request;
    } else {
        replicate_absence(x, t);
    }
}

bool
replicate_spares_hidden(const struct worker *w)
{
    const struct view *v = w->view;

    return v != NULL && (v->has_hider || v->restored.awaits_offers ||
                         view_restored_has_doubts(&v->restored));
}

/* Notes the miss here and at the replicas, and unlocks the key. A replica that cannot take the
 * note gets it with its next comparison. */
static void
miss_share(struct worker *w, struct store_txn *t)
{
    struct record r = { .key = t->key,
                        .version = store_txn_miss_version(t),
                        .tombstone = true,
                        .only_over = true,
                        .win_sent = true };
    uint16_t target[VIEW_REPLICAS_MAX];

    assert(!t->old && !t->changed);
    record_drop_note_miss(w, &r);
    for (unsigned n = view_replicas(w->view, t->key, t->hash, target); n-- > 0;) {
        const struct view_node *replica = &w->view->node[target[n]];
        struct link *l = peers_at(w->peers, target[n]);

        if (l && !view_node_is_out(replica) && member_can(&replica->info, CAN_MISSES)) {
            (void)frame_add(l, &r, NULL);
        }
    }
    store_unlock(t);
}

/* True if a replica knows takeovers, but can refuse their copies only after a delete. */
static bool
replica_needs_delete(const struct view *v, const struct store_txn *t)
{
    uint16_t target[VIEW_REPLICAS_MAX];
    bool ret = false;

    for (unsigned n = view_replicas(v, t->key, t->hash, target); n-- > 0;) {
        const struct view_node *replica = &v->node[target[n]];

        ret |= !view_node_is_out(replica) && member_can(&replica->info, CAN_REGIONS) &&
               !member_can(&replica->info, CAN_MISSES);
    }
    return ret;
}

/* True if the miss has to remove the values that other nodes may have. */
static bool
miss_deletes(const struct exec_ctx *x, const struct store_txn *t, bool ends_key)
{
    const struct worker *w = x->worker;
    bool is_owner = view_lacks(w->view, w->view->self, t->key, t->hash, true);

    /* The client of such a retry hears of an unknown outcome, and a replica may have its result. */
    if (x->acks.is_retry && x->acks.level == WRITE_LEVEL_QUORUM) {
        return false;
    }
    if (ends_key) {
        return is_owner || regions_travel(w->node);
    }
    /* An owner that has never been full has evicted no key that a replica may have kept. */
    bool may_have_evicted = store_has_been_full(w->node->store);
    /* A delete would outrank the writes of the other side, or of another region. */
    bool may_lack_writes = w->view->minority || regions_carry(w->node, t->key, POOL_REGIONS_WRITES);

    return is_owner && !may_lack_writes && (may_have_evicted || replica_needs_delete(w->view, t));
}

void
replicate_miss(struct exec_ctx *x, struct store_txn *t, bool ends_key)
{
    struct exec_ctx unawaited;

    if (!x->worker->view) {
        store_unlock(t);
    } else if (miss_deletes(x, t, ends_key)) {
        exec_ctx_init(&unawaited, x->client);
        unawaited.acks.origin = ends_key ? EXEC_OF_CLIENT : EXEC_OF_MISS;
        replicate_delete(&unawaited, t);
    } else {
        miss_share(x->worker, t);
    }
}

void
replicate_relay(struct worker *w, const struct store_record *record, uint16_t skipped)
{
    struct record r = record_convert_to_wire(w->node->store, record);
    uint16_t target[VIEW_REPLICAS_MAX];
    unsigned n = view_replicas(w->view, record->key, store_hash(record->key), target);

    r.heat = r.heat < RECORD_HEAT_MAX ? r.heat : RECORD_HEAT_MAX - 1; /* it has not proved hot */
    for (unsigned i = 0; i < n; i++) {
        struct link *l = target[i] != skipped ? peers_at(w->peers, target[i]) : NULL;

        r.is_new = record->is_new && member_can(&w->view->node[target[i]].info, CAN_AGES);
        if (l &&
            (view_node_is_out(&w->view->node[target[i]]) || !frame_add(l, &r, record->pinned))) {
            record_miss(l, &w->view->node[target[i]], &r);
        } else if (l && !l->copying->has_relays) {
            l->copying->has_relays = true;
            l->relays++;
        }
    }
}

bool
replicate_has_backlog(const struct worker *w)
{
    if (w->peers->relays_unread > RELAYS_UNREAD_MAX) {
        return true;
    }
    for (const struct link *l = w->peers->first; l; l = l->next) {
        if (l->relays > 0 && l->state == LINK_UP &&
            l->out.unsent + l->bulk.bytes > LINK_QUEUE_MAX / 4) {
            return true;
        }
    }
    return false;
}

/* True if a node that has missed writes may be about to take over. Its report is queued even
 * without a connection, so that the barrier before the takeover waits for it. */
static bool
gap_is_urgent(const struct link *l)
{
    const struct view_node *n = (l->gap & GAP_MISSED) && !l->is_gone ? peers_node_of(l) : NULL;

    return n && !l->oldest && !n->serving && !view_node_is_out(n);
}

void
replicate_report_gap(struct link *l)
{
    if (l->gap && (l->state == LINK_UP || gap_is_urgent(l)) && !l->copying && frame_open(l, 0)) {
        replicate_flush(l);
    }
}

void
replicate_hand_over(struct link *l)
{
    uint8_t gap = l->gap;

    for (const struct request *r = l->first; r; r = r->next) {
        if (r->kind == REQUEST_RECORDS) {
            gap |= r->gap;
            missed_writes_add_frame(r, MISSED_WRITES_APART); /* it may yet be refused */
        }
    }
    if (gap) {
        atomic_fetch_or_explicit(&l->peers->worker->node->gap, gap, memory_order_release);
    }
}

void
replicate_flush(struct link *l)
{
    struct request *r = l->copying;
    const struct worker *w = l->peers->worker;
    struct peer_frame f = { .type = PEER_RECORDS };

    if (!r) {
        return;
    }
    l->copying = NULL;
    f.flags = (uint8_t)((l->gap ? PEER_GAP : 0) | (l->gap == GAP_COMPARE ? PEER_COMPARE : 0) |
                        (r->has_relays ? PEER_RELAYED : 0));
    f.body_len = r->len - PEER_HEADER;
    f.id = r->id;
    f.ring = w->view->ring_digest;
    f.count = r->count;
    r->deadline = w->now + SETTINGS_LIVE(w->node->settings->cluster.peer_timeout);
    r->gap = l->gap;
    l->gap = 0;
    peers_copies_sent(l->peers, r);
    link_send_block(l, r, &f);
}

/* -- acknowledgements -------------------------------------------------------------------------- */

/* Completes and frees a frame that was removed from its link. */
static void
frame_end(struct request *r, enum replica_wait_end end)
{
    r->link->relays -= r->has_relays;
    frame_values_drop(r);
    replica_wait_acked(r, end);
    peers_copies_over(r->peers, r);
    peers_request_free(r->peers, r);
}

/* Notes that the replica misses the frame's records. */
static void
frame_miss(struct link *l, struct request *r, bool is_here, bool serves)
{
    l->gap |= GAP_MISSED;
    missed_writes_add_frame(r, is_here ? MISSED_WRITES_DROPPED : MISSED_WRITES_APART);
    if (is_here) {
        invalidation_add_frame(l, r);
    }
    if (serves && r->ring_number != l->peers->worker->view->ring_number) {
        replicate_hand_over(l);
    }
}

/* Removes the records. The writes fail if the replica answers, and succeed if it has died. */
static void
frame_empty(struct request *r)
{
    struct peer_frame f = { .type = PEER_RECORDS, .id = r->id, .body_len = PEER_RECORDS_HEAD,
                            .ring = r->peers->worker->view->ring_digest };

    peer_write_header(&f, r->block->bytes + r->at);
    r->len = PEER_HEADER + PEER_RECORDS_HEAD;
    r->count = 0;
    r->gap = 0;
    r->in_parts = false;
    r->is_emptied = true;
    frame_values_drop(r);
}

void
replicate_resend(struct link *l, struct request *r)
{
    const struct view_node *n = peers_node_of(l);
    bool is_here = !l->is_gone && n && !view_node_is_out(n);

    if (r->kind == REQUEST_OFFER) {
        handoff_lost(r);
        return;
    }
    /* The receiver converts expiry times by the time in the head, so refresh it. */
    peer_write_records_now(worker_wall_ms(l->peers->worker),
                           r->block->bytes + r->at + PEER_HEADER);
    if (is_here && r->in_parts && !frame_values_resend(l, r)) {
        frame_miss(l, r, true, n->serving);
        frame_empty(r);
    }
    if (is_here && l->out.unsent < LINK_QUEUE_MAX && link_send_again(l, r)) {
        return;
    }
    frame_miss(l, r, is_here, is_here && n->serving);
    frame_end(r, is_here ? REPLICA_FAILED : REPLICA_DEAD);
}

void
replicate_expire(struct link *l, struct request *r, usec_t now)
{
    usec_t timeout = SETTINGS_LIVE(l->peers->worker->node->settings->cluster.peer_timeout);
    bool is_held = network_pause_holds_link(l);

    if (!is_held) {
        replica_wait_acked(r, REPLICA_FAILED); /* the replica may still apply it */
        frame_values_drop(r);                  /* pinned items cannot be evicted */
    }
    if (r->kind == REQUEST_RECORDS) {
        invalidation_add_frame(l, r);
    }
    link_renew(l, r, now + (is_held ? timeout : 4 * timeout));
}

/* True if the flush_all that refused the records applies here too, so that nothing is lost. */
static bool
flush_is_ours(struct worker *w, uint64_t floor)
{
    store_observe_version(w->ctx, floor); /* later writes get higher versions */
    return floor != 0 && store_flush_floor(w->node->store) >= floor;
}

void
replicate_acked(struct link *l, const struct peer_frame *f)
{
    struct request *r = peers_request(l->peers, f->id);
    bool refused = (f->flags & PEER_REFUSED) != 0 && !flush_is_ours(l->peers->worker, f->flushed);

    if (!r || r->link != l || r->kind != REQUEST_RECORDS) {
        return;
    }
    l->is_full = (f->flags & PEER_FULL) != 0;
    if (refused) {
        l->news_differs = true; /* the replica has ring entries that this node lacks */
        l->gap |= r->gap;
        missed_writes_add_frame(r, MISSED_WRITES_APART);
    }
    if ((f->flags & PEER_LACKS) != 0 && !refused) {
        replicate_values_of(l, r);
    }
    link_take_off(l, r);
    frame_end(r, refused || r->is_emptied ? REPLICA_FAILED : REPLICA_ACKED);
}
