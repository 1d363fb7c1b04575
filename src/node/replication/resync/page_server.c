#include "node/replication/resync/page_server.h"
#include "cluster/view.h"
#include "node/core/bulkq.h"
#include "node/core/reply_writer.h"
#include "node/replication/copies/copy_role.h"
#include "node/replication/resync/page_rest.h"
#include "node/replication/resync/removal_sync.h"
#include "node/replication/resync/repair.h"
#include "node/wal/record_convert.h"
#include "proto/record_codec.h"
#include "store/store_replication.h"

#define PAGE_BYTES   (56u << 10)  /* of records; then it ends at the next bucket */
#define PAGE_BUCKETS 2048u        /* maximum scanned for one page */
#define PAGE_STEP    128u         /* buckets between two readings of the clock */
#define PAGE_ROOM    (160u << 10) /* of the send buffer: a bucket may hold a lot */
#define KNOWN_MIN    16u          /* bytes; a shorter value is always sent */

/* A cursor holds the pass (hot records first), the start time in store seconds, and the position
 * in the hash table. */
#define CURSOR_PASS_SHIFT  62
#define CURSOR_BEGUN_SHIFT 34
#define BEGUN_MAX          ((1u << (CURSOR_PASS_SHIFT - CURSOR_BEGUN_SHIFT)) - 1) /* eight years */
#define PASSES             3u
#define CURSOR_REMOVALS    ((uint64_t)PASSES << CURSOR_PASS_SHIFT) /* plus the position in them */

/* The page that is being written into the worker's send buffer. */
struct page {
    struct client *d;
    const struct peer_frame *asked;
    uint64_t since;  /* the requester has most values up to this version */
    uint16_t target; /* the requester's index in the view */
    bool is_repair;  /* it lists the versions up to since */
    unsigned pass;
    uint32_t begun; /* time of the first page, in store seconds */
    char *head;     /* of the open frame; NULL: none */
    uint16_t first, count;
    size_t bytes;           /* of all frames */
    struct page_rest *rest; /* its records with values on flash; NULL: none */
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
    struct peer_frame f = { .type = PEER_RECORDS,
                            .flags = last ? PEER_LAST : 0,
                            .id = p->asked->id,
                            .ring = cursor,
                            .first = p->first,
                            .count = p->count,
                            .body_len = (uint32_t)(len - PEER_HEADER) };

    peer_write_header(&f, p->head);
    p->first = (uint16_t)(p->first + p->count);
    p->head = NULL;
}

/* True if the record belongs into this page. */
static bool
page_wants(const struct page *p, const struct store_record *r)
{
    /* By fetched and reads. A first get keeps the pass, because it does not renew `accessed`. */
    static const uint8_t pass_of[2][4] = { { 2, 1, 0, 0 }, { 2, 2, 1, 0 } };
    const struct worker *w = p->d->worker;
    unsigned pass = pass_of[r->fetched][r->frequency & 3];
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
    if (view_primary(w->view, r->key, hash) != w->view->self) {
        return false;
    }
    if ((p->asked->flags & PEER_FETCH) && p->asked->count == 0) {
        /* Keys that come back with this node are not worth what the requester would evict. */
        return !r->tombstone && copy_role_leads(w->view, p->target, r->key, hash) &&
               (!w->view->will_return || copy_role_is_hot(w->node, r, hash) ||
                write_level_of_key(w->node->settings, r->key) != WRITE_LEVEL_ONE);
    }
    return view_lacks(w->view, p->target, r->key, hash, (p->asked->flags & PEER_ALL) != 0);
}

/* Returns the record's heat for the requester. To a mere replica, the highest means hot. */
static uint8_t
page_heat(const struct page *p, const struct store_record *r)
{
    const struct worker *w = p->d->worker;
    uint64_t hash = store_hash(r->key);

    if (p->is_repair || copy_role_leads(w->view, p->target, r->key, hash) ||
        write_level_of_key(w->node->settings, r->key) != WRITE_LEVEL_ONE) {
        return r->frequency;
    }
    if (copy_role_is_hot(w->node, r, hash)) {
        return RECORD_HEAT_MAX;
    }
    return r->frequency < RECORD_HEAT_MAX ? r->frequency : RECORD_HEAT_MAX - 1;
}

