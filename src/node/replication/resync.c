#include "node/replication/resync.h"
#include "cluster/view.h"
#include "node/core/reply_writer.h"
#include "node/peer/peers.h"
#include "node/replication/handoff.h"
#include "node/replication/invalidation.h"
#include "node/replication/missed_writes.h"
#include "node/replication/removal_sync.h"
#include "node/replication/repair.h"
#include "node/replication/replica_apply.h"
#include "node/replication/replicate.h"
#include "node/wal/record_convert.h"
#include "node/wal/wal_buffer.h"
#include "proto/record_codec.h"
#include "store/store_admin.h"
#include "store/store_replication.h"

#include <assert.h>
#include <stdlib.h>

#define LATER_WAIT   (5 * USEC_PER_MSEC) /* retry interval */
#define COMPRESS_PAUSE (2 * USEC_PER_MSEC) /* to compress a page, with a wide margin */
#define PAGE_BYTES   (56u << 10)         /* of records; then it ends at the next bucket */
#define PAGE_BUCKETS 2048u               /* maximum scanned for one page */
#define PAGE_STEP    128u                /* buckets between two readings of the clock */
#define PAGE_ROOM    (160u << 10)        /* of the send buffer: a bucket may hold a lot */
#define KNOWN_MIN    16u                 /* bytes; a shorter value is always sent */
#define KNOWN_COST   64u                 /* extra bytes charged for a version-only record */

/* A cursor holds the pass (hot records first), the start time in store seconds, and the position
 * in the hash table. */
#define CURSOR_PASS_SHIFT  62
#define CURSOR_BEGUN_SHIFT 34
#define BEGUN_MAX          ((1u << (CURSOR_PASS_SHIFT - CURSOR_BEGUN_SHIFT)) - 1) /* eight years */
#define PASSES             3u
#define CURSOR_REMOVALS    ((uint64_t)PASSES << CURSOR_PASS_SHIFT) /* plus the position in them */

/* The state of the resync from one node. */
struct resync {
    struct replica_apply applier;
    uint64_t round;             /* view->copies */
    uint64_t cursor;            /* of the current page */
    uint64_t after;             /* of the next page */
    uint64_t id;                /* of the request in flight; 0: none */
    uint64_t repair_until;      /* not 0: the pages are those of the repair pass (repair.h) */
    unsigned losses;            /* of the worker's offers, when the page was requested */
    usec_t   asked, next;       /* time of the last request; earliest time of the next */
    size_t   bytes;             /* received of the current page */
    bool     by_name;           /* the request is for values missing from the last page */
    bool     is_page;           /* the page has arrived, except for long values */
    bool     pushes;            /* the repair is at this node's removals; cursor is in those */
    bool     has_removals;      /* the primary has sent its own */
    bool     is_last, done;
};

struct resync *
resync_new(void)
{
    return calloc(1, sizeof(struct resync));
}

void
resync_free(struct link *l)
{
    replica_apply_cancel(l->peers->worker, &l->resync->applier);
    free(l->resync);
}

void
resync_disconnected(struct link *l)
{
    replica_apply_cancel(l->peers->worker, &l->resync->applier);
    l->resync->id = 0;
    l->resync->is_page = l->resync->is_last = false;
    l->resync->bytes = 0;
}

bool
resync_awaits(const struct link *l, uint64_t id)
{
    return l->resync->id != 0 && id == l->resync->id;
}

/* -- requesting -------------------------------------------------------------------------------- */

static void
request_end(struct link *l, bool is_sent, uint64_t id, usec_t now)
{
    l->resync->losses = l->peers->offers->losses;
    if (is_sent) {
        l->resync->id = id;
        l->resync->asked = now;
    } else {
        l->resync->next = now + LATER_WAIT;
    }
}

static void
repair_push(struct link *l, usec_t now)
{
    struct resync *r = l->resync;
    uint64_t id = (uint64_t)now << 8 | 3;

    r->after = r->cursor;
    request_end(l, removal_sync_push(l, id, &r->after, &r->is_last), id, now);
}

