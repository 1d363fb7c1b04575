/*
 * recall.c - fuzzes the recovery of a data directory: what is read lies within its bounds, and
 * nothing that is gone comes back.
 *
 * The first byte says what the others are: the bytes of a segment, those of a snapshot, or entries,
 * around which everything is sound: a length in two bytes, so many bytes of a block, and so on.
 * Its upper half says behind which blocks a new segment begins.
 */
#include "datafile.h"
#include "disk.h"
#include "disk/recovery_scan.h"
#include <assert.h>
#include <stdint.h>

#define NODE  1
#define NOW   5000
#define KINDS 4

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len);

/* The entries of all blocks, to look through. */
struct all {
    struct slice blocks[256];
    size_t       count;
};

static void
file_put(struct disk *disk, const struct datafile *f)
{
    char name[DATADIR_NAME_MAX];

    datadir_name(f->head.kind, f->head.number, false, name);
    disk_patch(disk, name, 0, f->bytes, f->len);
}

static void
blocks_put(struct disk *disk, unsigned cuts, struct slice in, struct all *all)
{
    struct datafile f = datafile_begin(FILE_LOG, NODE, 1);

    for (; in.len >= 2 && all->count < sizeof all->blocks / sizeof *all->blocks; all->count++) {
        size_t n = (size_t)(uint8_t)in.ptr[0] << 8 | (uint8_t)in.ptr[1];
        struct slice *block = &all->blocks[all->count];

        in = slice_from(in, 2);
        *block = slice_of(in.ptr, n < in.len ? n : in.len);
        in = slice_from(in, block->len);
        datafile_open(&f);
        memcpy(datafile_room(&f, block->len), block->ptr, block->len);
        datafile_end_block(&f, BLOCK_ENTRIES, 0);
        if (cuts >> all->count % 4 & 1) {
            uint64_t next = f.head.number + 1;
            file_put(disk, &f);
            datafile_free(&f);
            f = datafile_begin(FILE_LOG, NODE, next);
        }
    }
    file_put(disk, &f);
    datafile_free(&f);
}

/* Does the entry say that the record is gone? */
static bool
entry_kills(const struct entry *e, const struct record *r)
{
    const struct record *other = &e->record;

    if (e->is_note) {
        return e->hash == hash_bytes(r->key.ptr, r->key.len) && e->version >= r->version;
    }
    if (!slice_eq(other->key, r->key) ||
        (!other->tombstone && (other->expires == 0 || other->expires > NOW))) {
        return false;
    }
    if (other->version != r->version) {
        return other->version > r->version;
    }
    return other->touches > r->touches || (other->touches == r->touches && !r->tombstone);
}

static void
check_record(void *arg, const struct record *r)
{
    const struct all *all = arg;
    struct entry e;

    assert(r->key.len >= 1 && r->key.len <= KEY_MAX && r->value.len <= VALUE_MAX);
    assert(r->version >= 1 && r->version <= RECORD_VERSION_MAX);
    assert(r->expires == 0 || r->expires > NOW);
    for (size_t i = 0; i < r->value.len; i += 4096) { /* it can be read */
        (void)*(const volatile char *)(r->value.ptr + i);
    }
    for (size_t i = 0; i < all->count; i++) {
        for (struct slice in = all->blocks[i]; in.len > 0 && entry_read(&in, &e) == BLOCK_OK;) {
            assert(!entry_kills(&e, r));
        }
    }
}

static void
ignore_report(void *arg, const char *text)
{
    (void)arg;
    assert(text[0] != '\0');
}

static void
directory_read(struct disk *disk, bool strict, struct all *all)
{
    struct datadir dir = { .vfs = &disk->vfs, .node = NODE };
    struct recovery_scan_config config = {
        .dir = &dir, .now = NOW, .strict = strict, .report = ignore_report
    };
    struct recovery_scan_sum sum;
    struct err_detail d;
    struct recovery_scan *r;
    err_t e = recovery_scan_open(&config, &r, &d);

    if (e) {
        assert(!r && d.text[0] != '\0');
        return;
    }
    while (recovery_scan_step(r, check_record, all, &e, &d)) {
    }
    recovery_scan_get_sum(r, &sum);
    assert(e ? strict && sum.damaged > 0
             : recovery_scan_done(r) == sum.bytes && (!strict || sum.damaged == 0));
    recovery_scan_free(r);
}

int
LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len)
{
    static struct all all;
    struct disk disk;
    struct slice in = slice_of(bytes, len);

    if (len == 0) {
        return 0;
    }
    all.count = 0;
    disk_init(&disk, 1);
    in = slice_from(in, 1);
    switch (bytes[0] % KINDS) {
    case 0:
        disk_patch(&disk, "log.000000000001", 0, in.ptr, in.len);
        break;
    case 1:
        disk_patch(&disk, "snapshot.000000000001", 0, in.ptr, in.len);
        break;
    default:
        blocks_put(&disk, bytes[0] >> 4, in, &all);
    }
    directory_read(&disk, false, &all);
    directory_read(&disk, true, &all);
    disk_fini(&disk);
    return 0;
}
