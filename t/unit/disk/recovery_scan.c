#include "datafile.h"
#include "disk/snapshot.h"
#include "recovery_check.h"
#include <criterion/criterion.h>
#include <criterion/new/assert.h>
#include <errno.h>
#include <stdio.h>

#define NODE UINT64_C(0x1234)
#define NOW  5000

static struct disk disk;

static void
setup(void)
{
    disk_init(&disk, 1);
}

static void
teardown(void)
{
    disk_fini(&disk);
}

TestSuite(recovery_scan, .init = setup, .fini = teardown);

static void
write_deed(struct datafile *f, const struct key_write *d)
{
    struct key_write record = *d;
    struct record r;

    record.is_note = false;
    r = recovery_check_record(&record);
    if (d->is_note) {
        datafile_note(f, r.key, d->version);
    } else {
        datafile_record(f, &r);
    }
}

/* Puts the file on the disk and forgets it. */
static void
put(struct datafile *f)
{
    char name[DATADIR_NAME_MAX];

    datadir_name(f->head.kind, f->head.number, false, name);
    disk_patch(&disk, name, 0, f->bytes, f->len);
    disk_cut(&disk, name, f->len);
    datafile_free(f);
}

static void
put_log(uint64_t number, const struct key_write *deeds, size_t count)
{
    struct datafile f = datafile_begin(FILE_LOG, NODE, number);

    for (size_t i = 0; i < count; i++) {
        write_deed(&f, &deeds[i]);
    }
    datafile_end_block(&f, BLOCK_ENTRIES, 0);
    put(&f);
}

static void
put_snapshot(uint64_t number, const struct key_write *deeds, size_t count)
{
    struct datafile f = datafile_begin(FILE_SNAPSHOT, NODE, number);

    for (size_t i = 0; i < count; i++) {
        write_deed(&f, &deeds[i]);
    }
    if (count > 0) {
        datafile_end_block(&f, BLOCK_ENTRIES, 0);
    }
    datafile_end_snapshot(&f, count);
    put(&f);
}

static struct recovery_check
read_it(bool strict)
{
    struct recovery_check ret;

    recovery_check_read(&ret, &disk.vfs, NODE, NOW, strict);
    cr_assert(zero(int, (int)ret.error), "%s", ret.detail.text);
    return ret;
}

Test(recovery_scan, deletion_by_prefix_in_the_log_removes_older_records_before_and_after_it)
{
    static const struct key_write writes[] = {
        { .key = 1, .version = 5 },  { .key = 2, .version = 5 },  { .key = 21, .version = 5 },
        { .key = 12, .version = 7 }, { .key = 13, .version = 8 },
    };
    struct removal_note note = {
        .kind = REMOVAL_NOTE_PREFIX, .scale = 1, .hash = hash_bytes("1", 1), .version = 7
    };
    struct datafile f = datafile_begin(FILE_LOG, NODE, 2);

    put_log(1, writes, 3);
    datafile_open(&f);
    entry_write_removal(&note, datafile_room(&f, BLOCK_NOTE));
    datafile_end_block(&f, BLOCK_ENTRIES, 0);
    put(&f);
    put_log(3, writes + 3, 2);
    struct recovery_check got = read_it(true);

    cr_expect(got.keys[1].version == 0 && got.keys[12].version == 0);
    cr_expect(got.keys[2].version == 5 && got.keys[21].version == 5 && got.keys[13].version == 8);
}

/* -- what is gone stays gone, in every order --------------------------------------------------- */

#define DEEDS_MAX 5

