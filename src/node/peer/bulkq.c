#include "node/peer/bulkq.h"
#include <assert.h>
#include <stdlib.h>

struct bulkq_value {
    struct bulkq_value *next;
    uint64_t            id;
    uint16_t            first;
    bool                is_cancelled; /* its current chunk is the last */
    struct item        *item;
    struct value_cursor cursor;
};

#define SPARE_MAX 16u /* values */

static void
value_free(struct bulkq *l, struct bulkq_value *v, struct store_ctx *ctx)
{
    l->bytes -= v->cursor.left;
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

bool
bulkq_add(struct bulkq *l, struct store_ctx *ctx, uint64_t id, uint16_t first, struct item *item)
{
    struct bulkq_value *v = freelist_alloc(&l->spare, sizeof(struct bulkq_value));

    if (!v) {
        store_unpin(ctx, item);
        return false;
    }
    *v = (struct bulkq_value){ .id = id, .first = first, .item = item };
    value_cursor_init(&v->cursor, store_of(ctx), item);
    assert(v->cursor.left > 0);
    l->bytes += v->cursor.left;
    bulk_append(l, v);
    return true;
}

/* Writes the header of the first value's next chunk. */
static void
part_begin(struct bulkq *l)
{
    const struct bulkq_value *v = l->first;
    size_t n = v->cursor.left < PEER_PART_MAX ? v->cursor.left : PEER_PART_MAX;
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

/* After a chunk, moves the value to the back of the queue, or frees it if it is complete. */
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
    while (body > 0) {
        size_t span, step;

        value_cursor_span(&l->first->cursor, store_of(ctx), &span);
        assert(span > 0);
        step = span < body ? span : body;
        value_cursor_advance(&l->first->cursor, store_of(ctx), step);
        body -= step;
    }
    if (ret > 0 && l->head_left == 0 && l->part_left == 0) {
        part_end(l, ctx);
    }
    return ret;
}

void
bulkq_cancel(struct bulkq *l, struct store_ctx *ctx, uint64_t id)
{
    struct bulkq_value **at = &l->first, *before = NULL, *v;

    for (; *at && (*at)->id != id; at = &(*at)->next) {
        before = *at;
    }
    v = *at;
    if (v && v == l->first && l->head_left + l->part_left > 0) {
        v->is_cancelled = true;
    } else if (v) {
        *at = v->next;
        l->last = l->last == v ? before : l->last;
        value_free(l, v, ctx);
    }
}

void
bulkq_drop(struct bulkq *l, struct store_ctx *ctx)
{
    while (l->first) {
        struct bulkq_value *v = l->first;

        l->first = v->next;
        value_free(l, v, ctx);
    }
    freelist_fini(&l->spare);
    *l = (struct bulkq){ 0 };
}
