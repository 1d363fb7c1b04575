#include "node/replication/resync/handoff.h"
#include "cluster/view.h"
#include "cluster/view_quorum.h"
#include "node/flash/flash_fetch.h"
#include "node/peer/peers.h"
#include "node/replication/copies/copy_role.h"
#include "node/replication/missed_writes.h"
#include "node/replication/record_drop.h"
#include "node/replication/replicate.h"
#include "node/replication/request_dedup.h"
#include "node/replication/resync/restored.h"
#include "node/wal/record_convert.h"
#include "proto/record_codec.h"
#include "store/store_replication.h"

#include <assert.h>

#define STEP_BUCKETS 256u
#define STEP_KEYS    256u
#define STEP_BYTES   (256u << 10) /* of records, as if all values were wanted */
#define PAUSE_MIN    (5 * USEC_PER_MSEC)
#define PAUSE_MAX    USEC_PER_SEC
#define WALKS_MAX    12u /* about 5 s */

/* Without a primary to ask, a doubt would remove the only record of a quorum key. */
static uint64_t
revival_as_of(const struct worker *w, struct slice key)
{
    bool is_quorum = worker_level_of(w, key) == WRITE_LEVEL_QUORUM;

    return w->view->has_missed && !is_quorum ? restored_as_of(w, key) : UINT64_MAX;
}

/* An unverified record of a key that this node serves. */
struct revival {
    struct worker *w;
    uint64_t offered; /* a version that another node vouches for; 0: none */
    bool is_hidden;
};

static void
outdated_drop(struct worker *w, const struct store_record *r)
{
    (void)record_drop(w, r, STORE_DROP_HANDED_OFF);
    metric_add(&w->metrics, M_OFFERS_OUTDATED, 1);
}

static void
revival_judge(void *arg, const struct store_record *r)
{
    struct revival *it = arg;
    struct worker *w = it->w;
    enum start_worth worth = restored_worth(w->node, w->view, r);

    if (r->version == it->offered) {
        return;
    }
    if (worth == START_IF_CONFIRMED) {
        outdated_drop(w, r);
    }
    it->is_hidden = worth == START_HIDDEN || (w->view->restored.awaits_offers && !r->tombstone &&
                                              worker_level_of(w, r->key) == WRITE_LEVEL_ONE);
}

bool
handoff_revive(struct worker *w, struct slice key, uint64_t hash, uint64_t offered)
{
    struct revival it = { .w = w, .offered = offered };

    /* The first lookup takes no lock, so hits do not pay for one. */
    if (store_unverified(w->node->store) == 0 || worker_has_value(w, key, hash)) {
        return true;
    }
    store_show(w->ctx, hash, STORE_UNVERIFIED | STORE_NO_VALUES, revival_judge, &it);
    if (!it.is_hidden && store_revive(w->ctx, key, hash, revival_as_of(w, key))) {
        replicate_relay_stored(w, hash);
    }
    return !it.is_hidden;
}

/* -- frames ------------------------------------------------------------------------------------ */

/* True if a member or another cluster has missed the last flush_all. The receiver would otherwise
 * ignore it as that of a new node. */
static bool
flush_was_missed(const struct worker *w)
{
    struct store *s = w->node->store;

    return w->view->unflushed_at != 0 &&
           store_flush_floor(s) > store_version_at(s, w->view->unflushed_at);
}

static void
frame_send(struct link *l)
{
    struct request *r = l->offering;
    const struct worker *w = l->peers->worker;
    const struct view *v = w->view;
    struct peer_frame f = { .type = PEER_OFFER, .ring = v->ring_digest };

    if (!r) {
        return;
    }
    l->offering = NULL;
    f.origin = v->complete_ring;
    f.flags = v->has_missed ? 0 : PEER_PRESENT;
    f.flags |= v->node[v->self].info.phase != PHASE_DRAINING ? PEER_STAYS : 0;
    f.flags |= flush_was_missed(w) ? PEER_MISSED_FLUSH : 0;
    f.flags |= w->view->is_foreign ? PEER_FOREIGN : 0;
    f.flags |= store_is_lone(w->node->store, STORE_LONE_YIELDS) ? PEER_YIELDS : 0;
    f.flags |= l->peers->offers->audits ? PEER_AUDIT : 0;
    f.body_len = r->len - PEER_HEADER;
    f.id = r->id;
    f.count = r->count;
    r->deadline = w->now + SETTINGS_LIVE(w->node->settings->cluster.peer_timeout);
    r->ring_number = v->ring_number;
    r->held_number = v->held_number;
    l->peers->offers->flight++;
    link_send_block(l, r, &f);
}