static void
resync_ask(struct link *l, usec_t now)
{
    const struct view *v = l->peers->worker->view;
    const struct store *s = l->peers->worker->node->store;
    unsigned names = l->resync->applier.wanted_count;
    struct peer_resync resync = {
        .goal = v->next_ring_id,
        .from = v->node[v->self].info.id,
        .cursor = l->resync->cursor,
        .since = store_unverified(s) > 0 ? store_version_at(s, v->sure_until) : 0,
    };
    struct peer_frame f = { .type = PEER_RESYNC, .id = (uint64_t)now << 8 | 1,
                            .flags = PEER_WITH_FLOORS | PEER_WITH_REMOVALS |
                                     (v->copies_all ? PEER_ALL : 0),
                            .ring = v->ring_digest, .count = (uint16_t)names,
                            .body_len = PEER_RESYNC_HEAD + names * PEER_HASH };
    const struct wal_buffer *j = l->peers->worker->node->wal;
    char body[PEER_RESYNC_HEAD + REPLICA_APPLY_WANTED_MAX * PEER_HASH];

    if (l->resync->repair_until != 0) {
        resync.since = l->resync->repair_until;
        f.flags = PEER_REPAIR | PEER_REPLICAS | (repair_is_of_owned_keys(l) ? PEER_OWNED : 0);
        f.id++; /* a late page of the round before must not pass for this kind */
    }
    peer_write_resync(&resync, body);
    for (unsigned i = 0; i < names; i++) {
        peer_write_hash(l->resync->applier.wanted[i],
                        body + PEER_RESYNC_HEAD + (size_t)i * PEER_HASH);
    }
    l->resync->by_name = names > 0;
    request_end(l,
                (!j || wal_buffer_has_room(j, l->peers->worker->index)) &&
                    link_send_frame(l, &f, body),
                f.id, now);
}

/* Moves on after a page of the repair pass, or repeats it if one of its offers may be lost. */
static void
repair_page_end(struct link *l)
{
    struct resync *r = l->resync;

    if (r->losses == l->peers->offers->losses) {
        r->cursor = r->is_last ? 0 : r->after;
        r->repair_until = r->is_last ? 0 : r->repair_until;
    }
    r->is_page = r->is_last = false;
    r->id = 0;
}

/* Requests the next page if due. Returns true if the resync from this node is complete. */
static bool
resync_link(struct link *l, uint64_t round, usec_t now)
{
    if (l->resync->round != round) {
        *l->resync = (struct resync){ .round = round, .applier = l->resync->applier };
        /* left over from the previous round */
        replica_apply_cancel(l->peers->worker, &l->resync->applier);
        l->resync->repair_until = repair_until(l);
        l->resync->pushes = l->resync->repair_until != 0 && invalidation_is_welcome(l);
    }
    if (l->resync->done) {
        return true;
    }
    if (l->resync->repair_until != 0 && l->resync->is_page && l->peers->offers->flight == 0) {
        repair_page_end(l);
    }
    if (l->state == LINK_UP && l->resync->id == 0 && now >= l->resync->next) {
        (l->resync->pushes ? repair_push : resync_ask)(l, now);
    } else if (l->resync->id == 0 && l->resync->next > now && l->resync->next < l->peers->due) {
        l->peers->due = l->resync->next;
    }
    return false;
}

/* True if the other workers have read their shares.  If not, the first one looks again soon. */
static bool
others_have_pulled(struct peers *p, usec_t now)
{
    const struct node *n = p->worker->node;
    uint64_t round = p->worker->view->copies;

    for (unsigned i = 1; round != 0 && i < n->worker_count; i++) {
        if (atomic_load_explicit(&n->workers[i]->copied, memory_order_acquire) != round) {
            p->due = now + LATER_WAIT < p->due ? now + LATER_WAIT : p->due;
            return false;
        }
    }
    return true;
}

