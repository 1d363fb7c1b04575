#include "node/replication/replica_apply.h"
#include "cluster/view.h"
#include "node/core/upload.h"
#include "node/replication/missed_writes.h"
#include "node/replication/record_drop.h"
#include "node/replication/replicate.h"
#include "node/replication/request_dedup.h"
#include "node/replication/resync/handoff.h"
#include "node/replication/resync/repair.h"
#include "node/wal/record_convert.h"
#include "node/wal/wal_buffer.h"
#include "proto/record_codec.h"
#include "store/store.h"
#include "store/store_pools.h"

#include <assert.h>
#include <stdlib.h>

#define VALUES_MAX 256u                    /* of one connection at a time */
#define SAME_TIME  (500 * USEC_PER_MSEC)   /* a smaller clock offset is ignored */
#define SET_BACK_MS 10000                  /* a frame so much older than the last: a step */
#define TIMING     USEC_PER_SEC            /* to measure the offset on a new connection */
#define RELAY_AGE_MS 1000                  /* exceeds the clock difference of a primary's threads */

/* Where a record comes from. */
struct source {
    enum arrival how;
    uint64_t     id;       /* of its frame */
    uint16_t     number;   /* in the frame */
    bool         has_ids;  /* the records of its frame name their commands */
    bool         is_early; /* its sender did not know of this node's resync */
    uint64_t     request;  /* that wrote it; 0: unknown */
};

/* A record with an incomplete value. */
struct replica_apply_value {
    struct replica_apply_value *next;
    struct source               from;
    struct store_record         record;
    struct value_cursor         cursor;
    char                        key[KEY_MAX];
};

/* -- times ------------------------------------------------------------------------------------- */

/*
 * Returns the seconds to add to a time of the sender's clock. Small offsets count as 0, so that
 * replication does not change a TTL. Delays must not change it either: the smallest offset seen
 * counts, and the first frames of a connection may all have been delayed.
 */
static int64_t
clock_shift(const struct worker *w, struct replica_apply *in, int64_t sender_ms, bool told)
{
    int64_t by = worker_wall_ms(w) - sender_ms, same = SAME_TIME / USEC_PER_MSEC;
    usec_t step = store_wall(w->node->store, 0);

    if (step != in->step || sender_ms < in->sender_ms - SET_BACK_MS || llabs(by) <= same) {
        in->least_ms = by; /* a clock was set, or they agree: discard older samples */
    }
    in->step = step;
    in->sender_ms = sender_ms;
    if (in->timed_since == 0) {
        in->timed_since = w->now;
        in->least_ms = by;
    }
    in->least_ms = by < in->least_ms ? by : in->least_ms;
    by = in->least_ms;
    if (told && by > 0 && w->now - in->timed_since < TIMING) {
        return 0;
    }
    if (llabs(by) <= same) {
        return 0;
    }
    return by >= 0 ? by / 1000 : -((999 - by) / 1000); /* round down: rather expire early */
}

/* -- records ----------------------------------------------------------------------------------- */

/* True if a flush_all may be one that a new node executed before it joined this cluster. */
static bool
flush_is_foreign(const struct worker *w, uint64_t version)
{
    return w->view && w->view->grown_at != 0 && !w->view->was_away &&
           version <= store_version_at(w->node->store, w->view->grown_at);
}

int64_t
replica_apply_page(struct worker *w, struct replica_apply *in, const struct peer_page *page,
                   bool was_missed)
{
    int64_t shift = clock_shift(w, in, page->now_ms, false);
    uint64_t floor, version;
    uint32_t at;

    store_flush_state(w->node->store, &floor, &at, &version);
    if (page->flushed > floor && (was_missed || !flush_is_foreign(w, page->flushed))) {
        if (page->flushed > store_version_limit(w->ctx)) {
            store_accept(w->node->store, page->flushed, w->now);
        }
        store_flush_below(w->ctx, 0, page->flushed);
        version = page->flushed; /* that cancelled a delayed flush, which the sender may share */
    }
    if (page->flush_at != 0 && page->flush_version > version) {
        store_flush_below(w->ctx, record_convert_expiry(w->node->store, page->flush_at, shift),
                          page->flush_version);
    }
    return shift;
}