void
handoff_flush(struct peers *p)
{
    for (struct link *l = p ? p->first : NULL; l; l = l->next) {
        frame_send(l);
    }
}

static bool
frame_takes(const struct request *r, size_t n, uint64_t as_of)
{
    struct slice body = slice_of(r->block->bytes + PEER_HEADER, PEER_OFFER_HEAD);
    struct peer_offer head;

    return r->len + n <= SENDQ_BLOCK && peer_read_offer(&body, &head) == PEER_OK &&
           head.page.as_of == as_of;
}

/* Makes room in l->offering for n bytes of records that were current at that version. Returns false
 * without a connection or memory. */
static bool
frame_open(struct link *l, size_t n, uint64_t as_of)
{
    struct worker *w = l->peers->worker;
    struct peer_offer head;

    if (l->offering && frame_takes(l->offering, n, as_of)) {
        return true;
    }
    frame_send(l);
    l->offering = l->state == LINK_UP ? replicate_frame_new(l) : NULL;
    if (!l->offering) {
        return false;
    }
    head = (struct peer_offer){
        .page = record_convert_page(w->node->store, w->now, as_of),
        .from = w->view->node[w->view->self].info.id,
        .clock = store_last_version(w->ctx),
    };
    peer_write_offer(&head, l->offering->block->bytes + PEER_HEADER);
    l->offering->len += PEER_OFFER_HEAD;
    l->offering->kind = REQUEST_OFFER;
    return true;
}

static bool
frame_add(struct link *l, const struct store_record *record, bool with_value)
{
    const struct worker *w = l->peers->worker;
    struct record r = record_convert_to_wire(w->node->store, record);
    bool keeps_age = r.touches != 0 || worker_level_of(w, r.key) != WRITE_LEVEL_ONE;

    /* The primary ranks other offers as old. At level one, the keys that were new before this
     * node's absence would displace the hot ones. */
    r.is_new = ((keeps_age && record->is_new) || copy_role_may_be_sole(w->node, w->view, record)) &&
               peers_node_can(l, CAN_AGES);
    if (!with_value && r.value.len > 0) {
        r.value.ptr = NULL;
        r.known = true;
    }
    return frame_open(l, replicate_record_bytes(&r), restored_as_of(w, r.key)) &&
           replicate_frame_put(l->offering, &r, with_value ? record->pinned : NULL);
}

void
handoff_offer(struct link *l, const struct store_record *record, bool with_value)
{
    l->peers->offers->losses += !frame_add(l, record, with_value);
}

static void
frame_free(struct request *r)
{
    struct peers *p = r->peers;

    assert(r->kind == REQUEST_OFFER && p->offers->flight > 0);
    p->offers->flight--;
    p->due = p->worker->now;
    peers_request_free(p, r);
}

void
handoff_lost(struct request *r)
{
    r->peers->offers->failed = true;
    r->peers->offers->losses++;
    frame_free(r);
}

/* -- verdicts ---------------------------------------------------------------------------------- */

static void value_send(void *arg, const struct store_record *r);

static void
value_on_read(struct worker *w, const struct flash_fetch_note *note, const struct store_record *r,
              enum flash_read_end how)
{
    struct peers *p = w->peers;

