/* Blocks at the end of segments, on a disk that is cut off, full or broken at any moment. */
#include "disk/wal.h"
#include "block_list.h"

#include <criterion/criterion.h>
#include <criterion/new/assert.h>
#include <errno.h>
#include <stdio.h>
#include <string.h>

#define SMALL 4096 /* bytes of a segment */

static const struct block flushes = { .flushed = 3, .flush_version = 4, .flush_at = 5 };
static struct disk disk;
static struct datadir dir;
static struct err_detail detail;
static uint64_t segment_bytes; /* a segment ends with the block that reaches this */

static void
start(uint64_t seed)
{
    disk_init(&disk, seed);
    cr_assert(eq(int, datadir_open(&disk.vfs, 7, "n", &dir, &detail), ERR_OK), "%s", detail.text);
}

static struct wal *
opened(uint64_t most, uint64_t ahead)
{
    struct wal_config config = { .dir = &dir, .ahead = ahead };
    struct wal *l = NULL;

    segment_bytes = most > 0 ? most : UINT64_MAX;
    cr_assert(eq(int, wal_open(&config, &l, &detail), ERR_OK), "%s", detail.text);
    cr_assert(eq(int, wal_rotate(l, &detail), ERR_OK), "%s", detail.text);
    return l;
}

/* A block of so many bytes that all say its number. */
static err_t
append(struct wal *l, unsigned number, size_t bytes)
{
    static char room[1 << 16];
    struct iovec entries = { room, bytes };

    cr_assert(le(sz, bytes, sizeof room));
    memset(room, (int)number, bytes);
    if (wal_segment_bytes(l) >= segment_bytes && wal_rotate(l, &detail) != ERR_OK) {
        return ERR_IO;
    }
    return wal_append(l, &entries, 1, &flushes, &detail);
}

static int
found_in(uint64_t segment)
{
    char name[DATADIR_NAME_MAX];

    datadir_name(FILE_LOG, segment, false, name);
    return disk_size(&disk, name) < 0 ? -1 : block_list_read(&disk, name);
}

/* Entries may lie in any number of spans, more than a call takes, and in none. */
Test(wal, a_block_is_its_spans_in_order)
{
    static const int counts[] = { 0, 1, 2, 7, 1022, 1023, 1024, 5000 };
    static char bytes[3 * 5000];
    static struct iovec spans[5000];
    size_t rows = sizeof counts / sizeof *counts;

    start(1);
    disk.cuts = true;
    struct wal *l = opened(0, 0);
    for (size_t i = 0; i < sizeof bytes; i++) {
        bytes[i] = (char)(i * 31 / 7);
    }
    for (int i = 0; i < 5000; i++) {
        spans[i] = (struct iovec){ bytes + 3 * i, 3 };
    }
    for (size_t i = 0; i < rows; i++) {
        cr_expect(eq(int, wal_append(l, spans, counts[i], &flushes, &detail), ERR_OK));
    }
    cr_assert(eq(int, found_in(1), (int)rows));
    cr_expect(eq(u64, block_list_head.node, 7));
    cr_expect(eq(u64, block_list_head.number, 1));
    for (size_t i = 0; i < rows; i++) {
        cr_expect(slice_eq(found[i].payload, slice_of(bytes, 3 * (size_t)counts[i])), "row %zu", i);
        cr_expect(eq(int, found[i].block.kind, BLOCK_ENTRIES));
        cr_expect(eq(u64, found[i].block.flushed, 3));
        cr_expect(eq(u64, found[i].block.flush_version, 4));
        cr_expect(eq(i64, found[i].block.flush_at, 5));
        cr_expect(eq(u64, found[i].block.synced, 0));
    }
    cr_expect(eq(u64, wal_segment_bytes(l),
                 (uint64_t)disk_size(&disk, "log.000000000001") - FILE_HEAD));
    cr_expect(eq(u64, wal_bytes(l), wal_segment_bytes(l)));
    wal_close(l);
    disk_fini(&disk);
}

/* Few calls is what makes it fast. */
Test(wal, block_is_written_in_one_call)
{
    start(1);
    struct wal *l = opened(0, 1 << 20);
    uint64_t before = disk.calls[DISK_WRITE];

    for (unsigned i = 0; i < 10; i++) {
        cr_expect(eq(int, append(l, i, 5000), ERR_OK));
    }
    cr_expect(eq(u64, disk.calls[DISK_WRITE], before + 10));
    cr_expect(eq(i64, disk_size(&disk, "log.000000000001"),
                 FILE_HEAD + (int64_t)block_span(5000) + (1 << 20)), "zeros once, not each time");
    cr_expect(eq(int, found_in(1), 10));
    wal_close(l);
    disk_fini(&disk);
}