/* A doubt never removes a copy at all or quorum. */
static enum store_merged
record_merge(struct worker *w, struct store_record *r)
{
    struct wal_buffer *j = w->node->wal;

    if (worker_level_of(w, r->key) != WRITE_LEVEL_ONE) {
        r->ignores = STORE_DOUBTS_ALL;
    }
    enum store_merged merged =
        j ? wal_buffer_merge(j, w->index, w->ctx, r) : store_merge(w->ctx, r);

    if (r->in_doubt) { /* its primary decides */
        (void)store_mark_unverified(w->ctx, r->key, store_hash(r->key), r->version);
    }
    return merged;
}

/*
 * Merges a record. Returns false if it is refused; an expired record counts as merged. A flush_all
 * refuses records while the writer's clock is behind it, so in->floor reports it to the writer.
 */
static bool
record_take(struct worker *w, struct replica_apply *in, struct store_record *r, bool has_id)
{
    enum store_merged merged = record_merge(w, r);
    uint64_t version = r->version;

    if (merged == STORE_MERGED ? !has_id : merged == STORE_REFUSED) {
        request_dedup_miss(w->node->requests, store_hash(r->key), w->now);
    }
    if (merged != STORE_REFUSED || (r->expires != 0 && r->expires <= store_seconds(w->ctx))) {
        return true;
    }
    uint64_t floor = store_flush_floor(w->node->store);

    in->floor = version <= floor ? floor : in->floor;
    return false;
}

/* A record may have been written under another item_size_max. So its bound is the highest value
 * that this node's memory allows for that setting. */
static bool
value_fits(const struct node *n, const struct store_spec *spec)
{
    return node_item_fits(n, spec) ||
           store_fits(n->store, spec, SETTINGS_LIVE(n->settings->store.memory_limit) / 2);
}

/* Allocates a value that comes in parts. If out of memory, drops the old value and returns
 * false. */
static bool
value_begin(struct worker *w, struct replica_apply *in, const struct source *from,
            const struct store_record *r)
{
    struct store_spec spec = {
        .key = r->key,
        .value_len = (uint32_t)r->value.len,
        .client_flags = r->client_flags,
        .expires = r->expires,
        .cas = r->cas,
        .key_binary = r->key_binary,
    };
    struct replica_apply_value *v =
        in->count < VALUES_MAX ? freelist_alloc(&w->applied_value_spare, sizeof *v) : NULL;
    struct item *item = v && value_fits(w->node, &spec) ? store_begin(w->ctx, &spec) : NULL;

    if (!item) {
        free(v);
        (void)record_drop(w, r, STORE_DROP_UNSTORED);
        return false;
    }
    *v = (struct replica_apply_value){ .next = in->first, .from = *from, .record = *r };
    memcpy(v->key, r->key.ptr, r->key.len);
    v->record.key.ptr = v->key;
    v->record.value = (struct slice){ 0 };
    v->record.item = item;
    value_cursor_init(&v->cursor, w->node->store, item);
    in->first = v;
    in->count++;
    return true;
}

/* True if this node is the key's primary in a ring that the sender lacks. */
static bool
record_is_late(const struct worker *w, const struct peer_frame *f, const struct record *r)
{
    const struct view *v = w->view;

    return v && f->ring != v->ring_digest && !v->waits &&
           view_primary(v, r->key, store_hash(r->key)) == v->self;
}

/* True if this node has only just become a replica of the key. The record may then include earlier
 * commands that were not replicated to it. */
static bool
record_lacks_ids(const struct worker *w, const struct peer_frame *f, const struct record *r)
{
    const struct view *v = w->view;
    uint64_t hash;

    if (!v || v->self == VIEW_NO_NODE || (!v->lacks && f->ring == v->ring_digest)) {
        return false;
    }
    hash = store_hash(r->key);
    return !view_holds(v, r->key, hash) || view_lacks(v, v->self, r->key, hash, false);
}

