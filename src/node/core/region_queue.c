#include "node/core/region_queue.h"

#include <assert.h>
#include <stddef.h>

bool
region_queue_put(struct region_queue *q, const struct region_entry *e, const char *key)
{
    if (q->read > region_queue_bytes(q)) { /* so each byte moves once at most, on average */
        buf_shift(&q->buf, q->read);
        q->read = 0;
    }
    if (!buf_reserve(&q->buf, sizeof *e + e->key_len)) {
        return false;
    }
    memcpy(q->buf.ptr + q->buf.len, e, sizeof *e);
    memcpy(q->buf.ptr + q->buf.len + sizeof *e, key, e->key_len);
    q->buf.len += sizeof *e + e->key_len;
    q->count++;
    return true;
}

const char *
region_queue_first(const struct region_queue *q, struct region_entry *ret)
{
    if (q->count == 0) {
        return NULL;
    }
    memcpy(ret, q->buf.ptr + q->read, sizeof *ret);
    return q->buf.ptr + q->read + sizeof *ret;
}

void
region_queue_pop(struct region_queue *q)
{
    assert(q->count > 0);
    q->read += sizeof(struct region_entry) +
               (uint8_t)q->buf.ptr[q->read + offsetof(struct region_entry, key_len)];
    if (--q->count == 0) {
        q->read = q->buf.len = 0;
    }
}

void
region_queue_fini(struct region_queue *q)
{
    buf_free(&q->buf);
    q->read = q->count = 0;
}
