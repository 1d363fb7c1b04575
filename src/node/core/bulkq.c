#include "node/core/bulkq.h"
#include <assert.h>
#include <stdlib.h>

struct bulkq_value {
    struct bulkq_value *next;
    uint64_t            id;
    uint16_t            first;
    bool                is_cancelled; /* its current chunk is the last */
    bool                is_pulled;    /* it is or was held */
    uint32_t            credit;       /* bytes that may be sent; 0: it is held */
    uint32_t            since;        /* store second since which it is held */
    struct item        *item;
    struct value_cursor cursor;
};

#define SPARE_MAX 16u /* values */

static void
value_free(struct bulkq *l, struct bulkq_value *v, struct store_ctx *ctx)
{
    l->bytes -= v->credit;
    store_unpin(ctx, v->item);
    freelist_release(&l->spare, v, SPARE_MAX);
}

static void
bulk_append(struct bulkq *l, struct bulkq_value *v)
{
    v->next = NULL;
    if (l->last) {
        l->last->next = v;
    } else {
        l->first = v;
    }
    l->last = v;
}

/* Returns a value without credit. Ends the pin and returns NULL if out of memory. */
static struct bulkq_value *
value_new(struct bulkq *l, struct store_ctx *ctx, uint64_t id, uint16_t first, struct item *item)
{
    struct bulkq_value *v = freelist_alloc(&l->spare, sizeof(struct bulkq_value));

    if (!v) {
        store_unpin(ctx, item);
        return NULL;
    }
    *v = (struct bulkq_value){ .id = id, .first = first, .item = item };
    value_cursor_init(&v->cursor, store_of(ctx), item);
    assert(v->cursor.left > 0);
    return v;
}

/* Lets the value send up to so many more bytes. */
static void
value_credit(struct bulkq *l, struct bulkq_value *v, uint64_t bytes)
{
    uint32_t most = v->cursor.left - v->credit, more = bytes < most ? (uint32_t)bytes : most;

    v->credit += more;
    l->bytes += more;
}

bool
bulkq_add(struct bulkq *l, struct store_ctx *ctx, uint64_t id, uint16_t first, struct item *item)
{
    struct bulkq_value *v = value_new(l, ctx, id, first, item);

    if (v) {
        value_credit(l, v, UINT64_MAX);
        bulk_append(l, v);
    }
    return v != NULL;
}

static struct bulkq_value **
held_bucket(struct bulkq *l, uint64_t id, uint16_t first)
{
    return &l->held[(id + first) % BULKQ_BUCKETS];
}

static void
held_add(struct bulkq *l, struct store_ctx *ctx, struct bulkq_value *v)
{
    struct bulkq_value **bucket = held_bucket(l, v->id, v->first);

    v->is_pulled = true;
    v->since = store_seconds(ctx);
    v->next = *bucket;
    *bucket = v;
}

/* Writes the header of the first value's next chunk. */
static void
part_begin(struct bulkq *l)
{
    const struct bulkq_value *v = l->first;
    size_t n = v->credit < PEER_PART_MAX ? v->credit : PEER_PART_MAX;
    struct peer_frame f = {
        .type = PEER_PART,
        .flags = n == v->cursor.left ? PEER_LAST : 0,
        .body_len = (uint32_t)n,
        .id = v->id,
        .first = v->first,
    };

    peer_write_header(&f, l->head);
    l->head_left = PEER_HEADER;
    l->part_left = n;
}

int
bulkq_iov(struct bulkq *l, const struct store *store, struct iovec *iov, int max)
{
    size_t left;
    int count = 0, spans;

    if (!l->first || max < 1) {
        return 0;
    }
    if (l->head_left == 0 && l->part_left == 0) {
        part_begin(l);
    }
    if (l->head_left > 0) {
        iov[count++] = (struct iovec){ .iov_base = l->head + PEER_HEADER - l->head_left,
                                       .iov_len = l->head_left };
    }
    spans = value_cursor_iov(&l->first->cursor, store, iov + count, max - count);
    left = l->part_left;
    for (int i = 0; i < spans && left > 0; i++) {
        struct iovec *span = &iov[count++];

        span->iov_len = span->iov_len < left ? span->iov_len : left;
        left -= span->iov_len;
    }
    return count;
}

static size_t
spans_bytes(const struct iovec *iov, int count)
{
    size_t n = 0;

    for (int i = 0; i < count; i++) {
        n += iov[i].iov_len;
    }
    return n;
}

int
bulkq_append_iov(struct bulkq *l, const struct store *store, struct iovec *iov, int count, int max,
                 size_t unsent)
{
    if (spans_bytes(iov, count) < unsent) {
        return count;
    }
    return count + bulkq_iov(l, store, iov + count, max - count);
}

bool
bulkq_is_complete(const struct bulkq *l, const struct iovec *iov, int count)
{
    return spans_bytes(iov, count) == l->head_left + l->part_left;
}

