#include "node/core/recvbuf.h"
#include <assert.h>
#include <stdlib.h>

#define OWN_ROOM (16u << 10) /* bytes; minimum room for a read into own */
#define OWN_STEP (2u << 20)  /* bytes; its largest growth, so that it stays within the budget */
#define POOLED   (96u << 10) /* bytes; the longest frame, consumed input before it, and OWN_ROOM */
#define POOL_MAX 8u
/* bytes; a shorter remainder is seldom that of a long frame, and must not hold so much memory */
#define POOLED_MIN 1024u

/* Makes the capacity exactly cap bytes. Doubling would waste up to half of the node's budget. */
static bool
own_resize(struct buf *b, size_t cap)
{
    char *ptr = realloc(b->ptr, cap);

    if (ptr) {
        b->ptr = ptr;
        b->cap = cap;
    }
    return ptr != NULL;
}

/* Copies the remainder to a buffer of the pool, or of its size. */
static bool
rest_copy(struct recvbuf *in, struct freelist *pool)
{
    struct buf fresh = { .ptr = pool ? freelist_alloc(pool, POOLED) : NULL };

    fresh.cap = fresh.ptr ? POOLED : 0;
    if ((!fresh.ptr && in->rest.len > RECVBUF_GATHER_MAX && !own_resize(&fresh, in->rest.len)) ||
        !buf_add(&fresh, in->rest.ptr, in->rest.len)) {
        return false;
    }
    buf_free(&in->own);
    in->own = fresh;
    in->rest.ptr = fresh.ptr;
    in->is_own = true;
    return true;
}

struct iovec
recvbuf_space(struct recvbuf *in, char *rx, size_t size)
{
    assert(RECVBUF_GATHER_MAX < size);
    if (in->rest.len <= RECVBUF_GATHER_MAX && in->own.cap != POOLED) {
        if (in->rest.len > 0 && !in->is_own && in->rest.ptr != rx) {
            memmove(rx, in->rest.ptr, in->rest.len);
            in->rest.ptr = rx;
        }
        return (struct iovec){ .iov_base = rx + in->rest.len, .iov_len = size - in->rest.len };
    }
    if (!in->is_own && !rest_copy(in, NULL)) {
        return (struct iovec){ 0 };
    }
    /* Moving a long remainder after each command would take quadratic time. */
    if (in->own.len - in->rest.len >= in->rest.len / 4) {
        buf_shift(&in->own, in->own.len - in->rest.len);
    }
    size_t step = in->own.len / 4 < OWN_STEP ? in->own.len / 4 : OWN_STEP;
    bool has_room = in->own.cap - in->own.len >= OWN_ROOM ||
                    own_resize(&in->own, in->own.len + step + OWN_ROOM);

    in->rest.ptr = in->own.ptr + (in->own.len - in->rest.len);
    if (!has_room) {
        return (struct iovec){ 0 };
    }
    return (struct iovec){ .iov_base = in->own.ptr + in->own.len,
                           .iov_len = in->own.cap - in->own.len };
}

void
recvbuf_received(struct recvbuf *in, char *rx, size_t n)
{
    if (in->rest.len > RECVBUF_GATHER_MAX || in->own.cap == POOLED) {
        assert(in->is_own && in->rest.len <= in->own.len && n <= in->own.cap - in->own.len);
        in->own.len += n;
        in->rest.len += n;
        return;
    }
    if (in->is_own) {
        memcpy(rx, in->rest.ptr, in->rest.len);
        buf_free(&in->own);
        in->is_own = false;
    }
    in->rest = slice_of(rx, in->rest.len + n);
}

bool
recvbuf_detach(struct recvbuf *in, struct freelist *pool)
{
    if (in->own.cap == POOLED && pool) {
        if (in->rest.len > 0) {
            return true;
        }
        freelist_release(pool, in->own.ptr, POOL_MAX);
        in->own = (struct buf){ 0 };
    }
    if (in->rest.len == 0) {
        recvbuf_clear(in);
        return true;
    }
    /* Compact only if that frees most of the buffer. */
    if (in->is_own && (in->own.cap <= RECVBUF_GATHER_MAX || in->rest.len > in->own.cap / 4)) {
        return true;
    }
    return rest_copy(in, in->rest.len >= POOLED_MIN ? pool : NULL);
}

void
recvbuf_clear(struct recvbuf *in)
{
    if (in->own.ptr) { /* rare, and this runs after every read */
        buf_free(&in->own);
    }
    in->rest = (struct slice){ 0 };
    in->is_own = false;
}