void
resync_run(struct peers *p, usec_t now)
{
    struct worker *w = p->worker;
    const struct view *v = w->view;
    bool all = true;

    if (!v) {
        return;
    }
    for (unsigned i = 0; v->copies && i < p->at_count; i++) {
        struct link *l = p->at[i];

        if (v->node[i].serving && l && l->node % w->node->worker_count == w->index) {
            all = resync_link(l, v->copies, now) && all;
        }
    }
    if (all && w->index == 0 && (v->copies || !v->lacks)) {
        all = others_have_pulled(p, now) && handoff_step(p, now);
        if (all && !v->lacks && !p->offers->is_pruned &&
            now - p->ring_since > MISSED_WRITES_NOTICE) {
            p->offers->is_pruned = true;
            missed_writes_prune(w);
        }
    }
    atomic_store_explicit(&w->copied, all ? v->copies : 0, memory_order_release);
}

/* Counts the other primaries, which share resync_rate. */
static unsigned
resync_sources(const struct view *v)
{
    unsigned count = 0;

    for (uint16_t i = 0; i < v->count; i++) {
        count += i != v->self && v->node[i].serving;
    }
    return count > 0 ? count : 1;
}

/* Returns the earliest time for the next request, after a page of that size. */
static usec_t
resync_pause(const struct link *l, size_t bytes, usec_t now)
{
    const struct worker *w = l->peers->worker;
    uint64_t rate = SETTINGS_LIVE(w->node->settings->cluster.resync_rate) / resync_sources(w->view);
    usec_t by_rate = l->resync->asked + (usec_t)(bytes * USEC_PER_SEC / (rate > 0 ? rate : 1));
    usec_t by_time = now + (now - l->resync->asked);

    /* Records arrive uncompressed.  Too many at once would evict those that came before. */
    if (store_compress_is_behind(w->node->store)) {
        by_time += COMPRESS_PAUSE * (usec_t)(resync_sources(w->view) * w->node->worker_count);
    }
    return by_rate > by_time ? by_rate : by_time;
}

/* Removes the first count hashes from the wanted list. */
static void
resync_strike(struct replica_apply *in, uint64_t count)
{
    unsigned n = count < in->wanted_count ? (unsigned)count : in->wanted_count;

    in->wanted_count -= n;
    memmove(in->wanted, in->wanted + n, in->wanted_count * sizeof in->wanted[0]);
}

/* Moves on to the next page if the current one is complete. */
static void
resync_went_on(struct link *l, usec_t now)
{
    if (!l->resync->is_page || l->resync->applier.count > 0 || l->resync->repair_until != 0) {
        return; /* long values are still coming */
    }
    metric_add(&l->peers->worker->metrics, M_PULLED_BYTES, (int64_t)l->resync->bytes);
    l->resync->next = resync_pause(l, l->resync->bytes, now);
    if (l->resync->applier.wanted_count == 0) {
        l->resync->cursor = l->resync->after;
        l->resync->done = l->resync->is_last;
    }
    l->resync->is_page = false;
    l->resync->bytes = 0;
    l->resync->id = 0;
    resync_run(l->peers, now);
}

bool
resync_on_chunk(struct link *l, const struct peer_frame *f, struct slice body, usec_t now)
{
    bool known;

    if (replica_apply_part(l->peers->worker, &l->resync->applier, f, body, &known) ==
        REPLICA_APPLY_BAD) {
        return false;
    }
    l->resync->bytes += f->body_len;
    resync_went_on(l, now);
    return true;
}

/* Requests the current page again after a pause. */
static void
resync_postpone(struct link *l, usec_t now)
{
    l->resync->id = 0;
    l->resync->next = now + LATER_WAIT;
    resync_run(l->peers, now);
}

bool
resync_on_removals(struct link *l, const struct peer_frame *f, struct slice body, usec_t now)
{
    struct worker *w = l->peers->worker;

    if (!resync_awaits(l, f->id)) {
        return true; /* of a round that is over, or of a page that is requested again */
    }
    if (worker_is_blocked(w) || replicate_has_backlog(w)) {
        resync_postpone(l, now);
        return true;
    }
    l->resync->has_removals = true;
    l->resync->bytes += f->body_len;
    return removal_sync_learn(w, &l->resync->applier, f, body);
}