/* What is left of one key in the end: its version, 0: nothing. */
static void
check_order(const struct key_write *deeds, size_t count, uint64_t version, uint16_t touches)
{
    struct recovery_check got;

    for (unsigned cuts = 0; cuts < 1u << 2 * (count - 1); cuts++) {
        struct datafile f = datafile_begin(FILE_LOG, NODE, 1);
        for (size_t i = 0; i < count; i++) { /* then a new block, a new segment, or neither */
            unsigned cut = cuts >> 2 * i & 3;
            write_deed(&f, &deeds[i]);
            if (cut == 1 || i + 1 == count) {
                datafile_end_block(&f, BLOCK_ENTRIES, 0);
            } else if (cut == 2) {
                uint64_t next = f.head.number + 1;
                datafile_end_block(&f, BLOCK_ENTRIES, 0);
                put(&f);
                f = datafile_begin(FILE_LOG, NODE, next);
            }
        }
        put(&f);
        got = read_it(true);
        cr_assert(eq(u64, got.keys[0].version, version), "cuts %x", cuts);
        cr_assert(eq(u16, got.keys[0].touches, touches), "cuts %x", cuts);
        cr_assert(eq(uint, got.reports, 0));
        for (uint64_t n = 2; n <= DEEDS_MAX; n++) {
            char name[DATADIR_NAME_MAX];
            datadir_name(FILE_LOG, n, false, name);
            if (disk_size(&disk, name) >= 0) {
                cr_assert(zero(int, disk.vfs.ops->remove(&disk.vfs, name)));
            }
        }
    }
}

static void
check_orders(struct key_write *deeds, size_t fixed, size_t count, uint64_t version,
             uint16_t touches)
{
    if (fixed + 1 >= count) {
        check_order(deeds, count, version, touches);
        return;
    }
    for (size_t i = fixed; i < count; i++) {
        struct key_write was = deeds[fixed];
        deeds[fixed] = deeds[i];
        deeds[i] = was;
        check_orders(deeds, fixed + 1, count, version, touches);
        deeds[i] = deeds[fixed];
        deeds[fixed] = was;
    }
}

Test(recovery_scan, deleted_keys_stay_deleted_in_any_order)
{
    static const struct {
        const char *what;
        struct key_write deeds[DEEDS_MAX];
        size_t      count;
        uint64_t    version;
        uint16_t    touches;
    } cases[] = {
        { "expired over one without an expiry",
          { { .version = 1 }, { .version = 2, .expires = NOW } }, 2, 0, 0 },
        { "not expired yet", { { .version = 1 }, { .version = 2, .expires = NOW + 1 } }, 2, 2, 0 },
        { "deleted, and the tombstone's life is over",
          { { .version = 1 }, { .version = 2, .is_tombstone = true, .expires = 10 } }, 2, 0, 0 },
        { "deleted, and the tombstone lives",
          { { .version = 1 }, { .version = 2, .is_tombstone = true, .expires = NOW + 9 } }, 2, 0,
          0 },
        { "evicted",
          { { .version = 1 }, { .version = 2 }, { .version = 2, .is_note = true } }, 3, 0, 0 },
        { "evicted after a touch",
          { { .version = 2, .touches = 9 }, { .version = 2, .is_note = true } }, 2, 0, 0 },
        { "written after it was evicted",
          { { .version = 2 }, { .version = 2, .is_note = true }, { .version = 3 } }, 3, 3, 0 },
        { "written after it was deleted",
          { { .version = 2 }, { .version = 3, .is_tombstone = true }, { .version = 4 } }, 3, 4, 0 },
        { "touched to a time that is over",
          { { .version = 2 }, { .version = 2, .touches = 1, .expires = 100 } }, 2, 0, 0 },
        { "... and to a later time again",
          { { .version = 2 },
            { .version = 2, .touches = 1, .expires = 100 },
            { .version = 2, .touches = 2, .expires = NOW + 100 } }, 3, 2, 2 },
        { "... and then deleted",
          { { .version = 2 },
            { .version = 2, .touches = 1, .expires = 100 },
            { .version = 2, .touches = 2 },
            { .version = 2, .touches = 2, .is_tombstone = true } }, 4, 0, 0 },
        { "an old note behind a new one",
          { { .version = 1 },
            { .version = 1, .is_note = true },
            { .version = 2 },
            { .version = 2, .is_note = true } }, 4, 0, 0 },
    };

    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        struct key_write deeds[DEEDS_MAX], expected[RECOVERY_CHECK_KEYS];
        memcpy(deeds, cases[i].deeds, sizeof deeds);
        recovery_check_expect(deeds, cases[i].count, NOW, 0, expected);
        cr_expect(eq(u64, expected[0].version, cases[i].version), "the model: %s", cases[i].what);
        check_orders(deeds, 0, cases[i].count, cases[i].version, cases[i].touches);
    }
}