void
replica_apply_want(struct replica_apply *in, uint64_t hash)
{
    if (!in->wanted) {
        in->wanted = malloc(REPLICA_APPLY_WANTED_MAX * sizeof in->wanted[0]);
    }
    if (in->wanted && in->wanted_count < REPLICA_APPLY_WANTED_MAX) {
        in->wanted[in->wanted_count++] = hash;
    }
}

/* True for a spare copy that a full node would evict at once. */
static bool
copy_lacks_room(struct store *s, const struct store_record *r)
{
    return r->standing == STORE_SPARE && store_is_full(s) && !store_pool_is_reserved(s, r->key);
}

/* Applies a record that comes without its value. */
static void
record_verify(struct worker *w, struct replica_apply *in, const struct source *from,
              const struct store_record *r)
{
    enum store_merged verdict = store_verify(w->ctx, r);
    uint64_t hash = store_hash(r->key);
    bool is_replicated = arrival_is_replicated(from->how);
    bool has_value = verdict == STORE_MERGED || verdict == STORE_OLDER;
    bool lacks_value = verdict == STORE_MISSING || verdict == STORE_PURGED;

    if (has_value && r->touches != 0) {
        wal_buffer_put_touch(w->node->wal, w->index, w->ctx, r);
    }
    /* An older value may be the last acknowledged one, so it stays until the new one comes. */
    if (is_replicated && lacks_value && worker_level_of(w, r->key) != WRITE_LEVEL_ONE) {
        in->lacking = from->id + 1;
        return;
    }
    /* A primary leaves out the value of a touch, and of a cold key while this node is full. */
    if (is_replicated && !has_value) {
        (void)record_drop(w, r, STORE_DROP_UNSTORED);
        in->wanted_from = w->view ? view_primary(w->view, r->key, hash) : VIEW_NO_NODE;
    }
    if (verdict != STORE_MISSING) {
        if (w->view && w->view->was_away) { /* it may be from the last run */
            request_dedup_miss(w->node->requests, hash, w->now);
        }
    } else if (!is_replicated || !copy_lacks_room(w->node->store, r)) {
        replica_apply_want(in, hash);
    }
}

/* True if a resync brings a cold copy that this node has done without. Flash would seem to have
 * room for all of them, until it evicts a region with the node's own keys. */
static bool
record_is_needless(const struct worker *w, const struct store_record *r)
{
    const struct view *v = w->view;

    return r->is_bulk && r->standing == STORE_SPARE && w->flash && v && !v->has_missed &&
           (v->copies_all || v->fills || v->is_reshaping) && store_has_been_full(w->node->store);
}

/* True if the store has no room for the record, which then counts as evicted. */
static bool
record_decline(struct worker *w, const struct store_record *r)
{
    bool is_unwanted = record_is_needless(w, r) || store_lacks_room_for(w->ctx, r);

    if (!is_unwanted || !record_drop(w, r, STORE_DROP_DECLINED)) {
        return false;
    }
    metric_add(&w->metrics, M_COPIES_DECLINED, 1);
    return true;
}

/* Applies one record of a frame. Returns MORE if its value follows in parts. Sets *ret_refused
 * if it is not stored. */
