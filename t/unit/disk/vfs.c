/* The system's directory and the tests' own keep the same promises; and the latter breaks them in
 * the way that a crash does. */
#include "disk/vfs.h"
#include "disk.h"

#include <criterion/criterion.h>
#include <criterion/new/assert.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define MANY 1024 /* spans that the system takes in a call */

static char scratch[] = "/tmp/magpie-vfs-XXXXXX";
static struct disk disk;
static struct vfs *both[2]; /* the system's, and that in memory */

static void
setup(void)
{
    char path[64];
    struct err_detail d = { "" };

    cr_assert(mkdtemp(scratch) != NULL);
    snprintf(path, sizeof path, "%s/data", scratch);
    cr_assert(eq(int, vfs_open(path, true, &both[0], &d), ERR_OK), "%s", d.text);
    disk_init(&disk, 1);
    both[1] = &disk.vfs;
}

static void
teardown(void)
{
    char command[64];

    vfs_close(both[0]);
    disk_fini(&disk);
    snprintf(command, sizeof command, "rm -rf %s", scratch);
    cr_expect(eq(int, system(command), 0));
}

TestSuite(vfs, .init = setup, .fini = teardown);

static struct vfs_file *
made(struct vfs *v, const char *name, const char *text)
{
    struct iovec iov = { (void *)(uintptr_t)text, strlen(text) };
    struct vfs_file *f = NULL;
    uint64_t written;

    cr_assert(eq(int, v->ops->open(v, name, VFS_CREATE, &f), 0));
    cr_assert(eq(int, vfs_write_all(v, f, &iov, 1, 0, &written), 0));
    return f;
}

static void
holds(struct vfs *v, const char *name, const char *text)
{
    struct vfs_file *f = NULL;
    char room[64] = "";
    size_t n = 99;

    cr_assert(eq(int, v->ops->open(v, name, VFS_READ, &f), 0), "%s", name);
    cr_expect(eq(int, v->ops->read(f, room, sizeof room - 1, 0, &n), 0));
    cr_expect(eq(sz, n, strlen(text)));
    cr_expect(eq(str, room, (char *)(uintptr_t)text));
    v->ops->close(f);
}

Test(vfs, files_are_made_written_and_read)
{
    for (int i = 0; i < 2; i++) {
        struct vfs *v = both[i];
        struct vfs_file *f = made(v, "a", "0123"), *other = NULL;
        struct iovec spans[2] = { { "56", 2 }, { "789", 3 } };
        char room[16];
        size_t n = 0;

        cr_expect(eq(int, v->ops->open(v, "a", VFS_CREATE, &other), EEXIST));
        cr_expect(eq(int, v->ops->open(v, "a", VFS_STREAM, &other), EEXIST));
        cr_expect(eq(int, v->ops->open(v, "b", VFS_READ, &other), ENOENT));
        cr_expect(eq(int, v->ops->write(f, spans, 2, 5, &n), 0));
        cr_expect(eq(sz, n, 5));
        cr_expect(eq(int, v->ops->sync(f), 0));
        cr_expect(eq(int, v->ops->read(f, room, sizeof room, 2, &n), 0));
        cr_expect(eq(sz, n, 8));
        cr_expect(eq(int, memcmp(room, "23\0" "56789", 8), 0), "a gap is zeros");
        cr_expect(eq(int, v->ops->read(f, room, sizeof room, 10, &n), 0));
        cr_expect(eq(sz, n, 0), "behind the end is nothing");
        v->ops->close(f);
        v->ops->close(NULL);
    }
}

static void
list_add(void *arg, const char *name, uint64_t bytes)
{
    char *sum = arg;
    size_t len = strlen(sum);

    /* In no order, so what is compared is short. */
    snprintf(sum + len, 64 - len, "%s%llu ", name, (unsigned long long)bytes);
}

Test(vfs, names_change)
{
    for (int i = 0; i < 2; i++) {
        struct vfs *v = both[i];
        char list[64] = "";

        v->ops->close(made(v, "a", "first"));
        v->ops->close(made(v, "b", "second"));
        cr_expect(eq(int, v->ops->rename(v, "a", "b"), 0), "over one that is there");
        holds(v, "b", "first");
        cr_expect(eq(int, v->ops->rename(v, "a", "c"), ENOENT));
        cr_expect(eq(int, v->ops->sync_names(v), 0));
        if (i == 0) {
            char path[80];

            snprintf(path, sizeof path, "%s/data/lost+found", scratch);
            cr_assert(eq(int, mkdir(path, 0700), 0));
        }
        cr_expect(eq(int, v->ops->list(v, list_add, list), 0));
        cr_expect(eq(str, list, "b5 "), "directories are left out");
        cr_expect(eq(int, v->ops->remove(v, "b"), 0));
        cr_expect(eq(int, v->ops->remove(v, "b"), ENOENT));
    }
}