/* Moves on after the primary has taken a frame of this node's removals. */
static void
repair_on_pushed(struct link *l, usec_t now)
{
    struct resync *r = l->resync;

    r->cursor = r->is_last ? 0 : r->after;
    r->pushes = !r->is_last;
    r->is_last = false;
    r->id = 0;
    r->next = resync_pause(l, 0, now);
    resync_run(l->peers, now);
}

/* Handles a frame of the repair pass. resync_link() ends the page once it has all verdicts. */
static bool
repair_on_page(struct link *l, const struct peer_frame *f, struct slice body, usec_t now)
{
    struct resync *r = l->resync;

    if (!repair_on_records(l, f, body)) {
        return false;
    }
    r->bytes += f->body_len + (size_t)f->count * KNOWN_COST;
    if (f->ring != 0 || (f->flags & PEER_LAST)) {
        r->after = f->ring;
        r->is_last = (f->flags & PEER_LAST) != 0;
        r->is_page = true;
        r->next = resync_pause(l, r->bytes, now);
        r->bytes = 0;
        resync_run(l->peers, now);
    }
    return true;
}

bool
resync_on_page(struct link *l, const struct peer_frame *f, struct slice body, usec_t now)
{
    struct worker *w = l->peers->worker;
    bool refused = false;

    if (f->id != l->resync->id || l->resync->id == 0) {
        return true; /* of a round that is over */
    }
    if (f->type == PEER_LATER) {
        resync_postpone(l, now);
        return true;
    }
    if (l->resync->pushes) {
        repair_on_pushed(l, now);
        return true;
    }
    if (l->resync->repair_until != 0) {
        return repair_on_page(l, f, body, now);
    }
    if (replica_apply_records(w, &l->resync->applier, f, body, false, &refused) ==
        REPLICA_APPLY_BAD) {
        return false;
    }
    l->resync->bytes += f->body_len;
    if (f->ring == 0 && !(f->flags & PEER_LAST)) {
        return true; /* the page goes on */
    }
    if (l->resync->by_name) {
        resync_strike(&l->resync->applier, f->ring);
    } else {
        l->resync->after = f->ring;
        l->resync->is_last = (f->flags & PEER_LAST) != 0;
    }
    if (l->resync->is_last && !l->resync->has_removals) {
        removal_sync_assume_floors(w);
    }
    l->resync->is_page = true;
    resync_went_on(l, now);
    return true;
}

/* -- serving ----------------------------------------------------------------------------------- */

/* The page that is being written into the worker's send buffer. */
struct page {
    struct client           *d;
    const struct peer_frame *asked;
    uint64_t                 since;  /* the requester has most values up to this version */
    uint16_t                 target; /* the requester's index in the view */
    bool                     is_repair; /* it lists the versions up to since */
    unsigned                 pass;
    uint32_t                 begun; /* time of the first page, in store seconds */
    char                    *head;  /* of the open frame; NULL: none */
    uint16_t                 first, count;
    size_t                   bytes; /* of all frames */
};

static void
page_begin_frame(struct page *p, uint64_t as_of)
{
    struct worker *w = p->d->worker;
    struct peer_page page = record_convert_page(w->node->store, w->now, as_of);

    p->head = w->tx + w->tx_used;
    w->tx_used += PEER_HEADER;
    peer_write_page(&page, w->tx + w->tx_used);
    w->tx_used += PEER_PAGE_HEAD;
    p->count = 0;
}

static void
page_end_frame(struct page *p, uint64_t cursor, bool last)
{
    struct worker *w = p->d->worker;
    size_t len = (size_t)(w->tx + w->tx_used - p->head);
    struct peer_frame f = { .type = PEER_RECORDS, .flags = last ? PEER_LAST : 0,
                            .id = p->asked->id, .ring = cursor, .first = p->first,
                            .count = p->count, .body_len = (uint32_t)(len - PEER_HEADER) };

    peer_write_header(&f, p->head);
    p->first = (uint16_t)(p->first + p->count);
    p->head = NULL;
}

