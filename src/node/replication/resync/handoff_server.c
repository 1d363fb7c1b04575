#include "node/replication/resync/handoff_server.h"
#include "cluster/view.h"
#include "node/core/reply_writer.h"
#include "node/peer/peers.h"
#include "node/replication/quorum.h"
#include "node/replication/record_drop.h"
#include "node/replication/replicate.h"
#include "node/replication/resync/handoff.h"
#include "node/replication/resync/stand_in.h"
#include "node/wal/record_convert.h"
#include "node/wal/wal_buffer.h"
#include "proto/record_codec.h"
#include "store/store_pools.h"
#include "store/store_replication.h"

static const struct arrival_receiver as_primary = { .role = COPY_ROLE_LEADS };

/* The offer that is being judged. */
struct offer {
    struct worker           *w;
    struct replica_apply    *in;
    const struct peer_frame *frame;
    struct peer_offer        head;
    uint16_t                 sender; /* its index in the view */
    int64_t                  shift;  /* of its clock, in seconds */
};

/* True if all living replicas of the key have acknowledged what this node has of it. */
static bool
replicas_have(const struct worker *w, struct slice key, uint64_t hash)
{
    uint16_t target[VIEW_REPLICAS_MAX];
    unsigned n = view_replicas(w->view, key, hash, target);

    for (unsigned i = 0; i < n; i++) {
        const struct view_node *replica = &w->view->node[target[i]];
        const struct link *l = peers_at(w->peers, target[i]);

        if (l && replica->state != MEMBER_DEAD &&
            ((replica->in_ring && !replica->serving) || l->gap || l->relays > 0)) {
            return false;
        }
    }
    return w->peers->relays_unread == 0;
}

/* This node has the record, or a newer one. */
static enum peer_offer_verdict
verdict_on_held(const struct offer *o, struct slice key, uint64_t hash)
{
    if (view_lacks(o->w->view, o->sender, key, hash, true)) {
        replicate_relay_stored(o->w, hash); /* the sender is a replica: this replaces its record */
        return PEER_OFFER_KEEP;
    }
    return replicas_have(o->w, key, hash) ? PEER_OFFER_DROP : PEER_OFFER_KEEP;
}

static enum store_doubts
doubts_to_ignore(const struct offer *o, const struct record *r, uint64_t hash)
{
    /* A doubt never removes a quorum key. But if this node has had all its acknowledged writes, and
     * lacks it, then the key itself was removed. It has had no write of another cluster. */
    if (worker_level_of(o->w, r->key) == WRITE_LEVEL_QUORUM &&
        ((o->frame->flags & PEER_FOREIGN) != 0 ||
         (!quorum_has_all_writes(o->w, r->key, hash) &&
          !quorum_had_write(o->w, r->key, hash, r->version)))) {
        return STORE_DOUBTS_ALL;
    }
    /* A sender that has missed nothing may be the source of what this node has learned. */
    return o->frame->flags & PEER_PRESENT ? STORE_DOUBTS_LEARNED : 0;
}

/* This node lacks the key and refuses the record, but a replica may have a value that is older. The
 * sender has none, and a note of that removal could make it doubt its own version later. */
static void
older_values_remove(const struct offer *o, const struct store_record *r)
{
    struct store_record absence =
        store_tombstone_for(o->w->ctx, r, r->tombstone ? STORE_THIS_STATE : STORE_EARLIER_VERSIONS);

    if ((o->frame->flags & PEER_PRESENT) == 0) {
        absence.only_over = true;
        replicate_relay(o->w, &absence, o->sender);
    }
}

/* Judges the record, and overrules a doubt that this node knows to be false. At level quorum the
 * doubts have rules of their own. */
static enum store_merged
record_decide(const struct offer *o, struct store_record *r, uint64_t hash)
{
    struct worker *w = o->w;
    enum store_merged ret = store_decide_handoff(w->ctx, r);

    if (o->head.from != w->view->stand_in.absent) {
        stand_in_note_write(w, r->key, hash);
    } else if (ret == STORE_PURGED && worker_level_of(w, r->key) != WRITE_LEVEL_QUORUM &&
               stand_in_saw_no_write(w, o->head.from, o->frame->origin, r->key, hash)) {
        r->ignores = STORE_DOUBTS_ALL;
        ret = store_decide_handoff(w->ctx, r);
        metric_add(&w->metrics, M_OFFERS_UNCHANGED, ret == STORE_MISSING);
    }
    return ret;
}

/* True if the store has no room for a record that arrives so. It then counts as evicted. */
static bool
record_decline(struct worker *w, enum arrival how, struct store_record r)
{
    arrival_set_policy(how, as_primary, &r);
    return store_lacks_room_for(w->ctx, &r) && record_drop(w, &r, STORE_DROP_DECLINED);
}