static enum replica_apply_end
record_enter(struct worker *w, struct replica_apply *in, const struct source *from,
             const struct record *r, struct store_record *here, bool *ret_refused)
{
    bool is_chunked = !r->known && r->value.len > 0 && !r->value.ptr;
    bool lags = arrival_is_replicated(from->how) && w->view && w->view->lag != VIEW_LAG_NONE;
    bool is_declined = (lags && repair_declines(w, r)) ||
                       (here->as_of != 0 && repair_refute(w, here)) || record_decline(w, here);

    /* If a chunked value breaks off, a retry must execute the command. */
    if (r->request != 0 && (!is_chunked || is_declined)) {
        request_dedup_add(w->node->requests, r, w->now);
    }
    if (w->view && w->view->degraded_at != 0) {
        missed_writes_add_key(w, r, !arrival_is_replicated(from->how));
    }
    if (is_declined) {
        if (!from->has_ids) {
            request_dedup_miss(w->node->requests, store_hash(r->key), w->now);
        }
        return REPLICA_APPLY_DONE;
    }
    if (r->known) {
        record_verify(w, in, from, here);
        return REPLICA_APPLY_DONE;
    }
    if (is_chunked) {
        if (value_begin(w, in, from, here)) {
            return REPLICA_APPLY_MORE;
        }
        *ret_refused = true;
    } else if (!record_take(w, in, here, from->has_ids)) {
        *ret_refused = true;
    }
    return REPLICA_APPLY_DONE;
}

/*
 * True if the primary lacks this tombstone, and a node that is away may offer it an older value.
 * The replicas would then differ. As an unverified record, the tombstone is offered to the primary.
 */
static bool
tombstone_is_only_here(const struct worker *w, const struct record *r)
{
    const struct view *v = w->view;

    /* Unverified records prolong keeps_deletions, so that flag alone might never clear. */
    for (uint16_t i = 0; r->only_over && v && v->keeps_deletions && i < v->count; i++) {
        if (!v->node[i].serving) {
            return true;
        }
    }
    return false;
}

/* A record of a page, or of another ring, may be of a key that this node no longer stores. */
static void
foreign_record_hide(struct worker *w, struct slice key)
{
    uint64_t hash = store_hash(key);

    if (w->view && !view_holds(w->view, key, hash)) {
        (void)store_mark_unverified(w->ctx, key, hash, UINT64_MAX);
    }
}

bool
replica_apply_record(struct worker *w, struct replica_apply *in, struct store_record *r)
{
    return record_take(w, in, r, false);
}

bool
replica_apply_handoff(struct worker *w, struct replica_apply *in, const struct peer_frame *f,
                      uint16_t number, struct store_record *r)
{
    if (r->value.len > 0 && !r->value.ptr) {
        struct source from = { .how = ARRIVAL_OFFER, .id = f->id, .number = number };

        return value_begin(w, in, &from, r);
    }
    replicate_relay(w, r, VIEW_NO_NODE);
    return replica_apply_record(w, in, r);
}

static bool
primary_ignores_touches(const struct worker *w, struct slice key)
{
    uint16_t primary = w->view && store_unverified(w->node->store) > 0
                           ? view_primary(w->view, key, store_hash(key))
                           : VIEW_NO_NODE;

    /* The release of a node that is only known from the ring is unknown. */
    return primary != VIEW_NO_NODE && w->view->node[primary].info.nonce != 0 &&
           !member_can(&w->view->node[primary].info, CAN_TOUCHES);
}

static void
record_set_policy(const struct worker *w, enum arrival how, struct store_record *r)
{
    const struct view *v = w->view;
    struct arrival_receiver to = {
        .role = v && v->self != VIEW_NO_NODE ? copy_role_as_owner(v, r->key, store_hash(r->key))
                                             : COPY_ROLE_NONE,
        .keeps_copies = worker_level_of(w, r->key) != WRITE_LEVEL_ONE,
        .has_steady_ages = v && !v->was_away,
        .ring_changes = v && v->next != v->ring,
    };

    arrival_set_policy(how, to, r);
    r->outranks_touches = primary_ignores_touches(w, r->key);
}

/* Returns the version at which the records of a relay were current. Their primary has just judged
 * them, so older doubts must not keep them from its replicas. */
static uint64_t
relay_as_of(int64_t sent_ms)
{
    bool is_time = sent_ms > RELAY_AGE_MS && sent_ms < INT64_MAX / USEC_PER_MSEC;

    return is_time ? store_version_of_time((sent_ms - RELAY_AGE_MS) * USEC_PER_MSEC) : 0;
}