Test(recovery_scan, live_tombstone_is_recovered)
{
    const struct key_write deeds[] = {
        { .key = 0, .version = 1, .is_tombstone = true, .expires = NOW + 1 },
        { .key = 1, .version = 1, .is_tombstone = true, .expires = NOW },
        { .key = 2, .version = 1, .is_tombstone = true, .expires = NOW + 1 },
        { .key = 2, .version = 2, .is_tombstone = true, .expires = NOW + 1 },
    };

    put_log(1, deeds, 4);
    cr_expect(eq(uint, read_it(true).tombstones, 2), "of one key only the last");
}

/* -- flushes ----------------------------------------------------------------------------------- */

static void
put_flushed(uint64_t flushed, uint64_t version, int64_t at)
{
    struct datafile f = datafile_begin(FILE_LOG, NODE, 1);

    for (unsigned i = 0; i < 6; i++) {
        write_deed(&f, &(struct key_write){ .key = i, .version = 10 + i });
    }
    datafile_end_block(&f, BLOCK_ENTRIES, 0);
    f.flushes = (struct block){ .flushed = flushed, .flush_version = version, .flush_at = at };
    datafile_end_block(&f, BLOCK_ENTRIES, 0);
    put(&f);
}

Test(recovery_scan, flush_removes_earlier_records)
{
    struct recovery_check got;

    put_flushed(12, 0, 0);
    got = read_it(true);
    cr_expect(eq(uint, got.records, 3));
    cr_expect(eq(u64, got.keys[2].version, 0));
    cr_expect(eq(u64, got.keys[3].version, 13));
    cr_expect(eq(u64, got.sum.flushed, 12));
}

Test(recovery_scan, pending_flush_applies_when_due)
{
    struct recovery_check got;

    put_flushed(11, 14, NOW + 1);
    got = read_it(true);
    cr_expect(eq(uint, got.records, 4));
    cr_expect(eq(u64, got.sum.flushed, 11));
    cr_expect(eq(u64, got.sum.flush_version, 14));
    cr_expect(eq(i64, got.sum.flush_at, NOW + 1));
    put_flushed(11, 14, NOW);
    got = read_it(true);
    cr_expect(eq(uint, got.records, 1), "it is due by now");
    cr_expect(eq(u64, got.sum.flushed, 14));
    cr_expect(eq(i64, got.sum.flush_at, 0));
}

/* -- snapshots --------------------------------------------------------------------------------- */

Test(recovery_scan, a_snapshot_and_the_log_from_its_segment_on)
{
    struct recovery_check got;

    put_log(1, &(struct key_write){ .key = 0, .version = 1 }, 1);
    put_log(2,
            (struct key_write[]){ { .key = 1, .version = 2 },
                                  { .key = 2, .version = 7, .is_tombstone = true } },
            2);
    put_snapshot(3, (struct key_write[]){ { .key = 3, .version = 3 }, { .key = 4, .version = 4 } },
                 2);
    put_log(3, (struct key_write[]){ { .key = 4, .version = 5 }, { .key = 2, .version = 6 } }, 2);
    got = read_it(true);
    cr_expect(eq(u64, got.sum.snapshot, 3));
    cr_expect(eq(u64, got.sum.segments, 2));
    cr_expect(eq(u64, got.sum.version, 7));
    cr_expect(eq(u64, got.keys[0].version, 0), "what is in front of the snapshot is in it or gone");
    cr_expect(eq(u64, got.keys[1].version, 0));
    cr_expect(eq(u64, got.keys[2].version, 0), "deleted by a thread that was faster");
    cr_expect(eq(u64, got.keys[3].version, 3));
    cr_expect(eq(u64, got.keys[4].version, 5));
    cr_expect(eq(u64, got.sum.records, 4));
    cr_expect(lt(u64, 0, got.sum.log_bytes), "so that the next snapshot comes in time");
    cr_expect(lt(u64, got.sum.log_bytes, got.sum.bytes));
}

