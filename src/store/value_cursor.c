/*
 * value_cursor.c - reads and writes an item's value, which may be split into pieces.
 *
 * Tested in t/unit/store/extend.c and store.c.
 */
#include "store/compress/unfolding.h"
#include "store/store_impl.h"

#include <assert.h>

static bool
is_piece(const struct value_cursor *v)
{
    return v->chunk != v->item;
}

void
value_cursor_init(struct value_cursor *v, const struct store *s, struct item *item)
{
    uint32_t meta = item_meta(item);

    assert((meta & ITEM_IS_LINKED) || meta_kind(meta) == ITEM_PRIVATE);
    *v = (struct value_cursor){ .item = item, .chunk = item, .left = item_size(item, meta) };
    uint64_t piece = item_first_piece(item, meta);
    if (piece != 0) {
        v->chunk = slab_item(&s->slab, piece);
    }
}

static char *
cursor_base(const struct value_cursor *v)
{
    if (is_piece(v)) {
        return (char *)v->chunk + PIECE_HEADER;
    }
    uint32_t meta = item_meta(v->item);
    return (char *)v->item + meta_value_at(meta);
}

/* Bytes of the value in the chunk that the cursor is in. */
static uint32_t
cursor_chunk_bytes(const struct value_cursor *v)
{
    if (is_piece(v)) {
        return piece_bytes(v->chunk);
    }
    uint32_t meta = item_meta(v->item);
    return meta_grows(meta) ? 0 : item_size(v->item, meta);
}

/* Not for an unfolding item. */
static inline void *
cursor_span(const struct value_cursor *v, size_t *len)
{
    *len = v->left > 0 ? cursor_chunk_bytes(v) - v->at : 0;
    assert(*len <= v->left);
    return *len > 0 ? cursor_base(v) + v->at : NULL;
}

void *
value_cursor_span(const struct value_cursor *v, const struct store *s, size_t *len)
{
    (void)s;
    if (meta_unfolds(item_load_meta(v->item)) && v->left > 0) {
        return unfolding_span(v->item, v->at, len);
    }
    return cursor_span(v, len);
}

void
value_cursor_advance(struct value_cursor *v, const struct store *s, size_t n)
{
    assert(n <= v->left);
    v->at += (uint32_t)n;
    v->left -= (uint32_t)n;
    if (v->left > 0 && v->at == cursor_chunk_bytes(v)) {
        uint64_t next = item_load_version(v->chunk);
        assert(is_piece(v));
        if (next == 0) {
            assert(meta_grows(item_meta(v->item)));
            return; /* store_extend() continues here */
        }
        v->chunk = slab_item(&s->slab, next);
        v->at = 0;
    }
    assert(v->left == 0 || v->at < cursor_chunk_bytes(v));
}

void
value_cursor_skip(struct value_cursor *v, const struct store *s, size_t n)
{
    for (size_t span; n > 0; n -= span) {
        span = cursor_chunk_bytes(v) - v->at;
        assert(span > 0);
        span = span < n ? span : n;
        value_cursor_advance(v, s, span);
    }
}

size_t
value_cursor_write(struct value_cursor *v, const struct store *s, struct slice bytes)
{
    size_t done = 0;

    while (done < bytes.len && v->left > 0) {
        size_t room, n = bytes.len - done;
        char *to = cursor_span(v, &room);

        if (to == NULL) {
            break;
        }
        n = n < room ? n : room;
        item_put_bytes(v->chunk, (uint32_t)(to - (char *)v->chunk), bytes.ptr + done, n);
        value_cursor_advance(v, s, n);
        done += n;
    }
    return done;
}

void
store_read_value(const struct store *s, struct item *item, char *out)
{
    struct value_cursor v;
    size_t n;

    for (value_cursor_init(&v, s, item); v.left > 0; out += n) {
        const void *span = value_cursor_span(&v, s, &n);

        assert(n > 0);
        memcpy(out, span, n);
        value_cursor_advance(&v, s, n);
    }
}

bool
value_is_compressed(const struct item *item)
{
    return meta_unfolds(item_load_meta(item));
}

uint32_t
value_pins(const struct item *item)
{
    uint32_t refs = atomic_load_explicit(&item_big(item)->refs, memory_order_relaxed);

    return refs > 1 ? refs - 1 : 1; /* one is usually the table's */
}

int
value_cursor_iov(const struct value_cursor *v, const struct store *s, struct iovec *iov, int max)
{
    struct value_cursor at = *v;
    bool unfolds = meta_unfolds(item_load_meta(v->item));
    int n = 0;

    max = unfolds && max > (int)UNFOLDING_WINDOW_BLOCKS ? (int)UNFOLDING_WINDOW_BLOCKS : max;
    while (n < max && at.left > 0) {
        iov[n].iov_base = unfolds ? unfolding_span(at.item, at.at, &iov[n].iov_len)
                                  : cursor_span(&at, &iov[n].iov_len);
        value_cursor_advance(&at, s, iov[n].iov_len);
        n++;
    }
    return n;
}

static __attribute__((noinline)) void
item_write_large(struct store_ctx *c, struct item *item, uint32_t offset, const char *p, size_t n)
{
    struct value_cursor v;

    value_cursor_init(&v, c->store, item);
    value_cursor_skip(&v, c->store, offset);
    (void)value_cursor_write(&v, c->store, slice_of(p, n));
}

void
item_write(struct store_ctx *c, struct item *item, uint32_t offset, const void *bytes, size_t n)
{
    uint32_t meta = item_meta(item);

    assert(offset + (uint64_t)n <= item_size(item, meta) && !meta_grows(meta));
    if (!(meta & ITEM_IS_BIG)) {
        item_put_bytes(item, meta_value_at(meta) + offset, bytes, n);
    } else {
        item_write_large(c, item, offset, bytes, n);
    }
}