Test(wal, segments_follow_each_other)
{
    start(1);
    struct wal *l = opened(0, 0);

    cr_expect(eq(int, append(l, 1, SMALL), ERR_OK));
    cr_expect(eq(int, append(l, 2, 3 * SMALL), ERR_OK));
    cr_expect(eq(u64, wal_segment(l), 1));
    cr_expect(eq(int, wal_rotate(l, &detail), ERR_OK));
    cr_expect(eq(int, append(l, 3, 10), ERR_OK));
    cr_expect(eq(u64, wal_segment(l), 2));
    cr_expect(eq(u64, wal_segment_bytes(l), block_span(10)));
    cr_expect(eq(int, wal_rotate(l, &detail), ERR_OK));
    cr_expect(eq(u64, wal_segment(l), 3));
    cr_expect(eq(int, found_in(1), 2));
    cr_expect(eq(int, found_in(2), 1));
    cr_expect(eq(int, found_in(3), 0));
    wal_close(l);
    disk_fini(&disk);
}

/* Recovery tells damage from a crash by this. */
Test(wal, block_records_the_synced_position)
{
    start(1);
    struct wal *l = opened(0, 0);

    cr_expect(eq(int, append(l, 1, 100), ERR_OK));
    cr_expect(eq(int, wal_sync(l, &detail), ERR_OK));
    uint64_t end = FILE_HEAD + wal_segment_bytes(l), syncs = disk.calls[DISK_SYNC];
    cr_expect(eq(int, wal_sync(l, &detail), ERR_OK));
    cr_expect(eq(u64, disk.calls[DISK_SYNC], syncs), "there was nothing to do");
    cr_expect(eq(int, append(l, 2, 100), ERR_OK));
    cr_expect(eq(int, append(l, 3, 100), ERR_OK));
    cr_assert(eq(int, found_in(1), 3));
    cr_expect(eq(u64, found[0].block.synced, 0));
    cr_expect(eq(u64, found[1].block.synced, end));
    cr_expect(eq(u64, found[2].block.synced, end));
    wal_close(l);
    disk_fini(&disk);
}

/* ... and what a file that was cut has lost. */
Test(wal, segment_records_the_end_of_its_predecessor)
{
    start(1);
    dir.next = 5;
    dir.end = 777;
    struct wal *l = opened(0, 1 << 20);

    cr_assert(eq(int, found_in(5), 0));
    cr_expect(eq(u64, block_list_head.last_end, 777), "of the last run");
    cr_expect(eq(u64, block_list_head.last_synced, 777));
    cr_expect(eq(int, append(l, 1, 100), ERR_OK));
    cr_expect(eq(int, wal_sync(l, &detail), ERR_OK));
    uint64_t synced = FILE_HEAD + wal_segment_bytes(l);
    cr_expect(eq(int, append(l, 2, 100), ERR_OK));
    uint64_t end = FILE_HEAD + wal_segment_bytes(l);
    cr_expect(eq(int, wal_rotate(l, &detail), ERR_OK));
    cr_assert(eq(int, found_in(6), 0));
    cr_expect(eq(u64, block_list_head.last_end, end));
    cr_expect(eq(u64, block_list_head.last_synced, synced));

    cr_expect(eq(int, append(l, 3, 100), ERR_OK));
    cr_expect(eq(int, wal_sync(l, &detail), ERR_OK));
    synced = FILE_HEAD + wal_segment_bytes(l);
    cr_expect(eq(int, append(l, 4, 100), ERR_OK));
    disk.fail[DISK_SYNC].in = 1;
    disk.fail[DISK_SYNC].error = EIO;
    cr_expect(eq(int, wal_sync(l, &detail), ERR_IO));
    disk.fail[DISK_OPEN].in = 1;
    disk.fail[DISK_OPEN].error = EIO;
    cr_expect(eq(int, wal_rotate(l, &detail), ERR_IO));
    cr_expect(eq(int, wal_rotate(l, &detail), ERR_OK));
    cr_assert(eq(int, found_in(7), 0));
    cr_expect(eq(u64, block_list_head.last_end, synced), "what is written again does not count");
    cr_expect(eq(u64, block_list_head.last_synced, synced));
    wal_close(l);
    disk_fini(&disk);
}