Test(recovery_scan, incomplete_snapshot_falls_back_to_the_previous)
{
    struct recovery_check got;
    char name[DATADIR_NAME_MAX];

    put_snapshot(1, &(struct key_write){ .key = 1, .version = 1 }, 1);
    put_log(1, &(struct key_write){ .key = 2, .version = 2 }, 1);
    put_snapshot(2, (struct key_write[]){ { .key = 1, .version = 1 }, { .key = 2, .version = 2 } },
                 2);
    put_log(2, &(struct key_write){ .key = 3, .version = 3 }, 1);
    datadir_name(FILE_SNAPSHOT, 2, false, name);
    disk_cut(&disk, name, (uint64_t)disk_size(&disk, name) - 1);

    got = read_it(false);
    cr_expect(eq(u64, got.sum.snapshot, 1), "the one before it is, and has all of its log");
    cr_expect(eq(uint, got.records, 3));
    cr_expect(lt(uint, 0, got.reports));
    recovery_check_read(&got, &disk.vfs, NODE, NOW, true);
    cr_expect(eq(int, (int)got.error, ERR_CORRUPT));

    cr_assert(zero(int, disk.vfs.ops->remove(&disk.vfs, "log.000000000001")));
    got = read_it(false);
    cr_expect(eq(u64, got.sum.snapshot, 2), "there is nothing better");
    cr_expect(eq(uint, got.records, 3));
}

/* -- what is missing, or not ours -------------------------------------------------------------- */

Test(recovery_scan, an_empty_directory)
{
    struct recovery_check got = read_it(true);

    cr_expect(eq(u64, got.sum.bytes, 0));
    cr_expect(eq(uint, got.reports, 0));
}

/* A segment of two blocks; the second one says whether the first was synced. */
static void
put_synced(uint64_t number, bool synced, const struct key_write *deeds, size_t count)
{
    struct datafile f = datafile_begin(FILE_LOG, NODE, number);

    for (size_t i = 0; i < count; i++) {
        write_deed(&f, &deeds[i]);
    }
    datafile_end_block(&f, BLOCK_ENTRIES, 0);
    f.synced = synced ? f.len : 0;
    datafile_end_block(&f, BLOCK_ENTRIES, 0);
    put(&f);
}

Test(recovery_scan, missing_segments_are_reported)
{
    struct recovery_check got;

    put_log(1, &(struct key_write){ .key = 1, .version = 1 }, 1);
    put_synced(4, true, &(struct key_write){ .key = 2, .version = 2 }, 1);
    got = read_it(false);
    cr_expect(eq(uint, got.records, 2));
    cr_expect(eq(str, got.report, (char *)"segments 2 to 3 of the log are missing"));
    recovery_check_read(&got, &disk.vfs, NODE, NOW, true);
    cr_expect(eq(int, (int)got.error, ERR_CORRUPT));

    put_synced(4, false, &(struct key_write){ .key = 2, .version = 2 }, 1);
    got = read_it(true);
    cr_expect(eq(uint, got.records, 2), "a crash may do that");
    cr_expect(eq(uint, got.reports, 1));
}

Test(recovery_scan, log_without_its_first_segments_is_reported)
{
    struct recovery_check got;

    put_synced(4, true, &(struct key_write){ .key = 1, .version = 2, .is_tombstone = true }, 1);
    put_log(5, (struct key_write[]){ { .key = 1, .version = 1 }, { .key = 2, .version = 3 } }, 2);
    got = read_it(false);
    cr_expect(eq(uint, got.records, 1));
    cr_expect(eq(uint, got.reports, 1));
    recovery_check_read(&got, &disk.vfs, NODE, NOW, true);
    cr_expect(eq(int, (int)got.error, ERR_CORRUPT));
}

Test(recovery_scan, foreign_and_renamed_segments_are_ignored)
{
    struct recovery_check got;
    char head[FILE_HEAD];
    uint64_t check;

    put_log(1, &(struct key_write){ .key = 1, .version = 1 }, 1);
    recovery_check_read(&got, &disk.vfs, NODE + 1, NOW, false);
    cr_expect(eq(int, (int)got.error, ERR_CORRUPT), "of another node");
    recovery_check_read(&got, &disk.vfs, 0, NOW, true);
    cr_expect(zero(int, (int)got.error), "a node that was one of a cluster and is alone now");

    memcpy(head, disk_bytes(&disk, "log.000000000001"), sizeof head);
    head[8] = FILE_FORMAT + 1;
    check = hash_bytes(head, FILE_HEAD - 8);
    memcpy(head + FILE_HEAD - 8, &check, 8);
    disk_patch(&disk, "log.000000000001", 0, head, sizeof head);
    recovery_check_read(&got, &disk.vfs, NODE, NOW, false);
    cr_expect(eq(int, (int)got.error, ERR_FORMAT), "of a later format");

    cr_assert(zero(int, disk.vfs.ops->remove(&disk.vfs, "log.000000000001")));
    put_log(1, &(struct key_write){ .key = 1, .version = 1 }, 1);
    cr_assert(zero(int, disk.vfs.ops->rename(&disk.vfs, "log.000000000001", "log.000000000002")));
    got = read_it(false);
    cr_expect(eq(uint, got.records, 0), "renamed: its blocks are not those of this name");
    cr_expect(lt(uint, 0, got.reports));
}

