/* What was set aside: how it is named, listed and removed, also when the disk is full. */
#include "disk/quarantine.h"
#include "disk.h"

#include <criterion/criterion.h>
#include <criterion/new/assert.h>
#include <errno.h>
#include <string.h>

#define NOON INT64_C(1798113600) /* 2026-12-24T12:00:00Z */

static struct disk disk;
static struct quarantine_folders there;
static struct err_detail detail;
static char folder[QUARANTINE_NAME_MAX];
static bool removed;

static void
setup(void)
{
    disk_init(&disk, 1);
}

static void
teardown(void)
{
    quarantine_free(&there);
    disk_fini(&disk);
}

TestSuite(quarantine, .init = setup, .fini = teardown);

static void
file(const char *name, const char *text)
{
    disk_patch(&disk, name, 0, text, strlen(text));
}

static err_t
take(enum quarantine_why why, int64_t now)
{
    return quarantine_take(&disk.vfs, why, false, now, folder, &removed, &detail);
}

static void
list(size_t count)
{
    quarantine_free(&there);
    cr_assert(eq(int, quarantine_list(&disk.vfs, &there, &detail), ERR_OK), "%s", detail.text);
    cr_assert(eq(sz, there.count, count));
}

/* An operator reads the date, and the oldest must go first also after the clock was set back. */
Test(quarantine, folders_are_listed_by_date)
{
    static const struct {
        int64_t     now;
        const char *name;
    } row[] = {
        { NOON, "aside-20261224T120000Z-behind" },
        { NOON, "aside-20261224T120001Z-behind" },
        { NOON - 86400, "aside-20261224T120002Z-behind" },
        { NOON + 60, "aside-20261224T120100Z-behind" },
    };
    size_t rows = sizeof row / sizeof *row;

    for (size_t i = 0; i < rows; i++) {
        file("log.000000000001", "12345");
        cr_assert(eq(int, take(QUARANTINE_BEHIND, row[i].now), ERR_OK), "%s", detail.text);
        cr_expect(eq(str, folder, (char *)(uintptr_t)row[i].name));
    }
    list(rows);
    for (size_t i = 0; i < rows; i++) {
        cr_expect(eq(str, there.list[i].name, (char *)(uintptr_t)row[i].name));
        cr_expect(eq(u64, there.list[i].bytes, 5));
        cr_expect(eq(int, there.list[i].why, QUARANTINE_BEHIND));
    }
    cr_expect(eq(i64, there.list[3].time, NOON + 60));
    cr_expect(eq(int, quarantine_remove(&disk.vfs, row[1].name, &detail), ERR_OK));
    list(rows - 1);
    cr_expect(eq(str, there.list[1].name, (char *)(uintptr_t)row[2].name));
}

Test(quarantine, nothing_to_set_aside_makes_no_folder)
{
    file("owner", "x");
    file("current", "");
    file("notes", "x");
    cr_expect(eq(int, take(QUARANTINE_BEHIND, NOON), ERR_OK));
    cr_expect(eq(str, folder, (char *)""));
    list(0);
    cr_expect(eq(i64, disk_size(&disk, "notes"), 1), "only a later version has files of any name");
}

/* Folders that an operator has made or renamed. */
Test(quarantine, other_names_have_no_date)
{
    file("aside-of-last-week/log.000000000001", "x");
    list(1);
    cr_expect(eq(i64, there.list[0].time, 0));
    cr_expect(eq(int, there.list[0].why, QUARANTINE_WHYS));
}

/* A folder takes room, too.  The node starts all the same; but a later version's file stays. */
Test(quarantine, full_disk_removes_old_files_but_not_newer_formats)
{
    for (int later = 0; later < 2; later++) {
        disk_fini(&disk);
        disk_init(&disk, 1);
        file("log.000000000001", "x");
        file("log.000000000002", "x");
        disk.fail[DISK_RENAME].in = 1;
        disk.fail[DISK_RENAME].error = ENOSPC;
        cr_expect(eq(int, take(later ? QUARANTINE_LATER : QUARANTINE_BEHIND, NOON),
                     later ? ERR_IO : ERR_OK));
        cr_expect(eq(int, removed, !later));
        cr_expect(eq(i64, disk_size(&disk, "log.000000000001"), later ? 1 : -1));
        list(later ? 0 : 1);
    }
}