    assert(p->offers->flight > 0);
    p->offers->flight--;
    p->due = w->now;
    if (how == FLASH_READ_CANCELLED) {
        return;
    }
    struct link *l = peers_at(p, view_find(w->view, note->node));
    if (how == FLASH_READ_DONE && l && note->ring_number == w->view->ring_number) {
        value_send(l, r);
        frame_send(l);
        return;
    }
    p->offers->failed = true;
    p->offers->losses++;
}

static void
value_send(void *arg, const struct store_record *r)
{
    struct link *l = arg;
    struct worker *w = l->peers->worker;
    struct handoff *o = l->peers->offers;
    uint64_t rate = settings_resync_rate(w->node->settings);

    if (r->place != 0) {
        struct flash_fetch_note note = { .node = l->node, .ring_number = w->view->ring_number };

        o->flight++;
        if (!flash_fetch(w, r, value_on_read, note)) {
            value_on_read(w, &note, r, FLASH_READ_LATE);
        }
        return;
    }
    if ((r->pinned && l->bulk.bytes > LINK_QUEUE_MAX / 4) || !frame_add(l, r, true)) {
        o->failed = true;
        o->losses++; /* the walk or the page of the repair is repeated */
        return;
    }
    if (!view_quorum_hurries(w->view)) {
        o->next += (usec_t)((uint64_t)r->size * USEC_PER_SEC / (rate > 0 ? rate : 1));
    }
}

/* A record that a later ownership walk has marked may have missed a write since the verdict. */
static void
record_verify(const struct request *offer, const struct record *r)
{
    struct worker *w = offer->peers->worker;
    const struct view *v = w->view;

    if (offer->held_number == v->held_number && !view_has_past(v) &&
        v->node[v->self].info.phase != PHASE_DRAINING) {
        store_keep_unverified(w->ctx, r->key, store_hash(r->key), r->version);
        request_dedup_miss(w->node->requests, store_hash(r->key), w->now);
    } else {
        offer->peers->offers->failed = true;
    }
}

/* True if the primary has taken the value of a key that this node does not own, and seems to evict
 * it each time before the next offer. */
static bool
record_is_given_up(const struct request *offer, const struct record *r)
{
    return offer->peers->offers->walks >= WALKS_MAX && !r->known && r->value.len > 0 &&
           !view_holds(offer->peers->worker->view, r->key, store_hash(r->key));
}

/* Invariant: in a round with a repair, only the main walk hands values off. The repair would find
 * them missing, and a false doubt would then delete them on their new owners. */
static bool
repair_may_follow(const struct peers *p)
{
    const struct view *v = p->worker->view;

    return v->copies != 0 && v->lag != VIEW_LAG_NONE &&
           (p->offers->stage == HANDOFF_EARLY || p->offers->state == HANDOFF_IDLE);
}

/* A replica remembers the tombstone that it drops, because an older write may be in transit. */
static void
offered_drop(struct worker *w, const struct store_record *r)
{
    struct removal_note note = store_record_note(w->node->store, store_hash(r->key), r);

    if (r->tombstone && view_holds(w->view, r->key, note.hash)) {
        store_learn_removal(w->ctx, &note);
    }
    (void)record_drop(w, r, STORE_DROP_HANDED_OFF);
    if (w->view->node[w->view->self].info.phase == PHASE_DRAINING) {
        atomic_store_explicit(&w->node->moved_at, w->now, memory_order_relaxed);
    }
}