/* True if the record belongs into this page. */
static bool
page_wants(const struct page *p, const struct store_record *r)
{
    static const uint8_t pass_of[] = { 2, 1, 0, 0 }; /* by how often it was hit lately */
    const struct worker *w = p->d->worker;
    unsigned pass = pass_of[r->frequency & 3];
    uint64_t hash;

    if (p->is_repair) {
        hash = store_hash(r->key);
        return !r->tombstone && r->version <= p->since &&
               ((p->asked->flags & PEER_REPLICAS) != 0 ||
                view_primary(w->view, r->key, hash) == w->view->self) &&
               (!(p->asked->flags & PEER_OWNED) ||
                view_lacks(w->view, p->target, r->key, hash, true)) &&
               !repair_spares(w, r->key, hash, p->since);
    }
    /* A record hit since the start may have moved to a finished pass, so the last pass includes
     * it. Requests by hash ignore passes. */
    if (p->asked->count == 0 && pass != p->pass &&
        (p->pass + 1 < PASSES || r->accessed + 1 < p->begun)) {
        return false;
    }
    hash = store_hash(r->key);
    return view_primary(w->view, r->key, hash) == w->view->self &&
           view_lacks(w->view, p->target, r->key, hash, (p->asked->flags & PEER_ALL) != 0);
}

static void
page_record(void *arg, const struct store_record *r, uint8_t class_id)
{
    struct page *p = arg;
    struct worker *w = p->d->worker;
    bool known = r->version <= p->since && r->value.len >= (p->is_repair ? 1 : KNOWN_MIN);
    size_t inlined = r->pinned || known ? 0 : r->value.len, head;
    struct record out = record_convert_to_wire(w->node->store, r);

    (void)class_id;
    if (!page_wants(p, r)) {
        return;
    }
    if (inlined > 0 && r->value.ptr == NULL) { /* compressed */
        store_show(w->ctx, store_hash(r->key), STORE_VERIFIED, page_record, p);
        return;
    }
    if (known) {
        out.value.ptr = NULL;
        out.known = true;
    }
    if (p->head && (size_t)(w->tx + w->tx_used - p->head) + RECORD_CODEC_HEAD_MAX + inlined >
                       PEER_HEADER + PEER_BODY_MAX) {
        page_end_frame(p, 0, false);
    }
    if (WORKER_TX_BYTES - w->tx_used < REPLY_WRITER_ROOM + RECORD_CODEC_HEAD_MAX) {
        return; /* hundreds of keys in one bucket: a miss later */
    }
    if (!p->head) {
        page_begin_frame(p, r->as_of); /* the first one's is the lowest */
    }
    if (r->pinned && !known) {
        store_pin(w->ctx, r->pinned);
        p->d->lost = !bulkq_add(p->d->bulk, w->ctx, p->asked->id,
                                (uint16_t)(p->first + p->count), r->pinned) || p->d->lost;
    }
    head = record_codec_write(&out, w->tx + w->tx_used);
    memcpy(w->tx + w->tx_used + head, inlined > 0 ? r->value.ptr : "", inlined);
    w->tx_used += head + inlined;
    p->bytes += known ? head + KNOWN_COST : RECORD_CODEC_HEAD_MAX + r->value.len;
    p->count++;
}

/* True if all workers replicate to the requester, so that a page stays current. False during a
 * ring barrier, when this node may still lack writes of others. */
static bool
resync_is_told(const struct worker *w, const struct peer_resync *resync, uint16_t target)
{
    const struct view *v = w->view;

    if (target == VIEW_NO_NODE || v->next_ring_id != resync->goal || v->waits ||
        (v->node[target].state != MEMBER_ALIVE && v->node[target].state != MEMBER_SUSPECT)) {
        return false;
    }
    for (unsigned i = 0; i < w->node->worker_count; i++) {
        if (atomic_load_explicit(&w->node->workers[i]->view_seen, memory_order_acquire) <
            v->number) {
            return false;
        }
    }
    return true;
}