/* -- a file that was cut where a block ends ---------------------------------------------------- */

/* Three blocks in segment 1, of which the last is cut off; segment 2 knows of it. */
static struct recovery_check
read_cut(bool strict, uint64_t last_synced, bool next_is_synced, bool by_zeros)
{
    struct datafile f = datafile_begin(FILE_LOG, NODE, 1);
    struct recovery_check ret;
    size_t end, last;

    for (unsigned i = 1; i <= 3; i++) {
        write_deed(&f, &(struct key_write){ .key = i, .version = i });
        datafile_end_block(&f, BLOCK_ENTRIES, 0);
    }
    end = f.len;
    last = f.last;
    put(&f);
    if (by_zeros) {
        static const char zeros[4096];
        disk_patch(&disk, "log.000000000001", last, zeros, sizeof zeros);
    } else {
        disk_cut(&disk, "log.000000000001", last);
    }
    f = datafile_begin(FILE_LOG, NODE, 2);
    f.head.last_end = end;
    f.head.last_synced = last_synced != 0 ? last_synced : last;
    file_write_head(&f.head, f.bytes);
    for (unsigned i = 4; i <= 5; i++) {
        write_deed(&f, &(struct key_write){ .key = i, .version = i });
        datafile_end_block(&f, BLOCK_ENTRIES, 0);
        f.synced = next_is_synced ? f.len : 0;
    }
    put(&f);
    recovery_check_read(&ret, &disk.vfs, NODE, NOW, strict);
    return ret;
}

Test(recovery_scan, truncated_segment_is_damage_only_if_synced)
{
    static const struct {
        const char *what;
        uint64_t last_synced;
        bool     next_is_synced, is_damage;
    } row[] = {
        { "a crash: it was never synced", 0, false, false },
        { "what came after it was, and so it was", 0, true, true },
        { "it was synced before the next one began", UINT32_MAX, false, true },
    };

    for (size_t i = 0; i < 2 * sizeof row / sizeof *row; i++) {
        const char *what = row[i / 2].what;
        struct recovery_check got =
            read_cut(false, row[i / 2].last_synced, row[i / 2].next_is_synced, i % 2);
        cr_expect(zero(int, (int)got.error));
        cr_expect(eq(uint, got.records, 4), "%s", what);
        cr_expect(eq(uint, got.reports, 1), "%s", what);
        cr_expect(eq(u64, got.sum.damaged, (uint64_t)row[i / 2].is_damage), "%s", what);
        got = read_cut(true, row[i / 2].last_synced, row[i / 2].next_is_synced, i % 2);
        cr_expect(eq(int, (int)got.error, row[i / 2].is_damage ? ERR_CORRUPT : ERR_OK), "%s", what);
    }
}

/* -- damage that only the second reading sees -------------------------------------------------- */

/* A caller that steps until the end must get no more records after the error. */
Test(recovery_scan, strict_ends_at_a_damaged_snapshot)
{
    struct recovery_check got;

    put_snapshot(1, (struct key_write[]){ { .key = 1, .version = 1 }, { .key = 2, .version = 2 } },
                 2);
    put_log(1, &(struct key_write){ .key = 3, .version = 3 }, 1);
    disk_patch(&disk, "snapshot.000000000001", FILE_HEAD + BLOCK_HEAD + 3, "??", 2);
    recovery_check_read(&got, &disk.vfs, NODE, NOW, true);
    cr_expect(eq(int, (int)got.error, ERR_CORRUPT));
    cr_expect(ne(ptr, strstr(got.detail.text, "snapshot.000000000001, offset 64"), NULL), "%s",
              got.detail.text);
    got = read_it(false);
    cr_expect(eq(uint, got.records, 1));
}