/* Marks the blocks that are there, each of which must be one that was written. */
static void
see(bool seen[256], uint64_t seed, uint64_t power)
{
    for (uint64_t segment = 1; segment < 64; segment++) {
        int count = found_in(segment);

        for (int i = 0; i < count; i++) {
            struct slice payload = found[i].payload;
            unsigned char number = payload.len > 0 ? (unsigned char)payload.ptr[0] : 0;

            cr_assert(number > 0 && memcmp(payload.ptr, payload.ptr + 1, payload.len - 1) == 0,
                      "seed %d, power %d", (int)seed, (int)power);
            cr_assert(seen[number] == false, "seed %d, power %d: block %d twice", (int)seed,
                      (int)power, number);
            seen[number] = true;
        }
    }
}

/* The power goes off after any call; what wal_sync() had confirmed is there. */
Test(wal, nothing_that_was_synced_is_lost)
{
    int lost = 0;

    for (uint64_t seed = 0; seed < 20; seed++) {
        for (uint64_t power = 1; power < 70; power++) {
            bool seen[256] = { false };
            unsigned written = 0, synced = 0;

            start(seed);
            struct wal *l = opened(SMALL, seed % 3 * 1000);
            disk.cuts = seed % 2 == 1;
            disk.power = power;
            for (unsigned i = 1; i < 30; i++) {
                if (append(l, i, 100 + i * 97 % 1500) != ERR_OK) {
                    break;
                }
                written = i;
                if (i % 4 == 0 && wal_sync(l, &detail) != ERR_OK) {
                    break;
                }
                synced = i % 4 == 0 ? i : synced;
            }
            disk_crash(&disk);
            wal_close(l);
            see(seen, seed, power);
            for (unsigned i = 1; i <= written; i++) {
                cr_assert(seen[i] || i > synced,
                          "seed %d, power %d: block %u is lost, %u were synced",
                          (int)seed, (int)power, i, synced);
                lost += seen[i] == false;
            }
            disk_fini(&disk);
        }
    }
    cr_expect(lt(int, 100, lost), "the disk loses nothing, so this shows nothing");
}

/* Blocks that each fill a sector, but for the first, which shares one with the file's head. */
static void
fill_sectors(struct wal *l, unsigned number)
{
    for (unsigned i = 0; i < 20; i++) {
        size_t taken = i == 0 ? FILE_HEAD + BLOCK_HEAD : BLOCK_HEAD;

        cr_assert(eq(int, append(l, number, DISK_SECTOR - taken), ERR_OK));
    }
}

/* A crash may take a segment's name and leave its blocks, where the next of that number grows. */
Test(wal, old_blocks_are_not_taken_for_new_ones)
{
    int crashes = 0;

    for (uint64_t seed = 0; seed < 200; seed++) {
        start(seed);
        struct wal *l = opened(0, 0);

        fill_sectors(l, 1);
        disk.fail[DISK_SYNC_NAMES].in = 1;
        disk.fail[DISK_SYNC_NAMES].error = EIO;
        cr_assert(eq(int, wal_sync(l, &detail), ERR_IO));
        wal_close(l);
        disk_crash(&disk);
        cr_assert(eq(int, datadir_open(&disk.vfs, 7, "n", &dir, &detail), ERR_OK));
        l = opened(0, 0);
        if (wal_segment(l) == 1) {
            fill_sectors(l, 2);
            wal_close(l);
            disk_crash(&disk);
            for (int i = 0, count = found_in(1); i < count; i++) {
                cr_assert(eq(int, found[i].payload.ptr[0], 2), "seed %d", (int)seed);
            }
            crashes++;
        } else {
            wal_close(l);
        }
        disk_fini(&disk);
    }
    cr_expect(lt(int, 50, crashes));
}

/* -- errors ------------------------------------------------------------------------------------ */

/* A sync that failed is not asked again, and what was not confirmed is written again elsewhere. */
Test(wal, after_an_error_only_a_new_segment_helps)
{
    static const enum disk_call calls[] = { DISK_WRITE, DISK_SYNC, DISK_SYNC_NAMES };

    for (size_t i = 0; i < sizeof calls / sizeof *calls; i++) {
        start(i);
        struct wal *l = opened(0, 0);
        disk.fail[calls[i]].in = 1;
        disk.fail[calls[i]].error = EIO;
        err_t e = append(l, 1, 100);
        e = e != ERR_OK ? e : wal_sync(l, &detail);
        cr_expect(eq(int, e, ERR_IO));
        cr_expect(strstr(detail.text, strerror(EIO)) != NULL, "%s", detail.text);
        cr_expect(strstr(detail.text, "disk/log.000000000001") != NULL, "%s", detail.text);

        uint64_t syncs = disk.calls[DISK_SYNC], writes = disk.calls[DISK_WRITE];
        cr_expect(eq(int, wal_sync(l, &detail), ERR_IO));
        cr_expect(eq(int, append(l, 2, 100), ERR_IO));
        cr_expect(strstr(detail.text, strerror(EIO)) != NULL, "%s", detail.text);
        cr_expect(eq(u64, disk.calls[DISK_SYNC], syncs));
        cr_expect(eq(u64, disk.calls[DISK_WRITE], writes));

        cr_expect(eq(int, wal_rotate(l, &detail), ERR_OK));
        cr_expect(eq(int, append(l, 1, 100), ERR_OK));
        cr_expect(eq(int, wal_sync(l, &detail), ERR_OK));
        wal_close(l);
        disk_crash(&disk);
        cr_expect(eq(int, found_in(2), 1));
        disk_fini(&disk);
    }
}

