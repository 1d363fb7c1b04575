#include "node/core/replyq.h"
#include "node/core/replyq_segment.h"
#include "store/store_flash.h"
#include <assert.h>
#include <stdlib.h>

/* Bytes. No turn sends more, and further values might have to be decompressed first. */
#define IOV_VALUES_MAX (576u << 10)

#define PIECE_MAX 1024u          /* bytes; longer pieces are not worth a copy */
#define BLOCK_MAX (64u << 10)    /* bytes; only a single larger piece makes a larger block */

bool
replyq_push_borrowed(struct replyq *q, struct replyq_pool *p, const char *bytes, size_t n)
{
    struct replyq_segment *s = q->last;

    assert(bytes || n == 0);
    if (n == 0) {
        return true;
    }
    if (s && s->kind == SEG_BORROWED && s->u.bytes.ptr + s->left == bytes) {
        s->left += n;
        q->bytes += n;
        q->lent_bytes += n;
        return true;
    }
    s = segment_new(p);
    if (!s) {
        return false;
    }
    s->kind = SEG_BORROWED;
    s->left = n;
    s->u.bytes.ptr = bytes;
    segment_append(q, s);
    q->lent_bytes += n;
    return true;
}

/* Returns the last block if it has room for n bytes, else a new one (refs 0). */
static struct replyq_block *
block_find(struct replyq *q, struct replyq_pool *p, size_t n)
{
    struct replyq_block *b;
    size_t cap;

    if (q->last && q->last->kind == SEG_BLOCK) {
        b = q->last->u.bytes.block;
        if (b->cap - b->used >= n) {
            return b;
        }
    }
    /* Grows with the queue, so that a long one is made of few blocks. */
    cap = q->bytes > BLOCK_MAX ? BLOCK_MAX : q->bytes;
    return block_new(q, p, n > cap ? n : cap);
}

bool
replyq_push_copy(struct replyq *q, struct replyq_pool *p, const char *bytes, size_t n)
{
    struct replyq_segment *s = q->last;
    struct replyq_block *b;

    if (n == 0) {
        return true;
    }
    b = block_find(q, p, n);
    if (!b) {
        return false;
    }
    memcpy(b->bytes + b->used, bytes, n);
    if (b->refs == 0 || s->u.bytes.ptr + s->left != b->bytes + b->used) {
        s = segment_new(p);
        if (!s) {
            if (b->refs == 0) {
                block_free(q, p, b);
            }
            return false;
        }
        s->kind = SEG_BLOCK;
        s->left = 0;
        s->u.bytes.ptr = b->bytes + b->used;
        s->u.bytes.block = b;
        b->refs++;
        segment_append(q, s);
    }
    assert(b->used + n <= b->cap);
    b->used += n;
    s->left += n;
    q->bytes += n;
    return true;
}

bool
replyq_push_buf(struct replyq *q, struct replyq_pool *p, struct buf *b)
{
    struct replyq_segment *s;

    if (b->len == 0) {
        buf_free(b);
        return true;
    }
    s = segment_new(p);
    if (!s) {
        return false;
    }
    s->kind = SEG_BLOB;
    s->left = b->len;
    s->u.bytes.ptr = b->ptr;
    s->u.bytes.blob = b->ptr;
    s->u.bytes.blob_cap = b->cap;
    q->heap_bytes += b->cap;
    *b = (struct buf){ 0 };
    segment_append(q, s);
    return true;
}

bool
replyq_push_item(struct replyq *q, struct replyq_pool *p, struct item *item)
{
    struct replyq_segment *s = segment_new(p);

    if (!s) {
        store_unpin(p->ctx, item);
        return false;
    }
    segment_set_item(p, s, item);
    segment_append(q, s);
    return true;
}

void
replyq_set_boundary(struct replyq *q)
{
    if (q->last) {
        q->last->is_marked = true;
    }
}

/* True if the segment is worth copying and fits in room. */
static bool
segment_is_piece(const struct replyq_segment *s, size_t room)
{
    return s->kind != SEG_ITEM && s->left <= PIECE_MAX && s->left <= room;
}

/* Moves the segment's content to room and returns its length. */
static size_t
segment_empty(struct replyq *q, struct replyq_pool *p, struct replyq_segment *s, char *room)
{
    size_t n = s->left;

    if (n > 0) {
        memcpy(room, s->u.bytes.ptr, n);
    }
    q->lent_bytes -= s->kind == SEG_BORROWED ? n : 0;
    segment_drop(q, p, s);
    return n;
}

size_t
replyq_coalesce(struct replyq *q, struct replyq_pool *p, char *room, size_t size)
{
    const struct replyq_segment *limit = replyq_limit(q);
    struct replyq_segment *head = q->first, *s;
    size_t n;

    if (head == limit || head->next == limit || !segment_is_piece(head, size)) {
        return 0; /* nothing, or one piece already */
    }
    n = segment_empty(q, p, head, room);
    while ((s = head->next) != limit && segment_is_piece(s, size - n)) {
        n += segment_empty(q, p, s, room + n);
        head->next = s->next;
        head->is_marked = s->is_marked;
        q->last = q->last == s ? head : q->last;
        s->kind = SEG_BORROWED; /* its content is already released */
        segment_free(q, p, s);
    }
    head->kind = SEG_BORROWED;
    head->left = n;
    head->u.bytes.ptr = room;
    q->lent_bytes += n;
    return n;
}