/* Leaves a current record with the sender if this node is full, and the sender is about to take the
 * key over. That has the effect of storing and evicting it: no older value stays or returns. */
static bool
record_leave(const struct offer *o, const struct store_record *r, uint64_t hash)
{
    struct worker *w = o->w;
    const struct view *v = w->view;
    uint16_t replica[VIEW_REPLICAS_MAX];
    bool sender_keeps_it = (o->frame->flags & (PEER_STAYS | PEER_PRESENT)) == PEER_STAYS;
    bool sender_takes_over = sender_keeps_it && !v->node[o->sender].serving &&
                             ring_owner(v->next, r->key, hash) == o->sender;

    if (!sender_takes_over || worker_level_of(w, r->key) != WRITE_LEVEL_ONE ||
        !record_decline(w, ARRIVAL_SPARE_OFFER, *r)) {
        return false;
    }
    if (v->next != v->ring || view_replicas(v, r->key, hash, replica) > 2) {
        older_values_remove(o, r);
    }
    metric_add(&w->metrics, M_OFFERS_LEFT, 1);
    return true;
}

/* True if this node is full, and a replica offers a copy that has outlived the evicted key. */
static bool
record_is_declined(const struct offer *o, const struct store_record *r)
{
    struct worker *w = o->w;
    node_id absent = w->view->stand_in.absent;
    bool is_kept = worker_level_of(w, r->key) != WRITE_LEVEL_ONE;
    bool is_from_replica = (o->frame->flags & PEER_PRESENT) && w->view->node[o->sender].serving;
    /* A stand-in has had every acknowledged write of the keys that it owns. */
    bool may_be_last_copy = is_kept && (absent == 0 || absent == o->head.from);

    if (!is_from_replica || may_be_last_copy ||
        !record_decline(w, is_kept ? ARRIVAL_SPARE_OFFER : ARRIVAL_OFFER, *r)) {
        return false;
    }
    struct store_record absence = store_tombstone_for(w->ctx, r, STORE_THIS_STATE);

    absence.only_over = true;
    replicate_relay(w, &absence, VIEW_NO_NODE); /* a further replica may have an older value */
    return true;
}

/*
 * Merges and relays a current record. One that finds no memory counts as evicted.
 *
 * A sender that does not own the key repeats its offer until it finds the record here. In a full
 * store the record must therefore rank as new, or else the sender must not wait.
 */
static enum peer_offer_verdict
record_take(const struct offer *o, uint16_t number, struct store_record *r, uint64_t hash)
{
    struct worker *w = o->w;
    bool is_repeated = !view_lacks(w->view, o->sender, r->key, hash, true);
    bool may_be_lost = store_is_full(w->node->store) && r->value.ptr != NULL && !r->tombstone &&
                       !store_pool_is_reserved(w->node->store, r->key) &&
                       worker_level_of(w, r->key) == WRITE_LEVEL_ONE;

    metric_add(&w->metrics, M_OFFERS_TAKEN, 1);
    arrival_set_policy(is_repeated && !may_be_lost ? ARRIVAL_REPEATED_OFFER : ARRIVAL_OFFER,
                       as_primary, r);
    return replica_apply_handoff(w, o->in, o->frame, number, r) && !(is_repeated && may_be_lost)
               ? PEER_OFFER_KEEP
               : PEER_OFFER_DROP;
}

/* Returns true if the record is a later touch of this node's value. */
static bool
touch_take(struct worker *w, const struct store_record *r)
{
    struct store_record touch = record_convert_to_touch(r);

    touch.is_new = r->is_new;
    if (!worker_has_value(w, r->key, store_hash(r->key)) || !store_merge_touch(w->ctx, &touch)) {
        return false;
    }
    wal_buffer_put_touch(w->node->wal, w->index, w->ctx, r);
    return true;
}

