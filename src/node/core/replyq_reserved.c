/*
 * replyq_reserved.c - reserves the positions of replies that are not ready, and fills them.
 */
#include "node/core/replyq.h"
#include "node/core/replyq_segment.h"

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

/* Makes the segment a copy of the parts, at the end of the block. */
static void
segment_set_copy(struct replyq *q, struct replyq_segment *s, struct replyq_block *b,
                 const struct slice *parts, unsigned count)
{
    s->kind = SEG_BLOCK;
    s->left = 0;
    s->u.bytes.ptr = b->bytes + b->used;
    s->u.bytes.block = b;
    for (unsigned i = 0; i < count; i++) {
        if (parts[i].len > 0) {
            memcpy(b->bytes + b->used + s->left, parts[i].ptr, parts[i].len);
        }
        s->left += parts[i].len;
    }
    b->used += s->left;
    b->refs++;
    q->bytes += s->left;
}

/* Links the item and the tail after the filled slot.  Takes ownership of both segments. */
static void
item_insert(struct replyq *q, struct replyq_segment *slot, struct replyq_segment *item,
            struct replyq_segment *tail)
{
    tail->next = slot->next;
    tail->is_marked = slot->is_marked;
    item->next = tail;
    slot->next = item;
    slot->is_marked = false;
    q->last = q->last == slot ? tail : q->last;
    q->bytes += item->left;
}

bool
replyq_fill_copy(struct replyq *q, struct replyq_pool *p, struct replyq_segment *slot,
                 const struct slice parts[3], struct item *pinned)
{
    size_t n = parts[0].len + parts[1].len + parts[2].len;

    assert(slot->kind == SEG_RESERVED && q->reserved > 0);
    if (n == 0 && !pinned) {
        replyq_fill(q, slot, NULL, 0);
        return true;
    }
    struct replyq_block *b = block_new(q, p, n);
    struct replyq_segment *item = pinned && b ? segment_new(p) : NULL;
    struct replyq_segment *tail = item ? segment_new(p) : NULL;
    if (!b || (pinned && !tail)) {
        free(item);
        replyq_free_note(q, p, b);
        if (pinned) {
            store_unpin(p->ctx, pinned);
        }
        return false;
    }
    q->reserved--;
    segment_set_copy(q, slot, b, parts, pinned ? 2 : 3);
    if (pinned) {
        segment_set_item(p, item, pinned);
        segment_set_copy(q, tail, b, parts + 2, 1);
        item_insert(q, slot, item, tail);
    }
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

char *
replyq_add_standby(struct replyq *q, struct replyq_pool *p, struct replyq_segment *slot, size_t n)
{
    struct replyq_block *b = block_new(q, p, n);
    struct replyq_segment *s = b ? segment_new(p) : NULL;

    assert(slot->kind == SEG_RESERVED && slot == q->last && n > 0);
    if (!s) {
        replyq_free_note(q, p, b);
        return NULL;
    }
    b->refs = 1;
    b->used = n;
    s->kind = SEG_STANDBY_BLOCK;
    s->left = 0;
    s->u.bytes.ptr = b->bytes;
    s->u.bytes.block = b;
    segment_append(q, s);
    return b->bytes;
}

bool
replyq_add_standby_item(struct replyq *q, struct replyq_pool *p, struct replyq_segment *slot,
                        struct item *item)
{
    assert(slot->kind == SEG_RESERVED && slot == q->last);
    if (!replyq_push_item(q, p, item)) {
        return false;
    }
    q->bytes -= q->last->left;
    q->last->left = 0;
    q->last->kind = SEG_STANDBY_ITEM;
    return true;
}

size_t
replyq_standby_bytes(const struct replyq_segment *slot)
{
    const struct replyq_segment *s = slot->next;

    assert(slot->kind == SEG_RESERVED);
    if (s && s->kind == SEG_STANDBY_BLOCK) {
        return s->u.bytes.block->used;
    }
    return s && s->kind == SEG_STANDBY_ITEM ? s->u.item.bytes : 0;
}

bool
replyq_fill_standby(struct replyq *q, struct replyq_pool *p, struct replyq_segment *slot,
                    struct slice front, struct slice back)
{
    struct replyq_segment *value = slot->next;
    size_t n = replyq_standby_bytes(slot);

    assert(n > 0);
    if (back.len > 0) {
        struct replyq_segment *behind = segment_insert(q, p, value);

        if (!behind) {
            return false;
        }
        behind->kind = SEG_RESERVED;
        behind->is_marked = value->is_marked;
        value->is_marked = false;
        q->reserved++;
        replyq_fill(q, behind, back.ptr, back.len);
    }
    value->kind = value->kind == SEG_STANDBY_ITEM ? SEG_ITEM : SEG_BLOCK;
    value->left = n;
    q->bytes += n;
    replyq_fill(q, slot, front.ptr, front.len);
    return true;
}

void
replyq_drop_standby(struct replyq *q, struct replyq_pool *p, struct replyq_segment *slot)
{
    struct replyq_segment *s = slot->next;

    if (replyq_standby_bytes(slot) > 0) {
        slot->next = s->next;
        slot->is_marked = slot->is_marked || s->is_marked;
        q->last = q->last == s ? slot : q->last;
        segment_free(q, p, s);
    }
}

void
replyq_set_boundary_at(struct replyq_segment *filled)
{
    filled->is_marked = true;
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

struct replyq_block *
replyq_add_note(struct replyq *q, struct replyq_pool *p, struct replyq_segment *slot, size_t n)
{
    assert(slot->kind == SEG_RESERVED && !slot->u.bytes.block);
    slot->u.bytes.block = block_new(q, p, n);
    return slot->u.bytes.block;
}

bool
replyq_is_overtaken(const struct replyq_segment *slot)
{
    while (slot != NULL && slot->kind == SEG_RESERVED) {
        slot = slot->next;
    }
    return slot != NULL;
}

const struct replyq_block *
replyq_find_note(const struct replyq_segment *slot)
{
    assert(slot->kind == SEG_RESERVED);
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
