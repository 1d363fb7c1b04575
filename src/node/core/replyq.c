#include "node/core/replyq.h"
#include <assert.h>
#include <stdint.h>
#include <stdlib.h>

#define POOL_MAX  1024u          /* spare segments a worker keeps */
#define HOLD_MAX  (16u << 10)    /* bytes; a longer run is sent without waiting for a boundary */
#define PIECE_MAX 1024u          /* bytes; longer pieces are not worth a copy */
#define BLOCK_MAX (64u << 10)    /* bytes; only a single larger piece makes a larger block */

enum segment_kind { SEG_BORROWED, SEG_BLOCK, SEG_BLOB, SEG_ITEM, SEG_RESERVED };

struct replyq_segment {
    struct replyq_segment *next;
    enum segment_kind      kind;
    bool                   is_marked;   /* a boundary follows */
    size_t                 left;        /* bytes still to be sent */
    union {
        struct {
            const char          *ptr;
            struct replyq_block *block; /* SEG_BLOCK; SEG_RESERVED: its note, or NULL */
            char                *blob;  /* SEG_BLOB: the allocation */
            size_t               blob_cap;
        } bytes;
        struct {
            struct value_cursor cursor;
            uint32_t            bytes;  /* of the whole value */
        } item;                         /* SEG_ITEM */
    } u;
};

/* Returns an empty, unreferenced block for n bytes, or NULL if out of memory. */
static struct replyq_block *
block_new(struct replyq *q, struct replyq_pool *p, size_t n)
{
    struct replyq_block *b = replyq_pool_alloc(p, n);

    q->heap_bytes += b ? b->cap : 0;
    return b;
}

static void
block_free(struct replyq *q, struct replyq_pool *p, struct replyq_block *b)
{
    assert(b->refs == 0 && q->heap_bytes >= b->cap);
    q->heap_bytes -= b->cap;
    replyq_pool_release(p, b);
}

static struct replyq_segment *
segment_new(struct replyq_pool *p)
{
    struct replyq_segment *s = freelist_alloc(&p->spare, sizeof *s);

    if (s) {
        s->is_marked = false;
        s->u.bytes.block = NULL;
    }
    return s;
}

/* Releases the segment's content. */
static void
segment_drop(struct replyq *q, struct replyq_pool *p, struct replyq_segment *s)
{
    switch (s->kind) {
    case SEG_BORROWED:
        break;
    case SEG_RESERVED:
        q->reserved--;
        replyq_free_note(q, p, s->u.bytes.block);
        break;
    case SEG_BLOCK:
        assert(s->u.bytes.block->refs > 0);
        if (--s->u.bytes.block->refs == 0) {
            block_free(q, p, s->u.bytes.block);
        }
        break;
    case SEG_BLOB:
        q->heap_bytes -= s->u.bytes.blob_cap;
        free(s->u.bytes.blob);
        break;
    case SEG_ITEM:
        p->pinned_bytes -= s->u.item.bytes;
        store_unpin(p->ctx, s->u.item.cursor.item);
        break;
    }
}

/* Also frees the segment, but does not unlink it. */
static void
segment_free(struct replyq *q, struct replyq_pool *p, struct replyq_segment *s)
{
    segment_drop(q, p, s);
    freelist_release(&p->spare, s, POOL_MAX);
}

static void
segment_append(struct replyq *q, struct replyq_segment *s)
{
    s->next = NULL;
    if (q->last) {
        q->last->next = s;
    } else {
        q->first = s;
    }
    q->last = s;
    q->bytes += s->left;
}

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
    s->kind = SEG_ITEM;
    value_cursor_init(&s->u.item.cursor, store_of(p->ctx), item);
    s->left = s->u.item.cursor.left;
    s->u.item.bytes = s->u.item.cursor.left;
    p->pinned_bytes += s->left;
    segment_append(q, s);
    return true;
}

struct replyq_segment *
replyq_reserve(struct replyq *q, struct replyq_pool *p)
{
    struct replyq_segment *s = segment_new(p);

    if (s) {
        s->kind = SEG_RESERVED;
        s->left = 0;
        segment_append(q, s);
        q->reserved++;
    }
    return s;
}

void
replyq_fill(struct replyq *q, struct replyq_segment *slot, const char *bytes, size_t n)
{
    assert(slot->kind == SEG_RESERVED && q->reserved > 0);
    slot->kind = SEG_BORROWED;
    slot->left = n;
    slot->u.bytes.ptr = n > 0 ? bytes : ""; /* never NULL: used in pointer arithmetic */
    q->reserved--;
    q->bytes += n;
    q->lent_bytes += n;
}

bool
replyq_fill_copy(struct replyq *q, struct replyq_segment *slot, const char *bytes, size_t n)
{
    char *copy;

    if (n == 0) {
        replyq_fill(q, slot, NULL, 0);
        return true;
    }
    copy = malloc(n);
    if (!copy) {
        return false;
    }
    assert(slot->kind == SEG_RESERVED && q->reserved > 0);
    memcpy(copy, bytes, n);
    slot->kind = SEG_BLOB;
    slot->left = n;
    slot->u.bytes.ptr = copy;
    slot->u.bytes.blob = copy;
    slot->u.bytes.blob_cap = n;
    q->reserved--;
    q->bytes += n;
    q->heap_bytes += n;
    return true;
}