/* Hides a merged record that the primary may have replaced. write is NULL for one of a page. */
static void
doubtful_record_hide(struct worker *w, const struct peer_frame *write, const struct source *from,
                     const struct record *r)
{
    if (from->is_early || tombstone_is_only_here(w, r)) {
        (void)store_mark_unverified(w->ctx, r->key, store_hash(r->key), r->version);
    } else if (w->view && (write == NULL || write->ring != w->view->ring_digest)) {
        foreign_record_hide(w, r->key);
    }
}

/* Returns true for a write that comes too late, and for a version above limit from a sender with a
 * wrong clock. write is NULL for a record of a page. */
static bool
record_is_untimely(struct worker *w, const struct peer_frame *write, const struct record *r,
                   uint64_t limit, int64_t sent_ms)
{
    if (write != NULL && record_is_late(w, write, r)) {
        metric_add(&w->metrics, M_COPIES_REFUSED, 1);
        return true;
    }
    return r->version > limit && !clock_skew_admits(w, r, sent_ms, write == NULL);
}

/* Takes a record that is no state of its key. */
static void
note_take(struct worker *w, struct record *r, uint64_t limit)
{
    if (record_is_region_delete(r)) {
        replicate_take_region_delete(w, r);
    } else {
        r->version = r->version < limit ? r->version : limit;
        record_drop_note_miss(w, r);
    }
}

enum replica_apply_end
replica_apply_records(struct worker *w, struct replica_apply *in, const struct peer_frame *f,
                      struct slice body, enum arrival how, bool *ret_refused)
{
    bool told = how == ARRIVAL_WRITE;
    enum metric page_metric = how == ARRIVAL_FETCH ? M_COPIES_FETCHED : M_PULLED;
    enum replica_apply_end end = REPLICA_APPLY_DONE;
    struct peer_page page = { 0 };
    int64_t shift, entry_stamp = 0;
    struct source from = { .id = f->id, .has_ids = told && (f->flags & PEER_RELAYED) == 0 };
    uint64_t limit = store_version_limit(w->ctx);

    assert(how <= ARRIVAL_WRITE);
    if (told ? peer_read_records_head(&body, &page.now_ms, &entry_stamp) != PEER_OK
             : peer_read_page(&body, &page) != PEER_OK) {
        return REPLICA_APPLY_BAD;
    }
    page.as_of = told && !from.has_ids ? relay_as_of(page.now_ms) : page.as_of;
    /* Sent before the sender knew of this node's resync: the primary may have newer records. */
    from.is_early = told && w->view && entry_stamp < w->view->told_from;
    shift = told ? clock_shift(w, in, page.now_ms, true) : replica_apply_page(w, in, &page, false);
    for (uint16_t i = 0; i < f->count; i++) {
        struct record r;

        if (record_codec_read(&body, &r) != PEER_OK) {
            handoff_flush(w->peers);
            return REPLICA_APPLY_BAD;
        }
        if (record_is_miss(&r)) {
            note_take(w, &r, limit);
            continue;
        }
        if (record_is_untimely(w, told ? f : NULL, &r, limit, page.now_ms)) {
            *ret_refused = true;
            continue;
        }
        if (told && record_lacks_ids(w, f, &r)) {
            request_dedup_miss(w->node->requests, store_hash(r.key), w->now);
        }
        /* A frame with relays may have clients' writes too. */
        from.how = told && r.version < page.as_of && !r.known ? ARRIVAL_RELAY : how;
        from.number = (uint16_t)(f->first + i);
        from.request = r.request;
        struct store_record here = record_convert_to_store(w->node->store, &r, shift);

        here.as_of = page.as_of;
        record_set_policy(w, from.how, &here);
        if (told && w->node->wal && wal_buffer_is_read_only(w->node->wal)) {
            (void)record_drop(w, &here, STORE_DROP_UNSTORED);
            *ret_refused = true;
        } else if (record_enter(w, in, &from, &r, &here, ret_refused) == REPLICA_APPLY_MORE) {
            end = REPLICA_APPLY_MORE;
        } else {
            doubtful_record_hide(w, told ? f : NULL, &from, &r);
        }
    }
    if (page.as_of != 0) {
        handoff_flush(w->peers);
    }
    metric_add(&w->metrics, told ? M_COPIES_TAKEN : page_metric, f->count);
    return body.len == 0 ? end : REPLICA_APPLY_BAD;
}