static void
verdicts_obey(struct request *offer, const char *verdict)
{
    struct worker *w = offer->peers->worker;
    struct store_ctx *ctx = w->ctx;
    struct slice rest = slice_from(slice_of(offer->block->bytes + offer->at, offer->len),
                                   PEER_HEADER + PEER_OFFER_HEAD);
    struct record r;

    for (uint16_t i = 0; i < offer->count && record_codec_read(&rest, &r) == PEER_OK; i++) {
        struct store_record offered = record_convert_to_store(w->node->store, &r, 0);

        if (verdict[i] == PEER_OFFER_DROP ||
            (verdict[i] == PEER_OFFER_KEEP && record_is_given_up(offer, &r))) {
            if (r.tombstone || !repair_may_follow(offer->peers)) {
                offered_drop(w, &offered);
            }
        } else if (verdict[i] == PEER_OFFER_GONE) {
            (void)record_drop(w, &offered, STORE_DROP_ENDED);
        } else if (verdict[i] == PEER_OFFER_VERIFY) {
            record_verify(offer, &r);
        } else if (verdict[i] == PEER_OFFER_SEND && r.known) {
            store_show(ctx, store_hash(r.key), STORE_ANY, value_send, offer->link);
            /* If it was evicted meanwhile, the repair must still delete the primary's older one. */
            offer->peers->offers->losses +=
                store_presence_of(ctx, store_hash(r.key)) == STORE_NO_RECORD;
        }
    }
    frame_send(offer->link);
}

bool
handoff_on_reply(struct link *l, const struct peer_frame *f, struct slice body)
{
    struct request *r = peers_request(l->peers, f->id);
    bool refused = (f->flags & PEER_REFUSED) != 0;

    if (!r || r->link != l || r->kind != REQUEST_OFFER || r == l->offering) {
        return true; /* no such offer has been sent */
    }
    if (!refused && body.len != r->count) {
        return false;
    }
    link_take_off(l, r);
    /* After a ring change, this node may be a replica of the records that it should drop. */
    if (refused || r->ring_number != l->peers->worker->view->ring_number) {
        handoff_lost(r);
    } else {
        verdicts_obey(r, body.ptr);
        frame_free(r);
    }
    return true;
}

/* -- the walk ---------------------------------------------------------------------------------- */

/* True if this node goes on holding the key. */
static bool
key_stays_here(const struct view *v, struct slice key, uint64_t hash)
{
    const struct view_node *self = &v->node[v->self];
    bool keeps_place = self->in_ring && (self->info.phase != PHASE_DRAINING || v->keeps_keys);

    return keeps_place && view_holds(v, key, hash);
}

static void
walk_record(void *arg, const struct store_record *r)
{
    struct peers *p = arg;
    struct worker *w = p->worker;
    const struct view *v = w->view;
    uint64_t hash = store_hash(r->key);
    uint16_t primary = view_primary(v, r->key, hash);
    struct link *l = peers_at(p, primary);

    if (v->part == VIEW_PART_PRIORITY && worker_level_of(w, r->key) == WRITE_LEVEL_ONE) {
        return;
    }
    enum start_worth worth = restored_worth(w->node, v, r);

    if (worth != START_TO_VERIFY) {
        /* The repair after the early walk may still need it, to delete an even older value. */
        if (worth == START_IF_CONFIRMED && p->offers->stage != HANDOFF_EARLY) {
            outdated_drop(w, r);
        }
        p->offers->hidden += worth == START_HIDDEN;
        return;
    }
    /* Before its resync, this node lacks the notes to judge a record by itself. */
    if (p->offers->stage == HANDOFF_EARLY &&
        (primary == v->self || !p->offers->selects(w, r, hash))) {
        return;
    }
    p->offers->bytes += RECORD_CODEC_HEAD_MAX + r->value.len;
    if (primary == v->self) {
        p->offers->hidden += !handoff_revive(w, r->key, hash, 0);
    } else if (primary == VIEW_NO_NODE ||
               (!view_lacks(v, primary, r->key, hash, true) && key_stays_here(v, r->key, hash))) {
        return; /* no owner serves the key: this node will, or offers it to the one that does */
    } else if (v->node[primary].state == MEMBER_ALIVE &&
               !member_can(&v->node[primary].info, CAN_OFFERS)) {
        (void)record_drop(w, r, STORE_DROP_HANDED_OFF); /* it may have been deleted there */
    } else if (l && frame_add(l, r, false)) {
        metric_add(&w->metrics, M_OFFERS_SENT, 1);
    } else {
        p->offers->failed = true;
    }
}

/* In a resync round each primary gets an offer, even an empty one, for the flushes and the
 * clock. */
