#include "node/core/region_queue.h"
#include "base/hash.h"

#include <assert.h>
#include <stddef.h>
#include <stdlib.h>

#define INDEX_FROM 256u /* entries; a queue that keeps up stays below that */
#define PROBES_MAX 16u  /* clients choose the keys, and so their hashes */

/* -- the index --------------------------------------------------------------------------------- */

static struct slice
key_at(const struct region_queue *q, size_t offset)
{
    const char *entry = q->buf.ptr + offset;

    return slice_of(entry + sizeof(struct region_entry),
                    (uint8_t)entry[offsetof(struct region_entry, key_len)]);
}

/* Returns the key's slot or a free one; NULL if there is neither. A slot may name an entry that has
 * left the queue, but is still in the buffer. */
static uint32_t *
slot_find(const struct region_queue *q, struct slice key)
{
    uint64_t hash = hash_bytes(key.ptr, key.len);

    for (unsigned i = 0; i < PROBES_MAX; i++) {
        uint32_t *slot = &q->index[(hash + i) % q->slots];

        if (*slot == 0 || slice_eq(key_at(q, *slot - 1), key)) {
            return slot;
        }
    }
    return NULL;
}

static void
index_add(struct region_queue *q, size_t offset)
{
    uint32_t *slot = offset < UINT32_MAX ? slot_find(q, key_at(q, offset)) : NULL;

    if (slot != NULL) {
        q->slots_used += *slot == 0;
        *slot = (uint32_t)offset + 1;
    }
}

static void
index_drop(struct region_queue *q)
{
    free(q->index);
    q->index = NULL;
    q->slots = q->slots_used = 0;
}

static void
index_build(struct region_queue *q)
{
    index_drop(q);
    q->index = calloc(4 * q->count, sizeof *q->index);
    q->slots = q->index != NULL ? 4 * q->count : 0;
    for (size_t at = q->read; q->index != NULL && at < q->buf.len;
         at += sizeof(struct region_entry) + key_at(q, at).len) {
        index_add(q, at);
    }
}

bool
region_queue_find(struct region_queue *q, struct slice key, struct region_entry *ret)
{
    if (q->count >= INDEX_FROM && 2 * q->slots_used >= q->slots) {
        index_build(q);
    }
    const uint32_t *slot = q->index != NULL ? slot_find(q, key) : NULL;

    if (slot == NULL || *slot <= q->read) {
        return false;
    }
    memcpy(ret, q->buf.ptr + *slot - 1, sizeof *ret);
    return true;
}

void
region_queue_replace(struct region_queue *q, const struct region_entry *e, const char *key)
{
    const uint32_t *slot = slot_find(q, slice_of(key, e->key_len));

    assert(slot != NULL && *slot > q->read);
    memcpy(q->buf.ptr + *slot - 1, e, sizeof *e);
}

/* -- the queue --------------------------------------------------------------------------------- */

bool
region_queue_put(struct region_queue *q, const struct region_entry *e, const char *key)
{
    if (q->read > region_queue_bytes(q)) { /* so each byte moves once at most, on average */
        buf_shift(&q->buf, q->read);
        q->read = 0;
        index_drop(q);
    }
    if (!buf_reserve(&q->buf, sizeof *e + e->key_len)) {
        return false;
    }
    memcpy(q->buf.ptr + q->buf.len, e, sizeof *e);
    memcpy(q->buf.ptr + q->buf.len + sizeof *e, key, e->key_len);
    if (q->index != NULL) {
        index_add(q, q->buf.len);
    }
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
    q->read += sizeof(struct region_entry) + key_at(q, q->read).len;
    if (--q->count == 0) {
        q->read = q->buf.len = 0;
        index_drop(q);
    }
}

void
region_queue_fini(struct region_queue *q)
{
    buf_free(&q->buf);
    index_drop(q);
    q->read = q->count = 0;
}
