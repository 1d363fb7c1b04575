/*
 * replyq_segment.h - defines the segments of a reply queue, for the files behind replyq.h.
 */
#pragma once
#include "node/core/replyq.h"
#include <assert.h>
#include <stdint.h>
#include <stdlib.h>

#define POOL_MAX 1024u       /* spare segments a worker keeps */
#define HOLD_MAX (16u << 10) /* bytes; a longer run is sent without waiting for a boundary */

enum segment_kind {
    SEG_BORROWED,
    SEG_BLOCK,
    SEG_BLOB,
    SEG_ITEM,
    SEG_RESERVED,
    SEG_STANDBY_BLOCK, /* as SEG_BLOCK with a block of its own, but left is 0 */
    SEG_STANDBY_ITEM,  /* as SEG_ITEM, but left is 0 */
};

struct replyq_segment {
    struct replyq_segment *next;
    enum segment_kind kind;
    bool is_marked; /* a boundary follows */
    size_t left;    /* bytes still to be sent */
    union {
        struct {
            const char *ptr;
            struct replyq_block *block; /* SEG_BLOCK; SEG_RESERVED: its note, or NULL */
            char *blob;                 /* SEG_BLOB: the allocation */
            size_t blob_cap;
        } bytes;
        struct {
            struct value_cursor cursor;
            uint32_t bytes; /* of the whole value */
        } item;             /* SEG_ITEM */
    } u;
};

/* Returns an empty, unreferenced block for n bytes, or NULL if out of memory. */
static inline struct replyq_block *
block_new(struct replyq *q, struct replyq_pool *p, size_t n)
{
    struct replyq_block *b = replyq_pool_alloc(p, n);

    q->heap_bytes += b ? b->cap : 0;
    return b;
}

static inline void
block_free(struct replyq *q, struct replyq_pool *p, struct replyq_block *b)
{
    assert(b->refs == 0 && q->heap_bytes >= b->cap);
    q->heap_bytes -= b->cap;
    replyq_pool_release(p, b);
}

static inline struct replyq_segment *
segment_new(struct replyq_pool *p)
{
    struct replyq_segment *s = freelist_alloc(&p->spare, sizeof *s);

    if (s) {
        s->is_marked = false;
        s->u.bytes.block = NULL;
    }
    return s;
}

/* Takes ownership of the pin. */
static inline void
segment_set_item(struct replyq_pool *p, struct replyq_segment *s, struct item *item)
{
    s->kind = SEG_ITEM;
    value_cursor_init(&s->u.item.cursor, store_of(p->ctx), item);
    s->left = s->u.item.cursor.left;
    s->u.item.bytes = s->u.item.cursor.left;
    p->pinned_bytes += s->left;
}

/* Releases the segment's content. */
static inline void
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
    case SEG_STANDBY_BLOCK:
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
    case SEG_STANDBY_ITEM:
        p->pinned_bytes -= s->u.item.bytes;
        store_unpin(p->ctx, s->u.item.cursor.item);
        break;
    }
}

/* Also frees the segment, but does not unlink it. */
static inline void
segment_free(struct replyq *q, struct replyq_pool *p, struct replyq_segment *s)
{
    segment_drop(q, p, s);
    freelist_release(&p->spare, s, POOL_MAX);
}

static inline void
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

/* Returns the first segment that may not be sent yet, or NULL. */
static inline const struct replyq_segment *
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