/* -- progress and cancellation ----------------------------------------------------------------- */

static bool
go_on_until(void *arg, uint64_t bytes)
{
    uint64_t *until = arg;

    if (bytes >= *until) {
        *until = bytes;
        return false;
    }
    return true;
}

Test(recovery_scan, the_first_reading_can_be_stopped)
{
    static char value[1000];
    struct datadir dir = { .vfs = &disk.vfs, .node = NODE };
    uint64_t until = 3 << 20;
    struct recovery_scan_config config = {
        .dir = &dir, .now = NOW, .go_on = go_on_until, .arg = &until
    };
    struct datafile f = datafile_begin(FILE_LOG, NODE, 1);
    struct err_detail d;
    struct recovery_scan *r;

    while (f.len < 8 << 20) {
        for (unsigned i = 0; i < 100; i++) {
            datafile_record(&f, &(struct record){ .version = 1, .key = SLICE("k"),
                                                  .value = slice_of(value, sizeof value) });
        }
        datafile_end_block(&f, BLOCK_ENTRIES, 0);
    }
    put(&f);
    cr_expect(eq(int, (int)recovery_scan_open(&config, &r, &d), ERR_TIMEOUT));
    cr_expect(eq(ptr, r, NULL));
    cr_expect(lt(u64, until, 5 << 20), "soon");
    until = UINT64_MAX;
    cr_expect(zero(int, (int)recovery_scan_open(&config, &r, &d)));
    recovery_scan_free(r);
}

/* -- a disk that does not read ----------------------------------------------------------------- */

Test(recovery_scan, failed_reads_are_retried_or_reported)
{
    struct recovery_check got;

    put_log(1, &(struct key_write){ .key = 1, .version = 1 }, 1);
    for (uint64_t in = 1; in < 8; in++) {
        disk.fail[DISK_READ].in = in;
        disk.fail[DISK_READ].error = EIO;
        got = read_it(false);
        disk.fail[DISK_READ].in = 0;
        cr_expect(eq(uint, got.records, 1), "tried again in pieces");
    }
    for (uint64_t in = 1; in < 3; in++) {
        disk.fail[DISK_OPEN].in = in;
        disk.fail[DISK_OPEN].error = EIO;
        recovery_check_read(&got, &disk.vfs, NODE, NOW, false);
        cr_expect(eq(int, (int)got.error, in == 1 ? ERR_IO : ERR_OK));
        cr_expect(eq(u64, got.sum.damaged, in - 1), "the second reading goes on with what it can");
    }
    disk.fail[DISK_LIST].in = 1;
    disk.fail[DISK_LIST].error = EIO;
    recovery_check_read(&got, &disk.vfs, NODE, NOW, false);
    cr_expect(eq(int, (int)got.error, ERR_IO));
}

static void
removed_count(void *arg, const struct removal_note *note)
{
    *(unsigned *)arg += note->kind == REMOVAL_NOTE_KEY;
}

static void
given_count(void *arg, const struct record *r)
{
    (void)r;
    ++*(unsigned *)arg;
}

/* Its owners have that very record, so a doubt about it would delete their key. */
Test(recovery_scan, record_that_was_handed_off_leaves_no_note)
{
    for (unsigned is_handed_off = 0; is_handed_off < 2; is_handed_off++) {
        struct removal_note note = { .is_learned = is_handed_off,
                                     .hash = hash_bytes("1", 1),
                                     .version = 5 };
        struct datafile f = datafile_begin(FILE_LOG, NODE, 1);
        unsigned removed = 0, given = 0;
        struct err_detail d = { "" };
        struct recovery_scan *scan;
        struct datadir dir;
        err_t error;
        struct recovery_scan_config from = {
            .dir = &dir, .now = NOW, .removed = removed_count, .arg = &removed
        };

        cr_assert(zero(int, (int)datadir_open(&disk.vfs, NODE, "one", &dir, &d)), "%s", d.text);
        write_deed(&f, &(struct key_write){ .key = 1, .version = 5 });
        entry_write_removal(&note, datafile_room(&f, BLOCK_NOTE));
        datafile_end_block(&f, BLOCK_ENTRIES, 0);
        put(&f);
        cr_assert(zero(int, (int)recovery_scan_open(&from, &scan, &d)), "%s", d.text);
        while (recovery_scan_step(scan, given_count, &given, &error, &d)) {
        }
        cr_expect(zero(uint, given));
        cr_expect(eq(uint, removed, !is_handed_off));
        recovery_scan_free(scan);
    }
}

