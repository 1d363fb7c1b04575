/*
 * tail.c - fuzzes the tail of a cluster node's memory file: it is read within its bounds, the file
 * changes only if it is taken, and what was taken can be saved and taken again.
 *
 * The first byte says what the others are. Even: the whole file. Odd: notes and ring of a tail with
 * a right checksum; the second byte is the length of the ring.
 *
 * parser: src/daemon/memfile_tail.c
 */
#define _GNU_SOURCE /* memfd_create() */
#include "base/hash.h"
#include "daemon/memfile_tail.h"
#include "store/store.h"

#include <assert.h>
#include <stdint.h>
#include <sys/mman.h>
#include <unistd.h>

#define START (INT64_C(1750000000) * USEC_PER_SEC)
#define FRONT "what the store has saved"

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len);

static void
file_add(int fd, const void *bytes, size_t len)
{
    ssize_t written = len > 0 ? write(fd, bytes, len) : 0;

    assert(written == (ssize_t)len);
}

static void
tail_add(int fd, struct slice body, size_t ring_bytes)
{
    const uint64_t end[] = { body.len - ring_bytes, ring_bytes, hash_bytes(body.ptr, body.len) };

    file_add(fd, FRONT, sizeof FRONT);
    file_add(fd, body.ptr, body.len);
    file_add(fd, end, sizeof end);
    file_add(fd, "mp-tail1", 8);
}

static struct store *
store_make(void)
{
    const struct store_config config = { .memory_limit = 2 << 20,
                                         .item_size_max = 1 << 16,
                                         .evict = true,
                                         .tombstone_life = 60,
                                         .start = START };
    struct err_detail d;
    struct store *s = store_new(&config, &d);

    assert(s != NULL);
    return s;
}

static void
tail_save_again(int fd, struct store *s, struct slice ring)
{
    off_t size = lseek(fd, 0, SEEK_END);
    struct buf again = { 0 };
    bool is_saved = memfile_tail_append(fd, s, ring);
    enum memfile_tail found = memfile_tail_take(fd, s, START, &again);

    assert(is_saved && found == MEMFILE_TAIL_TAKEN && lseek(fd, 0, SEEK_END) == size);
    assert(slice_eq(slice_of(again.ptr, again.len), ring));
    buf_free(&again);
}

int
LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len)
{
    if (len < 2) {
        return 0;
    }
    int fd = memfd_create("tail", MFD_CLOEXEC);
    struct store *s = store_make();
    struct buf ring = { 0 };

    assert(fd >= 0);
    if (bytes[0] % 2 == 0) {
        file_add(fd, bytes + 1, len - 1);
    } else {
        tail_add(fd, slice_of(bytes + 2, len - 2), bytes[1]);
    }
    off_t size = lseek(fd, 0, SEEK_END);
    if (memfile_tail_take(fd, s, START, &ring) == MEMFILE_TAIL_TAKEN) {
        off_t rest = lseek(fd, 0, SEEK_END);

        assert(ring.len > 0 && rest + (off_t)ring.len < size);
        assert(bytes[0] % 2 == 0 || (ring.len == bytes[1] && rest == sizeof FRONT));
        tail_save_again(fd, s, slice_of(ring.ptr, ring.len));
    } else {
        assert(ring.len == 0 && lseek(fd, 0, SEEK_END) == size);
    }
    buf_free(&ring);
    store_free(s);
    (void)close(fd);
    return 0;
}