/* Repeated attempts leave no files behind, and no gap that recovery would report. */
Test(wal, a_segment_of_no_use_is_removed)
{
    start(1);
    struct wal *l = opened(0, 1 << 20);

    cr_expect(eq(int, append(l, 1, 100), ERR_OK));
    wal_remove_segment(l);
    cr_expect(eq(int, found_in(1), 1), "only after an error");
    cr_expect(eq(int, wal_rotate(l, &detail), ERR_OK));
    for (int i = 0; i < 3; i++) {
        disk.fail[DISK_SYNC].in = i == 0 ? 2 : 1; /* the first one is for segment 1 */
        disk.fail[DISK_SYNC].error = EIO;
        cr_expect(eq(int, append(l, 2, 100), ERR_OK));
        cr_expect(eq(int, wal_sync(l, &detail), ERR_IO));
        wal_remove_segment(l);
        cr_expect(eq(int, found_in(2), -1));
        cr_expect(eq(int, wal_rotate(l, &detail), ERR_OK));
        cr_expect(eq(u64, wal_segment(l), 2));
    }
    cr_expect(eq(int, append(l, 3, 100), ERR_OK));
    cr_expect(eq(int, wal_sync(l, &detail), ERR_OK));
    wal_close(l);
    disk_crash(&disk);
    cr_expect(eq(int, found_in(2), 1));
    cr_expect(eq(int, found[0].payload.ptr[0], 3));
    disk_fini(&disk);
}

Test(wal, a_full_disk_is_tried_again)
{
    start(1);
    struct wal *l = opened(0, 1 << 20);
    disk.room = 6000;
    cr_expect(eq(int, append(l, 1, 3000), ERR_OK), "only zeros found no room");
    cr_expect(eq(int, append(l, 2, 3000), ERR_IO));
    cr_expect(strstr(detail.text, strerror(ENOSPC)) != NULL, "%s", detail.text);
    for (int i = 0; i < 3; i++) {
        cr_expect(eq(int, wal_rotate(l, &detail), ERR_IO));
        cr_expect(strstr(detail.text, strerror(ENOSPC)) != NULL, "%s", detail.text);
        cr_expect(eq(int, append(l, 2, 10), ERR_IO));
    }
    disk.room = 0;
    cr_expect(eq(int, wal_rotate(l, &detail), ERR_OK));
    cr_expect(eq(int, append(l, 2, 3000), ERR_OK));
    cr_expect(eq(int, wal_sync(l, &detail), ERR_OK));
    cr_expect(eq(int, found_in(1), 1));
    cr_expect(eq(int, found_in(wal_segment(l)), 1));
    wal_close(l);
    disk_fini(&disk);
}

/* A writer that never syncs must not run out of descriptors. A later sync reports earlier
 * errors. */
Test(wal, unsynced_segments_are_limited_and_keep_errors)
{
    start(1);
    struct wal *l = opened(SMALL, 0);
    for (unsigned i = 0; i < WAL_OPEN + 1; i++) { /* all but the last are ended */
        cr_expect(eq(int, append(l, 1, SMALL), ERR_OK));
    }
    cr_expect(eq(u64, disk.calls[DISK_SYNC], 1), "of the owner's line");
    disk.fail[DISK_SYNC].in = 2;
    disk.fail[DISK_SYNC].error = EIO;
    for (unsigned i = 0; i < 3; i++) {
        cr_expect(eq(int, append(l, 1, SMALL), ERR_OK));
    }
    cr_expect(eq(u64, disk.calls[DISK_SYNC], 4));
    cr_expect(eq(int, wal_sync(l, &detail), ERR_IO));
    cr_expect(strstr(detail.text, strerror(EIO)) != NULL, "%s", detail.text);
    wal_close(l);
    disk_fini(&disk);
}