/* -- parts ------------------------------------------------------------------------------------- */

enum value_end { VALUE_WHOLE, VALUE_NO_MEMORY, VALUE_BROKEN };

/* True if no client has been told of the write, because its reply waits for this node. */
static bool
value_is_awaited(const struct worker *w, const struct replica_apply_value *v)
{
    return arrival_is_replicated(v->from.how) &&
           worker_level_of(w, v->record.key) != WRITE_LEVEL_ONE;
}

/* Takes a value off the list; merged or dropped. */
static void
value_end(struct worker *w, struct replica_apply *in, struct replica_apply_value **at,
          enum value_end how)
{
    struct replica_apply_value *v = *at;
    bool whole = how == VALUE_WHOLE;

    assert(in->count > 0);
    *at = v->next;
    in->count--;
    if (whole && v->from.request != 0) {
        struct record done = { .request = v->from.request, .version = v->record.version };

        request_dedup_add(w->node->requests, &done, w->now);
    }
    if (whole && !record_take(w, in, &v->record, v->from.has_ids)) {
        in->spoiled = v->from.id + 1;
    } else if (!whole) {
        store_drop(w->ctx, v->record.item);
        v->record.item = NULL;
        /* An offer is repeated. The old value may be the last acknowledged one. */
        if (v->from.how != ARRIVAL_OFFER && !(how == VALUE_BROKEN && value_is_awaited(w, v))) {
            (void)record_drop(w, &v->record, STORE_DROP_UNSTORED);
        }
    } else {
        if (v->from.how == ARRIVAL_OFFER) {
            replicate_relay_stored(w, store_hash(v->record.key));
        }
        if (v->from.is_early) {
            (void)store_mark_unverified(w->ctx, v->record.key, store_hash(v->record.key),
                                        v->record.version);
        }
        foreign_record_hide(w, v->record.key);
    }
    freelist_release(&w->applied_value_spare, v, VALUES_MAX);
}

static bool
frame_is_whole(const struct replica_apply *in, uint64_t id)
{
    for (const struct replica_apply_value *v = in->first; v; v = v->next) {
        if (v->from.id == id) {
            return false;
        }
    }
    return true;
}

enum replica_apply_end
replica_apply_part(struct worker *w, struct replica_apply *in, const struct peer_frame *f,
                   struct slice body, bool *ret_known)
{
    struct replica_apply_value **at = &in->first, *v;
    bool last = (f->flags & PEER_LAST) != 0;

    while (*at && ((*at)->from.id != f->id || (*at)->from.number != f->first)) {
        at = &(*at)->next;
    }
    v = *at;
    *ret_known = v != NULL;
    if (!v) {
        return REPLICA_APPLY_MORE;
    }
    if (body.len > v->cursor.left || last != (body.len == v->cursor.left)) {
        return REPLICA_APPLY_BAD;
    }
    if (!upload_write(w, &v->cursor, &body)) {
        value_end(w, in, at, VALUE_NO_MEMORY);
        in->spoiled = f->id + 1;
    } else if (last) {
        value_end(w, in, at, VALUE_WHOLE);
    } else {
        return REPLICA_APPLY_MORE;
    }
    return frame_is_whole(in, f->id) ? REPLICA_APPLY_DONE : REPLICA_APPLY_MORE;
}

void
replica_apply_cancel(struct worker *w, struct replica_apply *in)
{
    while (in->first) {
        value_end(w, in, &in->first, VALUE_BROKEN);
    }
    in->timed_since = 0;
    free(in->wanted);
    in->wanted = NULL;
    in->wanted_count = 0;
}
