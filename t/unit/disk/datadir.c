/* Tests a directory's ownership, its contents, and the errors that an operator sees. */
#include "disk/datadir.h"
#include "base/hash.h"
#include "disk.h"

#include <criterion/criterion.h>
#include <criterion/new/assert.h>
#include <errno.h>
#include <string.h>

static struct disk disk;
static struct datadir dir;
static struct err_detail detail;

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

TestSuite(datadir, .init = setup, .fini = teardown);

static err_t
open_as(uint64_t node)
{
    return datadir_open(&disk.vfs, node, "name", &dir, &detail);
}

static int64_t
bytes_used(void)
{
    int64_t aside;

    return datadir_bytes(&dir, &aside);
}

static void
file(const char *name, const char *text)
{
    disk_patch(&disk, name, 0, text, strlen(text));
}

Test(datadir, names_and_numbers)
{
    static const struct {
        const char *name;
        uint64_t log, snapshot;
    } row[] = {
        { "log.000000000017", 17, 0 },
        { "snapshot.000000000015", 0, 15 },
        { "log.1234567890123", 1234567890123, 0 },
        { "log.000000000000", 0, 0 },
        { "log.17", 0, 0 },
        { "log.+00000000017", 0, 0 },
        { "log. 00000000017", 0, 0 },
        { "log.000000000017.new", 0, 0 },
        { "log.000000000017 ", 0, 0 },
        { "log.99999999999999999999999", 0, 0 },
        { "snapshot.000000000015.new", 0, 0 },
        { "log", 0, 0 },
        { "", 0, 0 },
    };
    char name[DATADIR_NAME_MAX];

    for (size_t i = 0; i < sizeof row / sizeof *row; i++) {
        cr_expect(eq(u64, datadir_number(FILE_LOG, row[i].name), row[i].log), "%s", row[i].name);
        cr_expect(eq(u64, datadir_number(FILE_SNAPSHOT, row[i].name), row[i].snapshot), "%s",
                  row[i].name);
    }
    datadir_name(FILE_LOG, 17, false, name);
    cr_expect(eq(str, name, "log.000000000017"));
    datadir_name(FILE_SNAPSHOT, 15, true, name);
    cr_expect(eq(str, name, "snapshot.000000000015.new"));
}

Test(datadir, empty_directory_is_claimed)
{
    cr_expect(eq(int, open_as(0xabc), ERR_OK), "%s", detail.text);
    cr_expect(eq(u64, dir.next, 1));
    cr_expect(eq(u64, dir.snapshot, 0));
    disk_crash(&disk);
    static const char line[] = "magpie-data 1 node=0000000000000abc name=name\n";
    cr_assert(eq(i64, disk_size(&disk, "owner"), (int64_t)strlen(line)));
    cr_expect(eq(int, memcmp(disk_bytes(&disk, "owner"), line, strlen(line)), 0));
    cr_expect(eq(int, open_as(0xabc), ERR_OK));
}

/* Its values would be served as this one's, and be older. */
Test(datadir, directory_of_another_node_is_refused)
{
    cr_expect(eq(int, open_as(0xabc), ERR_OK));
    cr_expect(eq(int, open_as(0xdef), ERR_DENIED));
    cr_expect(strstr(detail.text, "0000000000000abc (name)") != NULL, "%s", detail.text);
    cr_expect(eq(int, open_as(0), ERR_OK), "the same, alone");
    cr_expect(eq(int, open_as(0xdef), ERR_DENIED), "which it does not forget");
    cr_expect(eq(int, open_as(0xabc), ERR_OK));
}

Test(datadir, a_node_that_was_alone_may_join)
{
    cr_expect(eq(int, open_as(0), ERR_OK));
    cr_expect(eq(int, open_as(0xabc), ERR_OK));
    cr_expect(eq(int, open_as(0xdef), ERR_DENIED));
}

