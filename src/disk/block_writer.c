#include "disk/block_writer.h"
#include "base/hash.h"

#include <assert.h>
#include <errno.h>

static const char zeros_page[64 << 10];

/* -- bytes ------------------------------------------------------------------------------------- */

static int
spans_write(struct block_writer *b)
{
    uint64_t written;
    int error = vfs_write_all(b->vfs, b->file, b->span, b->spans, b->at, &written);

    b->at += written;
    b->spans = 0;
    return error;
}

/* bytes must stay valid until spans_write(). */
static int
spans_add(struct block_writer *b, const void *bytes, size_t n)
{
    int error = b->spans == BLOCK_WRITER_SPANS ? spans_write(b) : 0;

    if (error == 0 && n > 0) {
        b->span[b->spans++] = (struct iovec){ (void *)(uintptr_t)bytes, n };
    }
    return error;
}

static int
spans_add_zeros(struct block_writer *b, uint64_t n)
{
    int error = 0;

    while (n > 0 && error == 0) {
        size_t part = n < sizeof zeros_page ? (size_t)n : sizeof zeros_page;

        error = spans_add(b, zeros_page, part);
        n -= part;
    }
    return error;
}

/* -- blocks ------------------------------------------------------------------------------------ */

int
block_writer_create(struct block_writer *b, struct vfs *v, const char *name, enum vfs_mode mode,
                    const struct file_head *head)
{
    char bytes[FILE_HEAD];
    int error;

    b->vfs = v;
    b->file = NULL;
    b->head = *head;
    b->end = FILE_HEAD;
    b->synced = b->zeroed = b->at = 0;
    b->spans = 0;
    error = v->ops->open(v, name, mode, &b->file);
    if (error != 0) {
        return error;
    }
    file_write_head(head, bytes);
    error = spans_add(b, bytes, sizeof bytes);
    error = error != 0 ? error : spans_write(b);
    if (error != 0) {
        block_writer_close(b);
        (void)v->ops->remove(v, name);
    }
    return error;
}

/* Returns the checksum of all entries. */
static uint64_t
entries_check(const struct iovec *entries, int count, uint64_t *ret_sums, uint64_t *ret_len)
{
    struct block_sums sums = { 0 };
    struct hash_stream hash;

    *ret_len = 0;
    for (int i = 0; i < count; i++) {
        block_sums_add(&sums, entries[i].iov_base, entries[i].iov_len);
        *ret_len += entries[i].iov_len;
    }
    *ret_sums = block_sums_end(&sums);
    if (count <= 1) { /* cheaper than a stream */
        return block_check(count == 1 ? slice_of(entries->iov_base, entries->iov_len) : SLICE(""));
    }
    hash_stream_init(&hash);
    for (int i = 0; i < count; i++) {
        hash_stream_add(&hash, entries[i].iov_base, entries[i].iov_len);
    }
    return hash_stream_end(&hash);
}

int
block_writer_append(struct block_writer *b, const struct block *what, const struct iovec *entries,
                    int count, uint64_t zeros)
{
    struct block block = *what;
    char head[BLOCK_HEAD];
    struct iovec packed;
    uint64_t len;

    assert(b->file != NULL);
    if (block.kind == BLOCK_ENTRIES && b->head.is_compressed) {
        struct slice payload =
            block_compress_encode(&b->compress, entries, count, b->head.kind == FILE_LOG);

        if (payload.len > 0) {
            packed = (struct iovec){ (void *)(uintptr_t)payload.ptr, payload.len };
            block.kind = BLOCK_COMPRESSED;
            entries = &packed;
            count = 1;
        }
    }
    block.payload_check = entries_check(entries, count, &block.sums, &len);
    assert(len <= BLOCK_MAX);
    block.len = (uint32_t)len;
    block.synced = b->synced;
    block_write_head(&block, &b->head, b->end, head);

    uint64_t end = b->end + block_span(block.len);
    b->at = b->end;
    int error = spans_add(b, head, sizeof head);
    for (int i = 0; i < count && error == 0; i++) {
        error = spans_add(b, entries[i].iov_base, entries[i].iov_len);
    }
    error = error != 0 ? error : spans_add_zeros(b, end - b->end - sizeof head - len);
    if (end > b->zeroed && error == 0) {
        error = spans_add_zeros(b, zeros);
    }
    error = error != 0 ? error : spans_write(b);
    if ((error == ENOSPC || error == EDQUOT) && b->at >= end) {
        error = 0; /* only the zero fill failed */
    }
    b->zeroed = b->at > b->zeroed ? b->at : b->zeroed;
    b->end = end;
    return error;
}

int
block_writer_sync(struct block_writer *b)
{
    int error = b->vfs->ops->sync(b->file);

    if (error == 0) {
        b->synced = b->end;
    }
    return error;
}

void
block_writer_close(struct block_writer *b)
{
    if (b->file != NULL) {
        b->vfs->ops->close(b->file);
        b->file = NULL;
    }
    block_compress_fini(&b->compress);
}