static enum peer_offer_verdict
verdict_on(const struct offer *o, uint16_t number, const struct record *r)
{
    struct worker *w = o->w;
    struct store_record here = record_convert_to_store(w->node->store, r, o->shift);
    uint64_t hash = store_hash(r->key);

    if (view_primary(w->view, r->key, hash) != w->view->self) {
        return PEER_OFFER_KEEP;
    }
    if (o->frame->flags & PEER_AUDIT) {
        return store_presence_of(w->ctx, hash) == STORE_NO_RECORD ? PEER_OFFER_GONE
                                                                  : PEER_OFFER_KEEP;
    }
    bool is_hidden = !handoff_revive(w, r->key, hash, r->tombstone ? 0 : r->version);

    if ((o->frame->flags & PEER_YIELDS) && (is_hidden || worker_has_value(w, r->key, hash))) {
        return verdict_on_held(o, r->key, hash);
    }
    if (r->version > store_version_limit(w->ctx)) {
        store_accept(w->node->store, r->version, w->now); /* it may be the only copy */
    }
    if (!r->tombstone && r->touches != 0 && touch_take(w, &here)) {
        replicate_relay_stored(w, hash);
        return PEER_OFFER_KEEP;
    }
    here.as_of = r->tombstone ? 0 : o->head.page.as_of;
    here.ignores = (uint8_t)doubts_to_ignore(o, r, hash);
    switch (record_decide(o, &here, hash)) {
    case STORE_MERGED:
    case STORE_OLDER:
        return verdict_on_held(o, r->key, hash);
    case STORE_FUTURE:
        return PEER_OFFER_KEEP;
    case STORE_PURGED:
        metric_add(&w->metrics, M_OFFERS_OUTDATED, !r->tombstone);
        older_values_remove(o, &here);
        return PEER_OFFER_DROP;
    case STORE_REFUSED:
        if (here.expires != 0 && here.expires <= store_seconds(w->ctx)) {
            (void)record_drop(w, &here, STORE_DROP_UNSTORED); /* it still outdates older values */
            older_values_remove(o, &here);
        }
        return PEER_OFFER_DROP;
    case STORE_MISSING:
        break;
    }
    if (record_leave(o, &here, hash)) {
        return PEER_OFFER_VERIFY;
    }
    if (record_is_declined(o, &here)) {
        return PEER_OFFER_DROP;
    }
    if (r->known) {
        return PEER_OFFER_SEND;
    }
    return record_take(o, number, &here, hash);
}

static bool
offer_is_welcome(const struct offer *o)
{
    const struct worker *w = o->w;

    if ((o->frame->flags & PEER_AUDIT) && w->view->copies_all) {
        return false; /* this node may still get keys that it lacks */
    }
    return o->sender != VIEW_NO_NODE && o->frame->ring == w->view->ring_digest &&
           view_is_serving(w->view) && !worker_is_blocked(w) && !replicate_has_backlog(w);
}

/*
 * Applies the sender's flushes. All other nodes compare after a new one, and so get it too. It has
 * removed tombstones here, and a node without it would keep the deleted values.
 */
static void
offer_apply_flushes(struct offer *o)
{
    struct worker *w = o->w;
    uint64_t was = store_flush_floor(w->node->store), flushed = o->head.page.flushed;

    o->shift = replica_apply_page(w, o->in, &o->head.page,
                                  (o->frame->flags & PEER_MISSED_FLUSH) != 0);
    if (was < flushed && store_flush_floor(w->node->store) >= flushed) {
        for (struct link *l = w->peers->first; l; l = l->next) {
            l->gap |= GAP_COMPARE;
        }
        w->peers->due = w->now;
    }
}

/* Writes a verdict for each record.  Returns false if the body is malformed. */
static bool
offer_judge(struct offer *o, struct slice body, char *verdict)
{
    const struct wal_buffer *j = o->w->node->wal;
    struct record r;

    offer_apply_flushes(o);
    store_observe_version(o->w->ctx, o->head.clock);
    for (uint16_t i = 0; i < o->frame->count; i++) {
        if (record_codec_read(&body, &r) != PEER_OK ||
            (r.value.ptr && r.value.len > PEER_INLINE_MAX)) {
            return false;
        }
        verdict[i] =
            (char)(j && wal_buffer_is_read_only(j) ? PEER_OFFER_KEEP : verdict_on(o, i, &r));
    }
    return body.len == 0;
}

bool
handoff_server_run(struct client *d, struct replica_apply *in, const struct peer_frame *f,
                   struct slice body)
{
    struct worker *w = d->worker;
    struct offer o = { .w = w, .in = in, .frame = f };
    struct peer_frame answer = { .type = PEER_VERDICTS, .id = f->id };
    char *out = w->tx + w->tx_used;

    if (!w->view || peer_read_offer(&body, &o.head) != PEER_OK) {
        d->closing = d->broken = true;
        return true;
    }
    if (WORKER_TX_BYTES - w->tx_used < REPLY_WRITER_ROOM + PEER_HEADER + f->count) {
        return false;
    }
    o.sender = view_find(w->view, o.head.from);
    if (!offer_is_welcome(&o)) {
        answer.flags = PEER_REFUSED;
    } else if (offer_judge(&o, body, out + PEER_HEADER)) {
        answer.body_len = answer.count = f->count;
    } else {
        d->closing = d->broken = true;
        return true;
    }
    reply_writer_frame(w, &answer);
    return true;
}