/* More spans than the system takes in a call, and calls that take a part. */
Test(vfs, all_is_written_in_the_end)
{
    static struct iovec spans[3 * MANY];
    static char bytes[3 * MANY], back[sizeof bytes + 1];
    size_t count = sizeof spans / sizeof *spans;

    for (size_t i = 0; i < sizeof bytes; i++) {
        bytes[i] = (char)(i * 7);
    }
    disk.cuts = true;
    for (int i = 0; i < 2; i++) {
        struct vfs *v = both[i];
        struct vfs_file *f = NULL;
        uint64_t written = 0;
        size_t n = 0;

        for (size_t k = 0; k < count; k++) {
            spans[k] = (struct iovec){ bytes + k, k % 5 != 0 }; /* some are empty */
            bytes[k] = k % 5 != 0 ? bytes[k] : 0;
        }
        cr_assert(eq(int, v->ops->open(v, "many", VFS_CREATE, &f), 0));
        cr_expect(eq(int, vfs_write_all(v, f, spans, (int)count, 0, &written), 0));
        cr_expect(eq(u64, written, count - (count + 4) / 5));
        cr_expect(eq(int, v->ops->read(f, back, sizeof back, 0, &n), 0));
        cr_expect(eq(sz, n, written));
        for (size_t k = 0, at = 0; k < count; k++) {
            cr_assert(k % 5 == 0 || back[at++] == bytes[k], "span %zu", k);
        }
        v->ops->close(f);
    }
    cr_expect(lt(u64, 3, disk.calls[DISK_WRITE]));
}

Test(vfs, a_full_disk_says_how_much_it_took)
{
    struct iovec iov[2] = { { "12345", 5 }, { "67890", 5 } };
    struct vfs_file *f = made(both[1], "a", "abc");
    uint64_t written = 0;

    disk.room = 10;
    cr_expect(eq(int, vfs_write_all(both[1], f, iov, 2, 3, &written), ENOSPC));
    cr_expect(eq(u64, written, 7));
    holds(both[1], "a", "abc1234567");
    both[1]->ops->close(f);
}

/* What was sent to the disk, and forgotten by memory, must still be there. */
static void
check_mode(enum vfs_mode mode, const char *name)
{
    static char piece[3 << 20];
    struct vfs *v = both[0];
    struct vfs_file *f = NULL;
    size_t n = 0;

    cr_assert(eq(int, v->ops->open(v, name, mode, &f), 0));
    for (int i = 0; i < 12; i++) {
        struct iovec iov = { piece, sizeof piece };
        uint64_t written;

        memset(piece, 'a' + i, sizeof piece);
        cr_assert(eq(int, vfs_write_all(v, f, &iov, 1, (uint64_t)i * sizeof piece, &written), 0));
    }
    for (int i = 0; i < 12; i++) {
        cr_assert(eq(int, v->ops->read(f, piece, sizeof piece, (uint64_t)i * sizeof piece, &n), 0));
        cr_assert(eq(sz, n, sizeof piece));
        cr_expect(piece[0] == 'a' + i && memcmp(piece, piece + 1, sizeof piece - 1) == 0);
    }
    v->ops->close(f);
}

Test(vfs, every_write_mode_stores_all_bytes)
{
    check_mode(VFS_CREATE, "create");
    check_mode(VFS_EAGER, "eager");
    check_mode(VFS_STREAM, "stream");
}

Test(vfs, lock_admits_one_process)
{
    struct vfs *second;
    char path[64];

    snprintf(path, sizeof path, "%s/data", scratch);
    cr_assert(eq(int, vfs_open(path, false, &second, NULL), ERR_OK));
    cr_expect(eq(int, both[0]->ops->lock(both[0]), 0));
    cr_expect(eq(int, both[0]->ops->lock(both[0]), 0), "it has it");
    cr_expect(eq(int, second->ops->lock(second), EWOULDBLOCK));
    vfs_close(both[0]);
    cr_expect(eq(int, second->ops->lock(second), 0));
    both[0] = second;
}

Test(vfs, non_directory_is_refused)
{
    struct vfs *v = NULL;
    struct err_detail d = { "" };
    struct stat st;
    char path[80];

    snprintf(path, sizeof path, "%s/data", scratch);
    cr_expect(eq(int, stat(path, &st), 0));
    cr_expect(eq(u32, st.st_mode & 0777, 0700), "other users cannot read the values");
    snprintf(path, sizeof path, "%s/no/data", scratch);
    cr_expect(eq(int, vfs_open(path, false, &v, &d), ERR_IO));
    cr_expect(strstr(d.text, path) != NULL, "%s", d.text);
    cr_expect(eq(int, vfs_open(path, true, &v, &d), ERR_IO));
    cr_expect(strstr(d.text, path) != NULL && strstr(d.text, "parent directory") != NULL, "%s",
              d.text);
    both[0]->ops->close(made(both[0], "file", ""));
    snprintf(path, sizeof path, "%s/data/file", scratch);
    cr_expect(eq(int, vfs_open(path, true, &v, &d), ERR_IO));
    cr_expect(strstr(d.text, "is not a directory") != NULL, "%s", d.text);
    cr_expect(v == NULL);
    vfs_close(NULL);
}

