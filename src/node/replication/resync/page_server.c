#include "node/replication/resync/page_server.h"
#include "cluster/view.h"
#include "node/core/bulkq.h"
#include "node/core/reply_writer.h"
#include "node/replication/copies/copy_role.h"
#include "node/replication/resync/page_rest.h"
#include "node/replication/resync/page_scan.h"
#include "node/replication/resync/removal_sync.h"
#include "node/wal/record_convert.h"
#include "proto/record_codec.h"
#include "store/store_replication.h"

#define PAGE_ROOM       (160u << 10)        /* of the send buffer */
#define CURSOR_REMOVALS (UINT64_C(3) << 62) /* plus the position in them */
#define PREFETCH_KEYS   16u
#define BACKLOG         (2 * USEC_PER_MSEC) /* a request has waited so long: the link is busy */

/* Estimates of the CPU time on the busier side. */
#define SCANNED_PER_USEC 16u
#define RECORDS_PER_USEC 3u
#define BYTES_PER_USEC   4096u

/* The page that is being written into the worker's send buffer. */
struct page {
    struct client *d;
    const struct peer_frame *asked;
    struct page_query query;
    unsigned scanned, shown; /* records */
    char *head;              /* of the open frame; NULL: none */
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

/* Returns the header of the next frame, without its length. */
static struct peer_frame
page_header(const struct page *p, uint64_t cursor, bool last)
{
    size_t cost =
        1 + p->scanned / SCANNED_PER_USEC + p->shown / RECORDS_PER_USEC + p->bytes / BYTES_PER_USEC;

    return (struct peer_frame){ .type = PEER_RECORDS,
                                .flags = last ? PEER_LAST : 0,
                                .id = p->asked->id,
                                .cursor = cursor,
                                .first = p->first,
                                .count = p->count,
                                .cost_usec = (uint32_t)cost };
}

static void
page_end_frame(struct page *p, uint64_t cursor, bool last)
{
    struct worker *w = p->d->worker;
    struct peer_frame f = page_header(p, cursor, last);

    f.body_len = (uint32_t)(w->tx + w->tx_used - p->head - PEER_HEADER);
    peer_write_header(&f, p->head);
    p->first = (uint16_t)(p->first + p->count);
    p->head = NULL;
}

/* Returns the record's heat for the requester. To a mere replica, the highest means hot. */
static uint8_t
page_heat(const struct page *p, const struct store_record *r)
{
    const struct worker *w = p->d->worker;
    uint64_t hash = store_hash(r->key);

    if ((p->query.flags & PEER_REPAIR) || copy_role_leads(w->view, p->query.target, r->key, hash) ||
        worker_level_of(w, r->key) != WRITE_LEVEL_ONE) {
        return r->frequency;
    }
    if (copy_role_is_hot(w->node, r, hash)) {
        return RECORD_HEAT_MAX;
    }
    return r->frequency < RECORD_HEAT_MAX ? r->frequency : RECORD_HEAT_MAX - 1;
}

/* At level one, the new keys of all primaries together would displace the hot ones. But a new
 * placement moves most keys, which would then all count as old. And a full node that returns with
 * its records would decline all that it has missed. */
static bool
page_marks_new(const struct page *p, const struct store_record *r)
{
    const struct worker *w = p->d->worker;
    const struct view_node *to = &w->view->node[p->query.target];

    return r->is_new && member_can(&to->info, CAN_AGES) &&
           (worker_level_of(w, r->key) != WRITE_LEVEL_ONE ||
            ((w->view->is_reshaping || (!to->serving && p->query.resync.since != 0)) &&
             copy_role_leads(w->view, p->query.target, r->key, store_hash(r->key))));
}

static void
page_record(void *arg, const struct store_record *r)
{
    struct page *p = arg;
    struct worker *w = p->d->worker;
    bool known = page_scan_omits_value(w, &p->query, r);
    size_t inlined = r->pinned || known ? 0 : r->value.len, head;
    struct record out = record_convert_to_wire(w->node->store, r);

    if (!page_scan_wants(w, &p->query, r, store_hash(r->key))) {
        return;
    }
    if (inlined > 0 && r->place != 0) {
        struct store_record heated = *r;

        heated.frequency = page_heat(p, r);
        heated.is_new = page_marks_new(p, r);
        page_rest_add(&p->rest, p->d, &heated);
        p->bytes += r->key.len + r->value.len;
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
    p->bytes += head + (known ? 0 : r->value.len);
    p->count++;
}

/* True if all workers replicate to the requester, so that a page stays current. False during a
 * ring barrier, when this node may still lack writes of others. */
static bool
resync_is_told(const struct worker *w, const struct peer_resync *resync, uint16_t target)
{
    const struct view *v = w->view;

    return target != VIEW_NO_NODE && v->next_ring_id == resync->goal && !v->waits &&
           v->node[target].state < MEMBER_DEAD && workers_oldest_view(w->node) >= v->number;
}

/* Adds the records of the hashes until the page is full. Returns the number of hashes consumed. */
static unsigned
page_fill(struct page *p, struct slice hashes)
{
    struct worker *w = p->d->worker;
    unsigned kinds = p->query.flags & PEER_REPAIR ? STORE_ANY | STORE_NO_VALUES
                                                  : STORE_VERIFIED | STORE_NO_DECOMPRESSION;
    struct slice ahead = hashes;
    uint64_t hash, next;

    for (; p->bytes < PAGE_SCAN_BYTES && peer_read_hash(&hashes, &hash) == PEER_OK; p->shown++) {
        if (p->shown % PREFETCH_KEYS == 0) {
            while (w->prefetch.count < PREFETCH_KEYS && peer_read_hash(&ahead, &next) == PEER_OK) {
                store_prefetch_add(w->node->store, &w->prefetch, next);
            }
            store_prefetch_items(w->node->store, &w->prefetch);
        }
        store_show(w->ctx, hash, kinds, page_record, p);
    }
    return p->shown;
}

/* Writes the next removals, which come last to cover what was lost while the pages were read.
 * Returns true at their end. */
static bool
removals_write(struct worker *w, uint16_t to, const struct peer_frame *asked, uint64_t *cursor)
{
    uint64_t at = *cursor - CURSOR_REMOVALS;
    bool end = true;

    if (asked->flags & PEER_WITH_REMOVALS) {
        end = removal_sync_write(w, to, asked->id, &at);
    } else {
        removal_sync_write_floors(w, asked->id);
    }
    *cursor = CURSOR_REMOVALS + at;
    return end;
}

static bool
self_steps_down(const struct view *v)
{
    return v && v->self != VIEW_NO_NODE && view_node_steps_down(&v->node[v->self]);
}

/* Reports a fetch to a stop that may wait for it. Returns true if it only says that it is done. */
static bool
takeover_note(struct worker *w, const struct peer_frame *f)
{
    if (f->flags & PEER_LAST) {
        atomic_fetch_add_explicit(&w->node->taken_over, 1, memory_order_relaxed);
    } else if (self_steps_down(w->view)) {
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
        page_rest_end(p->rest, page_header(p, cursor, last));
        return;
    }
    if (!p->head) {
        page_begin_frame(p, 0);
    }
    page_end_frame(p, cursor, last);
}

/* Writes the page after the query's cursor. Returns false if the requester has to ask again. */
static bool
page_write_next(struct page *p)
{
    struct worker *w = p->d->worker;
    unsigned flags = p->query.flags, lane = p->asked->first;
    struct page_keys keys;

    if (!page_scan_take(w, &p->query, lane, &keys)) {
        return false;
    }
    unsigned count = page_fill(p, slice_of(keys.hash, (size_t)keys.count * PEER_HASH));
    bool is_last = keys.is_last && count == keys.count;
    bool has_removals = is_last && lane == 0 && (flags & PEER_WITH_FLOORS) != 0;

    p->scanned = keys.scanned;
    page_end(p, has_removals ? CURSOR_REMOVALS : keys.cursor + count, is_last && !has_removals);
    /* A first page is no progress: a resync that always starts again must not hold a stop. */
    if (p->query.resync.cursor != 0 && self_steps_down(w->view)) {
        atomic_store_explicit(&w->node->moved_at, w->now, memory_order_relaxed);
    }
    return true;
}

/* Returns false if the requester has to ask again. */
static bool
page_write(struct page *p, struct slice hashes, usec_t heard)
{
    struct worker *w = p->d->worker;
    const struct peer_frame *f = p->asked;
    uint64_t cursor = p->query.resync.cursor;

    /* Forwarded commands and writes wait behind the pages, so a busy link gets one at a time. */
    if ((f->first > 1 && w->now - heard > BACKLOG) ||
        !resync_is_told(w, &p->query.resync, p->query.target) ||
        ((f->flags & (PEER_WITH_FLOORS | PEER_REPAIR | PEER_FETCH)) &&
         f->ring != w->view->ring_digest)) {
        return false;
    }
    if (p->query.is_by_hash) {
        page_end(p, page_fill(p, hashes), false);
        return true;
    }
    if ((f->flags & PEER_WITH_FLOORS) && cursor >= CURSOR_REMOVALS) {
        bool is_last = removals_write(w, p->query.target, f, &cursor);

        page_end(p, cursor, is_last);
        return true;
    }
    return page_write_next(p);
}

bool
page_server_run(struct client *d, const struct peer_frame *f, struct slice body, usec_t heard)
{
    struct worker *w = d->worker;
    struct page p = { .d = d,
                      .asked = f,
                      .query = { .flags = f->flags, .is_by_hash = f->count > 0 } };

    if ((f->flags & PEER_FETCH) && takeover_note(w, f)) {
        return true;
    }
    if (peer_read_resync(&body, &p.query.resync) != PEER_OK || body.len != f->count * PEER_HASH ||
        f->first >= PEER_LANES || !w->view) {
        d->closing = d->broken = true;
        return true;
    }
    if (WORKER_TX_BYTES - w->tx_used < PAGE_ROOM) {
        return false;
    }
    p.query.target = view_find(w->view, p.query.resync.from);
    if (!page_write(&p, body, heard)) {
        reply_writer_frame(w, &(struct peer_frame){ .type = PEER_LATER, .id = f->id });
    }
    return true;
}