/* Fills the page from the cursor. Returns true at the end of the last pass. */
static bool
page_fill(struct page *p, uint64_t *cursor)
{
    struct worker *w = p->d->worker;
    uint64_t at = *cursor & ((UINT64_C(1) << CURSOR_BEGUN_SHIFT) - 1);
    unsigned kinds =
        p->is_repair ? STORE_ANY | STORE_NO_VALUES : STORE_VERIFIED | STORE_NO_DECOMPRESSION;
    bool end = false;

    p->pass = p->is_repair ? PASSES - 1 : (unsigned)(*cursor >> CURSOR_PASS_SHIFT);
    p->begun = *cursor == 0 ? store_seconds(w->ctx) & BEGUN_MAX
                            : (uint32_t)(*cursor >> CURSOR_BEGUN_SHIFT) & BEGUN_MAX;
    for (unsigned n = 0; n < PAGE_BUCKETS && p->bytes < PAGE_BYTES && !end; n++) {
        end = store_scan_kinds(w->ctx, &at, 1, kinds, page_record, p);
        if (end && p->pass + 1 < PASSES) {
            end = false;
            at = 0;
            p->pass++;
        }
        if (n % PAGE_STEP == PAGE_STEP - 1 && !time_slice_admit(&w->time_slice, OP_CLUSTER)) {
            break;
        }
    }
    *cursor = (uint64_t)p->pass << CURSOR_PASS_SHIFT |
              (uint64_t)p->begun << CURSOR_BEGUN_SHIFT | at;
    return end;
}

/* Fills the page with records requested by hash. Returns the number of hashes consumed. */
static uint64_t
page_fill_named(struct page *p, struct slice names)
{
    uint64_t count = 0, hash;

    while (p->bytes < PAGE_BYTES && peer_read_hash(&names, &hash) == PEER_OK) {
        store_show(p->d->worker->ctx, hash, STORE_VERIFIED, page_record, p);
        count++;
    }
    return count;
}

/* Writes the next removals, which come last to cover what was lost while the pages were read.
 * Returns true at their end. */
static bool
removals_write(struct worker *w, const struct peer_frame *asked, uint64_t *cursor)
{
    uint64_t at = *cursor - CURSOR_REMOVALS;
    bool end = true;

    if (asked->flags & PEER_WITH_REMOVALS) {
        end = removal_sync_write(w, asked->id, &at);
    } else {
        removal_sync_write_floors(w, asked->id);
    }
    *cursor = CURSOR_REMOVALS + at;
    return end;
}

bool
resync_serve(struct client *d, const struct peer_frame *f, struct slice body)
{
    struct worker *w = d->worker;
    struct page p = { .d = d, .asked = f, .is_repair = (f->flags & PEER_REPAIR) != 0 };
    struct peer_frame later = { .type = PEER_LATER, .id = f->id };
    struct peer_resync resync;
    bool end = false, floors = (f->flags & PEER_WITH_FLOORS) != 0;

    if (peer_read_resync(&body, &resync) != PEER_OK || body.len != f->count * PEER_HASH ||
        !w->view) {
        d->closing = d->broken = true;
        return true;
    }
    if (WORKER_TX_BYTES - w->tx_used < PAGE_ROOM) {
        return false;
    }
    p.target = view_find(w->view, resync.from);
    if (!resync_is_told(w, &resync, p.target) ||
        ((floors || p.is_repair) && f->ring != w->view->ring_digest)) {
        peer_write_header(&later, w->tx + w->tx_used);
        w->tx_used += PEER_HEADER;
        return true;
    }
    if (f->count > 0) {
        resync.cursor = page_fill_named(&p, body);
    } else if (floors && resync.cursor >= CURSOR_REMOVALS) {
        end = removals_write(w, f, &resync.cursor);
    } else {
        p.since = resync.since;
        end = page_fill(&p, &resync.cursor);
        resync.cursor = end && floors ? CURSOR_REMOVALS : resync.cursor;
        end = end && !floors;
    }
    if (!p.head) {
        page_begin_frame(&p, 0);
    }
    page_end_frame(&p, resync.cursor, end);
    return true;
}