/* Two that are alone have no ids, but may have names. */
Test(datadir, another_name_is_refused)
{
    static const struct {
        const char *name;
        err_t want;
    } row[] = {
        { "", ERR_OK }, { "alpha", ERR_OK }, { "beta", ERR_DENIED }, { "", ERR_OK },
        { "alphabet", ERR_DENIED }, { "alpha", ERR_OK },
    };

    for (size_t i = 0; i < sizeof row / sizeof *row; i++) {
        cr_expect(eq(int, datadir_open(&disk.vfs, 0, row[i].name, &dir, &detail), row[i].want),
                  "row %zu: %s", i, detail.text);
    }
    cr_expect(eq(int, datadir_open(&disk.vfs, 7, "", &dir, &detail), ERR_OK));
    cr_expect(eq(int, datadir_open(&disk.vfs, 7, "beta", &dir, &detail), ERR_DENIED));
    cr_expect(strstr(detail.text, "\"alpha\", not to this node, \"beta\"") != NULL, "%s",
              detail.text);
}

/* The cluster does not know what a node changes while it runs standalone. */
Test(datadir, standalone_node_drops_saved_ring_entries)
{
    cr_assert(eq(int, open_as(7), ERR_OK));
    cr_assert(eq(int, datadir_write_state(&dir, DATADIR_RING, SLICE("facts"), &detail), ERR_OK));
    cr_assert(eq(int, open_as(7), ERR_OK));
    cr_expect(eq(i64, disk_size(&disk, "facts"), 5));
    cr_assert(eq(int, open_as(0), ERR_OK));
    disk_crash(&disk);
    cr_expect(eq(i64, disk_size(&disk, "facts"), -1));
}

/* A snapshot in the making when the process was killed may be as large as the data. */
Test(datadir, incomplete_files_are_removed_at_start)
{
    cr_assert(eq(int, open_as(1), ERR_OK));
    file("snapshot.000000000005.new", "12345");
    file("facts.new", "x");
    cr_expect(eq(i64, bytes_used(), 6), "it takes room");
    cr_assert(eq(int, open_as(1), ERR_OK));
    cr_expect(eq(i64, disk_size(&disk, "snapshot.000000000005.new"), -1));
    cr_expect(eq(i64, disk_size(&disk, "facts.new"), -1));
    cr_expect(eq(i64, bytes_used(), 0));
}

/* Whatever happens while the owner's line is written, the next start can read it or writes it. */
Test(datadir, crash_during_the_first_start_is_recoverable)
{
    for (uint64_t seed = 0; seed < 20; seed++) {
        for (uint64_t power = 1; power < 14; power++) {
            disk_fini(&disk);
            disk_init(&disk, seed);
            disk.power = power;
            (void)open_as(0xabc);
            disk_crash(&disk);
            cr_expect(eq(int, open_as(0xabc), ERR_OK), "seed %d, power %d: %s", (int)seed,
                      (int)power,
                      detail.text);
        }
    }
}

Test(datadir, malformed_or_newer_owner_file_is_refused)
{
    static const struct {
        const char *line, *want;
        err_t error;
    } row[] = {
        { "", "disk/owner is malformed", ERR_CORRUPT },
        { "something else\n", "disk/owner is malformed", ERR_CORRUPT },
        { "magpie-data 1 node=\n", "disk/owner is malformed", ERR_CORRUPT },
        { "magpie-data 2 whatever\n", "of format 2, which a later version wrote; this one reads "
                                      "formats up to 1", ERR_FORMAT },
    };

    for (size_t i = 0; i < sizeof row / sizeof *row; i++) {
        disk_fini(&disk);
        disk_init(&disk, 1);
        file("owner", row[i].line);
        cr_expect(eq(int, open_as(1), row[i].error), "%s", row[i].line);
        cr_expect(strstr(detail.text, row[i].want) != NULL, "%s", detail.text);
    }
}

/* A home directory, given by mistake: nothing is written there, not even a lock. */
Test(datadir, directory_with_foreign_files_is_refused)
{
    file("thesis.tex", "x");
    cr_expect(eq(int, open_as(1), ERR_DENIED));
    cr_expect(strstr(detail.text, "thesis.tex") != NULL, "%s", detail.text);
    cr_expect(eq(u64, disk.calls[DISK_LOCK], 0));

    disk_cut(&disk, "thesis.tex", 0);
    cr_assert(eq(int, disk.vfs.ops->remove(&disk.vfs, "thesis.tex"), 0));
    file(".hidden", "x");
    cr_expect(eq(int, open_as(1), ERR_OK), "%s", detail.text);
    file("README", "do not touch");
    cr_expect(eq(int, open_as(1), ERR_OK), "it is one by now");
}