static void
walk_begin(struct peers *p)
{
    const struct view *v = p->worker->view;
    struct handoff *o = p->offers;

    o->state = HANDOFF_WALKING;
    o->cursor = 0;
    o->hidden = 0;
    o->failed = false;
    o->marked = store_unverified_total(p->worker->node->store);
    o->awaited_offers = v->restored.awaits_offers;
    memcpy(o->worth, v->restored.worth, sizeof o->worth);
    for (unsigned i = 0; o->stage == HANDOFF_MAIN && i < p->at_count; i++) {
        if (p->at[i] && v->node[i].serving && member_can(&v->node[i].info, CAN_OFFERS)) {
            o->failed |= !frame_open(p->at[i], 0, missed_writes_as_of(p->worker));
        }
    }
}

/* Offers the next records of the ownership walk's list. Returns false if that is empty. */
static bool
strays_offer(struct peers *p)
{
    struct worker *w = p->worker;
    struct buf *list = &w->node->strays;
    bool has_any = false;
    uint64_t hash;

    /* The ownership walk has ended, so its thread does not wait for the lock. */
    spin_lock(&w->node->strays_lock);
    for (unsigned i = 0; list->len > 0 && i < STEP_KEYS && p->offers->bytes < STEP_BYTES; i++) {
        list->len -= sizeof hash;
        memcpy(&hash, list->ptr + list->len, sizeof hash);
        store_show(w->ctx, hash, STORE_UNVERIFIED, walk_record, p);
        has_any = true;
    }
    if (list->len == 0) {
        buf_free(list);
    }
    spin_unlock(&w->node->strays_lock);
    return has_any;
}

static void
audit_record(void *arg, const struct store_record *r)
{
    struct peers *p = arg;
    const struct view *v = p->worker->view;
    struct store_record bare = {
        .key = r->key, .value = SLICE(""), .version = r->version, .touches = r->touches
    };

    if (r->tombstone || worker_level_of(p->worker, r->key) == WRITE_LEVEL_ONE) {
        return;
    }
    uint16_t primary = view_primary(v, r->key, store_hash(r->key));

    if (primary != VIEW_NO_NODE && primary != v->self &&
        member_can(&v->node[primary].info, CAN_AUDITS)) {
        p->offers->bytes += RECORD_CODEC_HEAD_MAX;
        p->offers->failed |= !peers_at(p, primary) || !frame_add(peers_at(p, primary), &bare, true);
    }
}

/* Offers the next records of the walk, or asks about them in an audit. */
static void
walk_on(struct peers *p)
{
    struct handoff *o = p->offers;
    bool audits = o->stage == HANDOFF_AUDIT;
    bool end = !audits && store_unverified(p->worker->node->store) == 0;

    if (audits) { /* the flag of a frame holds for all its records */
        handoff_flush(p);
        peers_finish(p);
    }
    o->audits = audits;
    o->bytes = 0;
    bool has_strays = o->stage != HANDOFF_EARLY && !audits && strays_offer(p);

    for (unsigned i = 0; !end && !has_strays && i < STEP_BUCKETS && o->bytes < STEP_BYTES; i++) {
        end = store_scan_kinds(p->worker->ctx, &o->cursor, 1,
                               audits ? STORE_VERIFIED | STORE_NO_VALUES : STORE_UNVERIFIED,
                               audits ? audit_record : walk_record, p);
    }
    handoff_flush(p);
    peers_finish(p);
    o->audits = false;
    o->state = end && !has_strays ? HANDOFF_ENDING : HANDOFF_WALKING;
}

/* Returns the stage after a walk in which every offer has got its verdict. A comparison has offered
 * all copies that a primary lacks. */
static enum handoff_stage
stage_after(const struct handoff *o, const struct view *v)
{
    return o->stage == HANDOFF_MAIN && v->fills && !v->copies_all ? HANDOFF_AUDIT
                                                                  : HANDOFF_COMPLETE;
}

