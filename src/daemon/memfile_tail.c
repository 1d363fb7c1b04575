#include "daemon/memfile_tail.h"
#include "base/hash.h"
#include "proto/block.h"
#include "store/store_replication.h"

#include <errno.h>
#include <unistd.h>

#define TAIL_MAGIC  UINT64_C(0x316c6961742d706d) /* "mp-tail1" in little-endian */
#define CHUNK_BYTES (STORE_REMOVALS_MAX * BLOCK_NOTE)

struct tail_end {
    uint64_t note_bytes, ring_bytes, sum, magic;
};

/* -- reading ----------------------------------------------------------------------------------- */

static bool
bytes_read(int fd, void *to, size_t len, uint64_t at)
{
    return pread(fd, to, len, (off_t)at) == (ssize_t)len;
}

/* True if the checksum of the tail that begins at `at` is right. */
static bool
tail_is_intact(int fd, uint64_t at, const struct tail_end *end)
{
    char chunk[CHUNK_BYTES];
    struct hash_stream sum;

    hash_stream_init(&sum);
    for (uint64_t left = end->note_bytes + end->ring_bytes; left > 0;) {
        size_t len = left < sizeof chunk ? (size_t)left : sizeof chunk;

        if (!bytes_read(fd, chunk, len, at)) {
            return false;
        }
        hash_stream_add(&sum, chunk, len);
        at += len;
        left -= len;
    }
    return hash_stream_end(&sum) == end->sum;
}

static bool
notes_read(int fd, uint64_t at, uint64_t bytes, struct store *s, usec_t now)
{
    char chunk[CHUNK_BYTES];
    struct removal_note run = { 0 };
    struct entry e;

    for (uint64_t done = 0; done < bytes; done += sizeof chunk) {
        struct slice rest =
            slice_of(chunk, bytes - done < sizeof chunk ? (size_t)(bytes - done) : sizeof chunk);

        if (!bytes_read(fd, chunk, rest.len, at + done)) {
            return false;
        }
        while (rest.len > 0) {
            if (entry_read(&rest, &e) != BLOCK_OK || !e.is_note) {
                return false;
            }
            removal_note_follow(&run, &e.removal);
            store_resume_removal(s, &e.removal, now);
        }
    }
    return true;
}

enum memfile_tail
memfile_tail_take(int fd, struct store *s, usec_t now, struct buf *ring)
{
    off_t size = lseek(fd, 0, SEEK_END);
    struct tail_end end;
    uint64_t at = (uint64_t)size - sizeof end;

    if (size < (off_t)sizeof end || !bytes_read(fd, &end, sizeof end, at) ||
        end.magic != TAIL_MAGIC) {
        return MEMFILE_TAIL_NONE;
    }
    if (end.ring_bytes == 0 || end.ring_bytes > at || end.note_bytes > at - end.ring_bytes) {
        return MEMFILE_TAIL_DAMAGED;
    }
    at -= end.note_bytes + end.ring_bytes;
    if (!tail_is_intact(fd, at, &end) || !buf_reserve(ring, (size_t)end.ring_bytes) ||
        !bytes_read(fd, ring->ptr, (size_t)end.ring_bytes, at + end.note_bytes) ||
        !notes_read(fd, at, end.note_bytes, s, now) || ftruncate(fd, (off_t)at) < 0) {
        return MEMFILE_TAIL_DAMAGED;
    }
    ring->len = (size_t)end.ring_bytes;
    return MEMFILE_TAIL_TAKEN;
}

/* -- writing ----------------------------------------------------------------------------------- */

static bool
bytes_write(int fd, const void *bytes, size_t len)
{
    errno = ENOSPC; /* if the write is short */
    return len == 0 || write(fd, bytes, len) == (ssize_t)len;
}

bool
memfile_tail_append(int fd, struct store *s, struct slice ring)
{
    struct tail_end end = { .ring_bytes = ring.len, .magic = TAIL_MAGIC };
    struct store_removals some;
    char chunk[CHUNK_BYTES];
    struct hash_stream sum;
    bool ok = lseek(fd, 0, SEEK_END) >= 0;

    hash_stream_init(&sum);
    for (uint64_t cursor = 0; ok && store_read_removals(s, &cursor, &some);) {
        size_t len = 0;

        for (unsigned i = 0; i < some.count; i++, len += BLOCK_NOTE) {
            entry_write_removal(&some.note[i], chunk + len);
        }
        hash_stream_add(&sum, chunk, len);
        end.note_bytes += len;
        ok = bytes_write(fd, chunk, len);
    }
    hash_stream_add(&sum, ring.ptr, ring.len);
    end.sum = hash_stream_end(&sum);
    return ok && bytes_write(fd, ring.ptr, ring.len) && bytes_write(fd, &end, sizeof end);
}