/* Segments without an owner file are accepted, because each segment names its node. */
Test(datadir, segments_without_owner_file_are_accepted)
{
    file("log.000000000004", "x");
    cr_expect(eq(int, open_as(1), ERR_OK), "%s", detail.text);
    cr_expect(eq(u64, dir.next, 5));
}

Test(datadir, errors_say_what_to_do)
{
    static const struct {
        enum disk_call call;
        int error;
        err_t want;
        const char *text;
    } row[] = {
        { DISK_LOCK, EWOULDBLOCK, ERR_INUSE, "fuser disk\"" },
        { DISK_LOCK, EACCES, ERR_IO, "must belong to the user" },
        { DISK_LOCK, EROFS, ERR_IO, "cannot write to the data directory disk: Read-only" },
        { DISK_LIST, EIO, ERR_IO, "cannot list the data directory disk" },
        { DISK_WRITE, ENOSPC, ERR_IO, "disk/owner: No space" },
        { DISK_SYNC, EIO, ERR_IO, "disk/owner" },
        { DISK_RENAME, EIO, ERR_IO, "disk/owner" },
    };

    for (size_t i = 0; i < sizeof row / sizeof *row; i++) {
        disk_fini(&disk);
        disk_init(&disk, 1);
        disk.fail[row[i].call].in = 1;
        disk.fail[row[i].call].error = row[i].error;
        cr_expect(eq(int, open_as(1), row[i].want), "row %zu", i);
        cr_expect(strstr(detail.text, row[i].text) != NULL, "%s", detail.text);
        cr_expect(eq(int, open_as(1), ERR_OK), "row %zu: %s", i, detail.text);
    }
}

static void
list_count(void *arg, const char *name, uint64_t bytes)
{
    (void)name;
    (void)bytes;
    ++*(int *)arg;
}

Test(datadir, obsolete_files_are_removed)
{
    static const char *const stay[] = {
        "log.000000000004", /* the last in front */
        "log.000000000006", "log.000000000007", "snapshot.000000000006", "notes", "owner",
    };
    int count = 0;

    cr_assert(eq(int, open_as(1), ERR_OK));
    for (size_t i = 0; i < sizeof stay / sizeof *stay; i++) {
        file(stay[i], "12345");
    }
    file("log.000000000002", "x");
    file("log.000000000003", "x");
    file("snapshot.000000000003", "x");
    file("snapshot.000000000005.new", "x");
    cr_expect(eq(i64, bytes_used(), 24));

    cr_expect(eq(int, datadir_clean(&dir, 0, &detail), ERR_OK));
    cr_expect(eq(i64, disk_size(&disk, "snapshot.000000000005.new"), -1));
    cr_expect(eq(i64, disk_size(&disk, "log.000000000002"), 1), "there is no new snapshot");

    disk.fail[DISK_REMOVE].in = 1;
    disk.fail[DISK_REMOVE].error = EPERM;
    cr_expect(eq(int, datadir_clean(&dir, 6, &detail), ERR_IO));
    cr_expect(strstr(detail.text, "cannot remove old files from disk: ") != NULL, "%s",
              detail.text);
    cr_expect(eq(int, datadir_clean(&dir, 6, &detail), ERR_OK));
    cr_expect(eq(u64, dir.snapshot, 6));
    for (size_t i = 0; i < sizeof stay / sizeof *stay; i++) {
        cr_expect(ge(i64, disk_size(&disk, stay[i]), 5), "%s", stay[i]);
    }
    cr_expect(eq(int, disk.vfs.ops->list(&disk.vfs, list_count, &count), 0));
    cr_expect(eq(int, count, 1 + (int)(sizeof stay / sizeof *stay)), "these and \"current\"");
}