bool
handoff_links_are_busy(const struct peers *p)
{
    for (const struct link *l = p->first; l; l = l->next) {
        if (l->state == LINK_UP && l->bulk.bytes > LINK_QUEUE_MAX / 4) {
            return true;
        }
    }
    return replicate_has_backlog(p->worker);
}

static void
walk_step(struct peers *p, usec_t now)
{
    struct handoff *o = p->offers;

    assert(p->worker->index == 0 && (o->stage != HANDOFF_EARLY || o->selects));
    if (o->state == HANDOFF_ENDING && o->stage == HANDOFF_EARLY && !o->failed) {
        o->state = HANDOFF_IDLE;
        o->stage = HANDOFF_MAIN;
    } else if (o->state == HANDOFF_ENDING) {
        o->state = HANDOFF_IDLE;
        o->stage = o->failed ? o->stage : stage_after(o, p->worker->view);
        o->walks = o->failed || store_unverified(p->worker->node->store) == 0 ? 0 : o->walks + 1;
        o->pause = o->pause < PAUSE_MAX / 2 ? 2 * o->pause + PAUSE_MIN : PAUSE_MAX;
        o->next = now + o->pause;
    } else if (handoff_links_are_busy(p)) {
        o->next = now + PAUSE_MIN;
    } else {
        if (o->state == HANDOFF_IDLE) {
            walk_begin(p);
        }
        walk_on(p);
        o->next = now + (o->flight == 0 ? USEC_PER_MSEC : 0);
    }
}

/* Begins anew after a ring change, but keeps the stage within a round. */
static void
round_follow(struct handoff *o, const struct view *v)
{
    if (o->round != v->copies || o->ring_number != v->ring_number) {
        enum handoff_stage stage = o->round == v->copies ? o->stage : HANDOFF_EARLY;

        *o = (struct handoff){ .round = v->copies,
                               .ring_number = v->ring_number,
                               .flight = o->flight,
                               .losses = o->losses,
                               .stage = stage };
    }
    o->stage = v->copies == 0 ? HANDOFF_COMPLETE : o->stage;
}

static void
walk_run(struct peers *p, usec_t now)
{
    const struct view *v = p->worker->view;
    struct handoff *o = p->offers;

    if (o->flight > 0 || v->waits || view_has_past(v)) {
        return;
    }
    if (now >= o->next) {
        walk_step(p, now);
    }
    peers_wake_by(p, o->flight == 0 ? o->next : INT64_MAX);
}

bool
handoff_early_step(struct peers *p, handoff_select_fn *selects, usec_t now)
{
    struct handoff *o = p->offers;

    round_follow(o, p->worker->view);
    o->selects = selects;
    if (o->stage == HANDOFF_EARLY && !selects) {
        o->state = HANDOFF_IDLE;
        o->stage = HANDOFF_MAIN;
    } else if (o->stage == HANDOFF_EARLY) {
        walk_run(p, now);
    }
    return o->stage != HANDOFF_EARLY;
}

/* True if the last walk has left only hidden records, and the view still hides them. */
static bool
all_are_hidden(const struct peers *p)
{
    const struct handoff *o = p->offers;
    const struct worker *w = p->worker;

    return o->state == HANDOFF_IDLE && o->hidden > 0 &&
           store_unverified(w->node->store) <= o->hidden &&
           o->marked == store_unverified_total(w->node->store) &&
           o->awaited_offers == w->view->restored.awaits_offers &&
           memcmp(o->worth, w->view->restored.worth, sizeof o->worth) == 0;
}

bool
handoff_step(struct peers *p, usec_t now)
{
    struct handoff *o = p->offers;

    round_follow(o, p->worker->view);
    if (o->stage == HANDOFF_MAIN || o->stage == HANDOFF_AUDIT ||
        (o->stage == HANDOFF_COMPLETE && store_unverified(p->worker->node->store) != 0 &&
         !all_are_hidden(p))) {
        walk_run(p, now);
    }
    atomic_store_explicit(&p->worker->node->all_hidden, all_are_hidden(p), memory_order_relaxed);
    return o->stage == HANDOFF_COMPLETE;
}