int
replyq_iov(const struct replyq *q, const struct replyq_pool *p, struct iovec *iov, int max)
{
    const struct replyq_segment *limit = replyq_limit(q);
    size_t values = 0;
    int count = 0;

    assert(max > 0);
    for (const struct replyq_segment *s = q->first; s != limit && count < max; s = s->next) {
        if (s->left == 0) {
            continue; /* empty reply */
        }
        if (s->kind == SEG_ITEM) {
            int spans = value_cursor_iov(&s->u.item.cursor, store_of(p->ctx), iov + count,
                                         max - count);
            size_t seen = 0;

            for (int i = 0; i < spans; i++) {
                seen += iov[count + i].iov_len;
            }
            count += spans;
            values += seen;
            if (seen < s->left || values >= IOV_VALUES_MAX) {
                break; /* what follows may not overtake the rest of this value */
            }
        } else {
            union { const char *in; char *out; } ptr = { .in = s->u.bytes.ptr }; /* only read */

            iov[count++] = (struct iovec){ .iov_base = ptr.out, .iov_len = s->left };
        }
    }
    return count;
}

/* Moves the segment's start forward over n sent bytes. */
static void
segment_advance(struct replyq *q, struct replyq_pool *p, struct replyq_segment *s, size_t n)
{
    const struct store *store = store_of(p->ctx);

    assert(n <= s->left);
    s->left -= n;
    if (s->kind != SEG_ITEM) {
        s->u.bytes.ptr += n;
        q->lent_bytes -= s->kind == SEG_BORROWED ? n : 0;
        return;
    }
    value_cursor_skip(&s->u.item.cursor, store, n);
}

void
replyq_sent(struct replyq *q, struct replyq_pool *p, size_t n)
{
    assert(n <= q->bytes);
    q->bytes -= n;
    while (q->first) {
        struct replyq_segment *s = q->first;

        if (s->kind == SEG_RESERVED) {
            assert(n == 0);
            return;
        }
        if (s->left > n) {
            segment_advance(q, p, s, n);
            return;
        }
        n -= s->left;
        q->lent_bytes -= s->kind == SEG_BORROWED ? s->left : 0;
        q->first = s->next;
        segment_free(q, p, s);
    }
    q->last = NULL;
    assert(n == 0 && q->bytes == 0 && q->lent_bytes == 0 && q->heap_bytes == 0 && q->reserved == 0);
}

/* True if a borrowed segment is followed by one of another kind. */
static bool
replyq_is_mixed(const struct replyq *q)
{
    for (const struct replyq_segment *s = q->first; s; s = s->next) {
        if (s->kind == SEG_BORROWED && s->next && s->next->kind != SEG_BORROWED) {
            return true;
        }
    }
    return q->reserved > 0;
}

/* Detaches a mixed queue: copies all borrowed bytes to one block and keeps the segments. */
static bool
replyq_keep_between(struct replyq *q, struct replyq_pool *p)
{
    struct replyq_block *b = block_new(q, p, q->lent_bytes);

    if (!b) {
        return false;
    }
    for (struct replyq_segment *s = q->first; s; s = s->next) {
        if (s->kind == SEG_BORROWED && s->left > 0) {
            memcpy(b->bytes + b->used, s->u.bytes.ptr, s->left);
            s->kind = SEG_BLOCK;
            s->u.bytes.ptr = b->bytes + b->used;
            s->u.bytes.block = b;
            b->used += s->left;
            b->refs++;
        }
    }
    assert(b->used == q->lent_bytes);
    q->lent_bytes = 0;
    return true;
}

bool
replyq_detach(struct replyq *q, struct replyq_pool *p)
{
    struct replyq old = *q;

    if (q->lent_bytes == 0) {
        return true;
    }
    if (replyq_is_mixed(q)) {
        return replyq_keep_between(q, p);
    }
    *q = (struct replyq){ .heap_bytes = old.heap_bytes, .reserved = old.reserved };
    for (struct replyq_segment *s = old.first, *next; s; s = next) {
        next = s->next;
        if (s->kind != SEG_BORROWED) {
            segment_append(q, s);
            continue;
        }
        if (!replyq_push_copy(q, p, s->u.bytes.ptr, s->left)) {
            segment_append(q, s);
            s->next = next; /* keep the rest linked for replyq_clear() */
            return false;
        }
        segment_free(q, p, s);
    }
    return true;
}

const struct item *
replyq_find_pinned(const struct replyq *q)
{
    const struct replyq_segment *s = q->first;

    while (s && s->kind != SEG_ITEM && s->kind != SEG_STANDBY_ITEM) {
        s = s->next;
    }
    return s ? s->u.item.cursor.item : NULL;
}

bool
replyq_has_loose(const struct replyq *q)
{
    const struct replyq_segment *s = q->first;

    while (s && (s->kind != SEG_ITEM || !store_is_loose(s->u.item.cursor.item))) {
        s = s->next;
    }
    return s != NULL;
}

void
replyq_clear(struct replyq *q, struct replyq_pool *p)
{
    while (q->first) {
        struct replyq_segment *s = q->first;

        q->first = s->next;
        segment_free(q, p, s);
    }
    *q = (struct replyq){ 0 };
}