/* After a chunk, moves the value to the back of the queue, holds it, or frees it. */
static void
part_end(struct bulkq *l, struct store_ctx *ctx)
{
    struct bulkq_value *v = l->first;

    l->begun = false;
    l->first = v->next;
    if (!l->first) {
        l->last = NULL;
    }
    if (v->cursor.left == 0 || v->is_cancelled) {
        value_free(l, v, ctx);
    } else if (v->credit == 0) {
        held_add(l, ctx, v);
    } else {
        bulk_append(l, v);
    }
}

size_t
bulkq_done(struct bulkq *l, struct store_ctx *ctx, size_t n)
{
    size_t head = n < l->head_left ? n : l->head_left, body, ret;

    l->head_left -= (unsigned)head;
    body = n - head < l->part_left ? n - head : l->part_left;
    l->begun = l->begun || n > 0;
    ret = head + body;
    l->part_left -= body;
    l->bytes -= body;
    if (body > 0) {
        l->first->credit -= (uint32_t)body;
        value_cursor_skip(&l->first->cursor, store_of(ctx), body);
    }
    if (ret > 0 && l->head_left == 0 && l->part_left == 0) {
        part_end(l, ctx);
    }
    return ret;
}

/* Cancels a queued value of frame id: the pulled one of that entry, or any if first is negative. */
static void
queued_cancel(struct bulkq *l, struct store_ctx *ctx, uint64_t id, int first)
{
    struct bulkq_value **at = &l->first, *before = NULL, *v;

    for (; (v = *at) != NULL; at = &v->next) {
        if (v->id == id && (first < 0 || (v->is_pulled && v->first == first))) {
            break;
        }
        before = v;
    }
    if (v && v == l->first && l->head_left + l->part_left > 0) {
        v->is_cancelled = true;
    } else if (v) {
        *at = v->next;
        l->last = l->last == v ? before : l->last;
        value_free(l, v, ctx);
    }
}

void
bulkq_cancel(struct bulkq *l, struct store_ctx *ctx, uint64_t id)
{
    queued_cancel(l, ctx, id, -1);
}

void
bulkq_drop(struct bulkq *l, struct store_ctx *ctx)
{
    bulkq_pull_all(l);
    while (l->first) {
        struct bulkq_value *v = l->first;

        l->first = v->next;
        value_free(l, v, ctx);
    }
    freelist_fini(&l->spare);
    *l = (struct bulkq){ 0 };
}

/* -- held values ------------------------------------------------------------------------------- */

bool
bulkq_hold(struct bulkq *l, struct store_ctx *ctx, uint64_t id, uint16_t first, struct item *item)
{
    struct bulkq_value *v = value_new(l, ctx, id, first, item);

    if (v) {
        held_add(l, ctx, v);
    }
    return v != NULL;
}

bool
bulkq_pull(struct bulkq *l, struct store_ctx *ctx, const struct peer_pull *pull)
{
    struct bulkq_value **at = held_bucket(l, pull->frame, pull->index), *v;

    while (*at && ((*at)->id != pull->frame || (*at)->first != pull->index)) {
        at = &(*at)->next;
    }
    v = *at;
    if (v && pull->kind == PEER_PULL_DROP) {
        *at = v->next;
        value_free(l, v, ctx);
    } else if (pull->kind == PEER_PULL_DROP) {
        queued_cancel(l, ctx, pull->frame, pull->index);
    } else if (v && pull->kind == PEER_PULL_SHARE) {
        struct item *shared = store_share(ctx, v->item);

        if (!shared || !bulkq_hold(l, ctx, pull->to_frame, 0, shared)) {
            return true; /* its first pull reports that */
        }
    } else if (v && pull->bytes > 0) {
        *at = v->next;
        value_credit(l, v, pull->bytes);
        bulk_append(l, v);
    }
    return v || pull->kind != PEER_PULL_MORE;
}

void
bulkq_pull_all(struct bulkq *l)
{
    for (unsigned i = 0; i < BULKQ_BUCKETS; i++) {
        for (struct bulkq_value *v; (v = l->held[i]) != NULL;) {
            l->held[i] = v->next;
            bulk_append(l, v);
        }
    }
    for (struct bulkq_value *v = l->first; v; v = v->next) {
        value_credit(l, v, UINT64_MAX);
    }
}

void
bulkq_shed(struct bulkq *l, struct store_ctx *ctx, uint32_t seconds)
{
    for (unsigned i = 0; i < BULKQ_BUCKETS; i++) {
        for (struct bulkq_value **at = &l->held[i], *v; (v = *at) != NULL;) {
            if (store_seconds(ctx) - v->since > seconds) {
                *at = v->next;
                value_free(l, v, ctx);
            } else {
                at = &v->next;
            }
        }
    }
}
