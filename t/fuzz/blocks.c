/*
 * blocks.c - fuzzes compressed blocks: any payload is read within its bounds, and entries come back
 * as they were written.
 *
 * The input is used twice: as the payload of a block with right checksums, and as entries.
 *
 * parser: src/disk/block_compress.c
 */
#include "datafile.h"
#include "disk.h"
#include "disk/block_compress.h"
#include "disk/recovery_scan.h"

#include <assert.h>
#include <stdint.h>

#define NODE 1

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len);

static void
check_record(void *arg, const struct record *r)
{
    (void)arg;
    assert(r->key.len >= 1 && r->key.len <= KEY_MAX && r->value.len <= BLOCK_COMPRESS_MAX);
    (void)hash_bytes(r->value.ptr, r->value.len); /* it can be read */
}

/* The empty block after it says that it was synced, so a malformed one is searched as damage. */
static void
payload_recover(struct slice payload)
{
    struct datafile f = datafile_begin(FILE_LOG, NODE, 1);
    struct disk disk;
    struct datadir dir = { .vfs = &disk.vfs, .node = NODE };
    struct recovery_scan_config config = { .dir = &dir, .now = 5000 };
    struct err_detail d;
    struct recovery_scan *r;

    datafile_open(&f);
    memcpy(datafile_room(&f, payload.len), payload.ptr, payload.len);
    datafile_end_block(&f, BLOCK_COMPRESSED, 0);
    f.synced = f.len;
    datafile_end_block(&f, BLOCK_ENTRIES, 0);
    disk_init(&disk, 1);
    disk_patch(&disk, "log.000000000001", 0, f.bytes, f.len);
    datafile_free(&f);
    err_t e = recovery_scan_open(&config, &r, &d);
    assert(e == ERR_OK);
    while (recovery_scan_step(r, check_record, NULL, &e, &d)) {
    }
    assert(e == ERR_OK);
    recovery_scan_free(r);
    disk_fini(&disk);
}

static void
entries_convert(struct slice entries, int count, bool with_notes)
{
    struct block_compress writer = { 0 }, reader = { 0 };
    size_t first = entries.len / (size_t)count;
    char *start = (char *)(uintptr_t)entries.ptr;
    const struct iovec spans[] = { { start, first }, { start + first, entries.len - first } };
    struct slice payload = block_compress_encode(&writer, spans, count, with_notes);

    if (payload.len > 0) {
        assert(block_compress_is_available() && payload.len < entries.len);
        assert(slice_eq(block_compress_decode(&reader, payload), entries));
    }
    block_compress_fini(&writer);
    block_compress_fini(&reader);
}

int
LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len)
{
    struct slice in = len > 0 ? slice_of(bytes, len) : SLICE("");

    payload_recover(in);
    entries_convert(in, 1, false);
    entries_convert(in, 2, true);
    return 0;
}