Test(recovery_scan, record_that_is_copied_again_after_its_handoff_stays)
{
    static const struct {
        const char *log, *why; /* w: the record, h: its handoff, e: its eviction */
        bool stays;
    } rows[] = {
        { "whw", "the ring has given the key back", true },
        { "whwh", "it was handed off again", false },
        { "whwe", "it was evicted since", false },
    };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        struct datafile f = datafile_begin(FILE_LOG, NODE, 1);
        struct err_detail d = { "" };
        struct recovery_scan *scan;
        struct datadir dir;
        struct recovery_scan_config from = { .dir = &dir, .now = NOW };
        unsigned given = 0;
        err_t error;

        cr_assert(zero(int, (int)datadir_open(&disk.vfs, NODE, "one", &dir, &d)), "%s", d.text);
        for (const char *at = rows[i].log; *at != '\0'; at++) {
            struct removal_note note = { .is_learned = *at == 'h',
                                         .hash = hash_bytes("1", 1),
                                         .version = 5 };

            if (*at == 'w') {
                write_deed(&f, &(struct key_write){ .key = 1, .version = 5 });
            } else {
                entry_write_removal(&note, datafile_room(&f, BLOCK_NOTE));
            }
        }
        datafile_end_block(&f, BLOCK_ENTRIES, 0);
        put(&f);
        cr_assert(zero(int, (int)recovery_scan_open(&from, &scan, &d)), "%s", d.text);
        while (recovery_scan_step(scan, given_count, &given, &error, &d)) {
        }
        cr_expect(eq(int, given > 0, rows[i].stays), "%s", rows[i].why);
        recovery_scan_free(scan);
    }
}

static void
digests_count(void *arg, const struct removal_note *note)
{
    *(unsigned *)arg += note->kind != REMOVAL_NOTE_RUN && note->digest == 7;
}

/* Without them, evictions at level one would cast doubt on sessions after a restart. */
Test(recovery_scan, notes_keep_their_digest_in_all_blocks_of_a_snapshot_and_in_the_log)
{
    enum { RUNS = 30, WORDS = 500 };
    struct removal_note run = { .kind = REMOVAL_NOTE_RUN, .digest = 7, .hash = WORDS };
    struct removal_note word = { .kind = REMOVAL_NOTE_WORD, .scale = 24, .hash = 1, .version = 5 };
    struct removal_note key = { .kind = REMOVAL_NOTE_KEY, .digest = 7, .hash = 2, .version = 5 };
    struct datafile f = datafile_begin(FILE_LOG, NODE, 1);
    unsigned with_digest = 0, given = 0;
    struct err_detail d = { "" };
    struct recovery_scan *scan;
    struct snapshot_sum sum;
    struct snapshot *s;
    struct datadir dir;
    err_t error;
    struct recovery_scan_config from = {
        .dir = &dir, .now = NOW, .removed = digests_count, .arg = &with_digest
    };

    cr_assert(zero(int, (int)datadir_open(&disk.vfs, NODE, "one", &dir, &d)), "%s", d.text);
    cr_assert(zero(int, (int)snapshot_begin(&dir, 1, &s, &d)), "%s", d.text);
    for (unsigned i = 0; i < RUNS * (WORDS + 2); i++) { /* one word after each run is not of it */
        cr_assert(zero(int, (int)snapshot_add_removal(s, i % (WORDS + 2) == 0 ? &run : &word, &d)));
    }
    cr_assert(zero(int, (int)snapshot_end(&s, &(struct block){ 0 }, &sum, &d)), "%s", d.text);
    datafile_open(&f);
    entry_write_removal(&key, datafile_room(&f, BLOCK_NOTE));
    datafile_end_block(&f, BLOCK_ENTRIES, 0);
    put(&f);
    cr_assert(zero(int, (int)recovery_scan_open(&from, &scan, &d)), "%s", d.text);
    while (recovery_scan_step(scan, given_count, &given, &error, &d)) {
    }
    cr_expect(eq(uint, with_digest, RUNS * WORDS + 1));
    recovery_scan_free(scan);
}