/* Inserts a segment after `before`. The caller sets its kind. */
static struct replyq_segment *
segment_insert(struct replyq *q, struct replyq_pool *p, struct replyq_segment *before)
{
    struct replyq_segment *s = segment_new(p);

    if (s) {
        s->left = 0;
        s->next = before->next;
        before->next = s;
        if (q->last == before) {
            q->last = s;
        }
    }
    return s;
}

struct replyq_segment *
replyq_reserve_after(struct replyq *q, struct replyq_pool *p, struct replyq_segment *slot)
{
    struct replyq_segment *behind = segment_insert(q, p, slot);

    assert(slot->kind == SEG_RESERVED);
    if (behind) {
        behind->kind = SEG_RESERVED;
        behind->is_marked = slot->is_marked;
        slot->is_marked = false;
        q->reserved++;
    }
    return behind;
}

struct replyq_segment *
replyq_fill_partial(struct replyq *q, struct replyq_pool *p, struct replyq_segment *slot,
                    struct slice front, struct slice back)
{
    struct replyq_segment *fresh = segment_insert(q, p, slot), *behind = NULL;

    if (!fresh) {
        return NULL;
    }
    fresh->kind = SEG_RESERVED;
    q->reserved++;
    if (back.len > 0) {
        behind = segment_insert(q, p, fresh);
        if (!behind) {
            slot->next = fresh->next;
            q->last = q->last == fresh ? slot : q->last;
            segment_free(q, p, fresh);
            return NULL;
        }
        behind->kind = SEG_RESERVED;
        q->reserved++;
        replyq_fill(q, behind, back.ptr, back.len);
    }
    (behind ? behind : fresh)->is_marked = slot->is_marked;
    slot->is_marked = false;
    replyq_fill(q, slot, front.ptr, front.len);
    return fresh;
}

void
replyq_set_boundary(struct replyq *q)
{
    if (q->last) {
        q->last->is_marked = true;
    }
}

void
replyq_set_boundary_at(struct replyq_segment *filled)
{
    filled->is_marked = true;
}

/* Returns the first segment that may not be sent yet, or NULL. */
static const struct replyq_segment *
replyq_limit(const struct replyq *q)
{
    const struct replyq_segment *limit = q->first, *s;
    size_t n = 0;

    if (q->reserved == 0) {
        return NULL;
    }
    for (s = q->first; s->kind != SEG_RESERVED; s = s->next) {
        n += s->left;
        limit = s->is_marked ? s->next : limit;
    }
    return n > HOLD_MAX ? s : limit;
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

size_t
replyq_retract(struct replyq *q, struct replyq_pool *p, struct replyq_segment *slot, char *room,
               size_t size)
{
    struct replyq_segment *before = slot, *s;
    size_t n = 0;

    assert(slot->kind == SEG_RESERVED);
    while ((s = before->next) != NULL) {
        if (s->kind == SEG_RESERVED) {
            before = s;
            continue;
        }
        assert(s->kind != SEG_ITEM);
        if (s->left > 0 && n < size) {
            memcpy(room + n, s->u.bytes.ptr, s->left < size - n ? s->left : size - n);
        }
        n += s->left;
        q->bytes -= s->left;
        q->lent_bytes -= s->kind == SEG_BORROWED ? s->left : 0;
        before->next = s->next;
        before->is_marked = before->is_marked || s->is_marked;
        q->last = q->last == s ? before : q->last;
        segment_free(q, p, s);
    }
    return n;
}

int
replyq_iov(const struct replyq *q, const struct replyq_pool *p, struct iovec *iov, int max)
{
    const struct replyq_segment *limit = replyq_limit(q);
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
            if (seen < s->left) {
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
    while (n > 0) {
        size_t span, step;

        value_cursor_span(&s->u.item.cursor, store, &span);
        assert(span > 0);
        step = span < n ? span : n;
        value_cursor_advance(&s->u.item.cursor, store, step);
        n -= step;
    }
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

struct replyq_block *
replyq_add_note(struct replyq *q, struct replyq_pool *p, struct replyq_segment *slot, size_t n)
{
    assert(slot->kind == SEG_RESERVED && !slot->u.bytes.block);
    slot->u.bytes.block = block_new(q, p, n);
    return slot->u.bytes.block;
}

struct replyq_block *
replyq_take_note(struct replyq_segment *slot)
{
    struct replyq_block *note = slot->u.bytes.block;

    assert(slot->kind == SEG_RESERVED);
    slot->u.bytes.block = NULL;
    return note;
}

void
replyq_free_note(struct replyq *q, struct replyq_pool *p, struct replyq_block *note)
{
    if (note) {
        block_free(q, p, note);
    }
}

const struct replyq_segment *
replyq_find_reserved(const struct replyq *q, size_t *ret_ready)
{
    const struct replyq_segment *s = q->first;

    *ret_ready = 0;
    for (const struct replyq_segment *limit = replyq_limit(q); s != limit; s = s->next) {
        *ret_ready += s->left;
    }
    while (s->kind != SEG_RESERVED) {
        s = s->next;
    }
    return s;
}

const struct item *
replyq_find_pinned(const struct replyq *q)
{
    const struct replyq_segment *s = q->first;

    while (s && s->kind != SEG_ITEM) {
        s = s->next;
    }
    return s ? s->u.item.cursor.item : NULL;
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