/* At level one, the new keys of all primaries together would displace the hot ones. */
static bool
page_marks_new(const struct page *p, const struct store_record *r)
{
    const struct worker *w = p->d->worker;

    return r->is_new && (w->view->node[p->target].info.features & CLUSTER_AGES) != 0 &&
           write_level_of_key(w->node->settings, r->key) != WRITE_LEVEL_ONE;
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
    if (inlined > 0 && r->place != 0) {
        struct store_record heated = *r;

        heated.frequency = page_heat(p, r);
        heated.is_new = page_marks_new(p, r);
        page_rest_add(&p->rest, p->d, &heated);
        p->bytes += RECORD_CODEC_HEAD_MAX + r->value.len;
        return;
    }
    if (inlined > 0 && r->value.ptr == NULL) { /* compressed */
        store_show(w->ctx, store_hash(r->key), STORE_VERIFIED, page_record, p);
        return;
    }
    out.heat = page_heat(p, r);
    out.is_new = page_marks_new(p, r);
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
        p->d->lost = !bulkq_add(p->d->bulk, w->ctx, p->asked->id, (uint16_t)(p->first + p->count),
                                r->pinned) ||
                     p->d->lost;
    }
    head = record_codec_write(&out, w->tx + w->tx_used);
    memcpy(w->tx + w->tx_used + head, inlined > 0 ? r->value.ptr : "", inlined);
    w->tx_used += head + inlined;
    p->bytes += known ? head + PAGE_SERVER_KNOWN_COST : RECORD_CODEC_HEAD_MAX + r->value.len;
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
    *cursor =
        (uint64_t)p->pass << CURSOR_PASS_SHIFT | (uint64_t)p->begun << CURSOR_BEGUN_SHIFT | at;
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

/* Reports a fetch to a stop that may wait for it. Returns true if it only says that it is done. */
static bool
takeover_note(struct worker *w, const struct peer_frame *f)
{
    if (f->flags & PEER_LAST) {
        atomic_fetch_add_explicit(&w->node->taken_over, 1, memory_order_relaxed);
    } else if (w->view && w->view->self != VIEW_NO_NODE &&
               view_node_steps_down(&w->view->node[w->view->self])) {
        atomic_store_explicit(&w->node->fetched_at, w->now, memory_order_relaxed);
    }
    return (f->flags & PEER_LAST) != 0;
}

static void
page_end(struct page *p, uint64_t cursor, bool last)
{
    if (p->rest) {
        if (p->head) {
            page_end_frame(p, 0, false);
        }
        page_rest_end(p->rest, &(struct peer_frame){ .flags = last ? PEER_LAST : 0,
                                                     .id = p->asked->id,
                                                     .ring = cursor,
                                                     .first = p->first });
        return;
    }
    if (!p->head) {
        page_begin_frame(p, 0);
    }
    page_end_frame(p, cursor, last);
}

bool
page_server_run(struct client *d, const struct peer_frame *f, struct slice body)
{
    struct worker *w = d->worker;
    struct page p = { .d = d, .asked = f, .is_repair = (f->flags & PEER_REPAIR) != 0 };
    struct peer_frame later = { .type = PEER_LATER, .id = f->id };
    struct peer_resync resync;
    bool end = false, floors = (f->flags & PEER_WITH_FLOORS) != 0;
    bool is_fetch = (f->flags & PEER_FETCH) != 0;

    if (is_fetch && takeover_note(w, f)) {
        return true;
    }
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
        ((floors || p.is_repair || is_fetch) && f->ring != w->view->ring_digest)) {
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
    page_end(&p, resync.cursor, end);
    return true;
}