/* -- the one in memory crashes ----------------------------------------------------------------- */

/* A letter for each sector of the file. */
static void
sectors(const char *name, char out[8])
{
    const char *bytes = disk_bytes(&disk, name);
    int64_t size = disk_size(&disk, name);
    int i = 0;

    for (; i < 7 && (i + 1) * (int64_t)DISK_SECTOR <= size; i++) {
        out[i] = bytes[i * DISK_SECTOR] != '\0' ? bytes[i * DISK_SECTOR] : '0';
    }
    out[i] = '\0';
}

Test(vfs, a_crash_keeps_what_was_synced_and_any_of_the_rest)
{
    static char a[2 * DISK_SECTOR], b[2 * DISK_SECTOR];
    bool seen_lost = false, seen_kept = false, seen_later_only = false, seen_no_name = false;

    memset(a, 'a', sizeof a);
    memset(b, 'b', sizeof b);
    for (uint64_t seed = 0; seed < 200; seed++) {
        struct iovec one = { a, sizeof a }, two = { b, sizeof b };
        struct vfs_file *f = NULL;
        char now[8];
        size_t n;

        disk_fini(&disk);
        disk_init(&disk, seed);
        cr_assert(eq(int, disk.vfs.ops->open(&disk.vfs, "f", VFS_CREATE, &f), 0));
        cr_assert(eq(int, disk.vfs.ops->write(f, &one, 1, 0, &n), 0));
        cr_assert(eq(int, disk.vfs.ops->sync(f), 0));
        if (seed % 2 == 0) {
            cr_assert(eq(int, disk.vfs.ops->sync_names(&disk.vfs), 0));
        }
        cr_assert(eq(int, disk.vfs.ops->write(f, &two, 1, sizeof a, &n), 0));
        disk_crash(&disk);
        cr_expect(eq(int, disk.vfs.ops->sync(f), EIO), "it was open before");
        disk.vfs.ops->close(f);
        if (disk_size(&disk, "f") < 0) {
            cr_assert(seed % 2 == 1, "seed %d: its name was synced", (int)seed);
            seen_no_name = true;
            continue;
        }
        sectors("f", now);
        cr_expect(eq(int, strncmp(now, "aa", 2), 0), "seed %d: %s", (int)seed, now);
        seen_lost |= strcmp(now, "aa") == 0;
        seen_kept |= strcmp(now, "aabb") == 0;
        seen_later_only |= strcmp(now, "aa0b") == 0;
    }
    cr_expect(seen_lost && seen_kept && seen_later_only && seen_no_name);
}

/* As on Linux: a repeated sync reports success. */
Test(vfs, content_is_undefined_after_failed_sync)
{
    int lost = 0;

    for (uint64_t seed = 0; seed < 100; seed++) {
        disk_fini(&disk);
        disk_init(&disk, seed);
        struct vfs_file *f = made(&disk.vfs, "f", "text");
        cr_assert(eq(int, disk.vfs.ops->sync_names(&disk.vfs), 0));
        disk.fail[DISK_SYNC].in = 1;
        disk.fail[DISK_SYNC].error = EIO;
        cr_expect(eq(int, disk.vfs.ops->sync(f), EIO));
        cr_expect(eq(int, disk.vfs.ops->sync(f), 0));
        holds(&disk.vfs, "f", "text");
        disk.vfs.ops->close(f);
        disk_crash(&disk);
        lost += disk_size(&disk, "f") != 4 || memcmp(disk_bytes(&disk, "f"), "text", 4) != 0;
    }
    cr_expect(lt(int, 10, lost));
    cr_expect(lt(int, lost, 100));
}

static void
folder_see(void *arg, const char *name, uint64_t bytes)
{
    *(int *)arg += strcmp(name, "aside-b/one") == 0 && bytes == 1;
}

/* What is set aside lies in folders, which come and go with their files. */
Test(vfs, folders_that_were_set_aside)
{
    for (int i = 0; i < 2; i++) {
        struct vfs *v = both[i];
        int found = 0;

        v->ops->close(made(v, "one", "1"));
        cr_assert(eq(int, v->ops->rename(v, "one", "aside-a/one"), 0));
        cr_assert(eq(int, v->ops->rename(v, "aside-a", "aside-b"), 0));
        cr_assert(eq(int, v->ops->list(v, folder_see, &found), 0));
        cr_expect(eq(int, found, 1));
        cr_assert(eq(int, v->ops->remove(v, "aside-b/one"), 0));
        cr_expect(eq(int, v->ops->rename(v, "aside-b", "aside-c"), ENOENT), "it went with it");
    }
}