/* It must work when nothing else can be written, and last. */
Test(datadir, incomplete_directory_is_marked)
{
    cr_assert(eq(int, open_as(1), ERR_OK));
    cr_expect(dir.behind == false);
    disk.room = 1;
    cr_expect(eq(int, datadir_set_behind(&dir, true, &detail), ERR_OK), "%s", detail.text);
    disk_crash(&disk);
    cr_assert(eq(int, open_as(1), ERR_OK));
    cr_expect(dir.behind);
    cr_expect(eq(int, datadir_set_behind(&dir, false, &detail), ERR_OK), "%s", detail.text);
    disk_crash(&disk);
    cr_assert(eq(int, open_as(1), ERR_OK));
    cr_expect(dir.behind == false);
}

/* The name was changed, but that did not reach the disk: once more, and it does. */
Test(datadir, a_mark_is_set_again)
{
    cr_assert(eq(int, open_as(1), ERR_OK));
    disk.fail[DISK_SYNC_NAMES].in = 1;
    disk.fail[DISK_SYNC_NAMES].error = EIO;
    cr_expect(eq(int, datadir_set_behind(&dir, true, &detail), ERR_IO));
    cr_expect(eq(int, datadir_set_behind(&dir, true, &detail), ERR_OK), "%s", detail.text);
    disk_crash(&disk);
    cr_assert(eq(int, open_as(1), ERR_OK));
    cr_expect(dir.behind);
}

/* True if a file of that name lies in the directory, or in a folder that was set aside. */
struct search {
    const char *name;
    bool here, aside;
};

static void
search_see(void *arg, const char *name, uint64_t bytes)
{
    struct search *s = arg;
    const char *slash = strchr(name, '/');

    (void)bytes;
    s->here = s->here || strcmp(name, s->name) == 0;
    s->aside = s->aside || (slash != NULL && strcmp(slash + 1, s->name) == 0);
}

static struct search
search(const char *name)
{
    struct search s = { .name = name };

    cr_assert(eq(int, disk.vfs.ops->list(&disk.vfs, search_see, &s), 0));
    return s;
}

static err_t
set_aside(enum quarantine_why why, char folder[QUARANTINE_NAME_MAX])
{
    bool removed;

    return datadir_set_aside(&dir, why, 1798082100, folder, &removed, &detail);
}

/* At no moment is old data there without the mark that it is old, and at none is it lost. */
Test(datadir, power_loss_while_files_are_set_aside)
{
    int left = 0, split = 0;

    for (uint64_t seed = 0; seed < 20; seed++) {
        for (uint64_t power = 0; power < 16; power++) {
            struct quarantine_folders there;
            char folder[QUARANTINE_NAME_MAX];

            disk_fini(&disk);
            disk_init(&disk, seed);
            cr_assert(eq(int, open_as(1), ERR_OK));
            file("log.000000000002", "x");
            file("snapshot.000000000002", "x");
            cr_assert(eq(int, datadir_set_behind(&dir, true, &detail), ERR_OK));
            cr_assert(eq(int, open_as(1), ERR_OK));
            disk.power = power;
            bool is_done = set_aside(QUARANTINE_BEHIND, folder) == ERR_OK;
            disk_crash(&disk);
            cr_assert(eq(int, open_as(1), ERR_OK));
            struct search log = search("log.000000000002");
            struct search snapshot = search("snapshot.000000000002");
            bool has_old = log.here || snapshot.here;
            cr_expect(has_old == false || is_done == false, "seed %d, power %d", (int)seed,
                      (int)power);
            cr_expect(dir.behind || has_old == false, "seed %d, power %d", (int)seed, (int)power);
            cr_expect(has_old || dir.next == 1, "or the segments in front would be missed");
            left += has_old;
            split += log.here != snapshot.here;

            /* The next start ends what was begun, in the same folder. */
            cr_assert(eq(int, dir.behind ? set_aside(QUARANTINE_BEHIND, folder) : ERR_OK, ERR_OK));
            cr_expect(search("log.000000000002").aside && search("snapshot.000000000002").aside);
            cr_assert(eq(int, quarantine_list(&disk.vfs, &there, &detail), ERR_OK));
            cr_expect(eq(sz, there.count, 1), "seed %d, power %d", (int)seed, (int)power);
            cr_expect(eq(str, there.list[0].name, (char *)"aside-20261224T031500Z-behind"));
            quarantine_free(&there);
        }
    }
    cr_expect(lt(int, 10, left));
    cr_expect(lt(int, 3, split));
}

/* A segment of a later format, as its version left it. */
static void
later_file(const char *name, uint64_t number)
{
    struct file_head h = { .kind = FILE_LOG, .node = 1, .number = number };
    const size_t at = FILE_HEAD - sizeof(uint64_t);
    char head[FILE_HEAD];

    file_write_head(&h, head);
    head[8] = 3;
    uint64_t check = hash_bytes(head, at);
    memcpy(head + at, &check, sizeof check);
    disk_patch(&disk, name, 0, head, sizeof head);
}

/* An upgrade that was taken back: the older version changes nothing until it is told to. */
Test(datadir, later_formats_are_refused_and_can_be_set_aside)
{
    char folder[QUARANTINE_NAME_MAX];

    cr_assert(eq(int, open_as(1), ERR_OK));
    file("log.000000000002", "x");
    later_file("log.000000000003", 3);
    file("snapshot.000000000002.new", "x");
    cr_expect(eq(int, open_as(1), ERR_FORMAT));
    cr_expect(strstr(detail.text, "disk/log.000000000003 is of format 3, which a later version "
                                  "wrote; this one reads formats up to 2") != NULL,
              "%s", detail.text);
    cr_expect(search("snapshot.000000000002.new").here, "it may be of use to the later version");

    file("owner", "magpie-data 9 and more\n");
    file("index", "of the later version");
    cr_assert(eq(int, open_as(1), ERR_FORMAT));
    cr_assert(eq(int, set_aside(QUARANTINE_LATER, folder), ERR_OK), "%s", detail.text);
    cr_expect(eq(str, folder, (char *)"aside-20261224T031500Z-later"));
    cr_expect(search("owner").aside && search("index").aside && search("log.000000000002").aside);
    cr_assert(eq(int, open_as(1), ERR_OK), "%s", detail.text);
    cr_expect(eq(u64, dir.next, 1));
    cr_expect(dir.behind == false);
}

/* A crash can take the name of the segment that a snapshot is numbered by: the next one is it, or
 * it would be missed. */
Test(datadir, missing_segment_of_a_snapshot_is_created_next)
{
    file("log.000000000005", "x");
    file("snapshot.000000000006", "x");
    cr_assert(eq(int, open_as(1), ERR_OK));
    cr_expect(eq(u64, dir.next, 6));
}

/* What a killed process has written is read by the next one, which may show it: it stays. */
Test(datadir, recovered_data_survives_power_loss)
{
    for (uint64_t seed = 0; seed < 20; seed++) {
        struct iovec iov = { "something", 9 };
        struct vfs_file *f;
        uint64_t written;

        disk_fini(&disk);
        disk_init(&disk, seed);
        cr_assert(eq(int, open_as(1), ERR_OK));
        cr_assert(eq(int, disk.vfs.ops->open(&disk.vfs, "log.000000000001", VFS_CREATE, &f), 0));
        cr_assert(eq(int, vfs_write_all(&disk.vfs, f, &iov, 1, 0, &written), 0));
        disk.vfs.ops->close(f);
        disk_restart(&disk);
        cr_assert(eq(int, open_as(1), ERR_OK));
        cr_expect(eq(int, datadir_sync(&dir, &detail), ERR_OK), "%s", detail.text);
        disk_crash(&disk);
        cr_expect(eq(i64, disk_size(&disk, "log.000000000001"), 9), "seed %d", (int)seed);
    }
    disk.fail[DISK_SYNC].in = 1;
    disk.fail[DISK_SYNC].error = EIO;
    cr_expect(eq(int, datadir_sync(&dir, &detail), ERR_IO));
}
