/*
 * flash_file.c - tests what a start finds in real flash files, and in the map beside them.
 */
#include "disk/flash_file.h"
#include "flash_format1.h"

#include <criterion/criterion.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#define MB    (UINT64_C(1) << 20)
#define FILES 2u

static char folder[] = "/tmp/magpie-t-XXXXXX", shared[] = "/dev/shm/magpie-t-XXXXXX";
static char path[FILES][64], map_path[FILES][PATH_MAX];
static struct flash_file_config config;
static struct flash_file f;
static struct err_detail detail;
static alignas(FLASH_ALIGN) char page[FLASH_ALIGN];

static void
config_reset(void)
{
    config = (struct flash_file_config){ .files = FILES,
                                         .value_max = MB / 4,
                                         .memory_limit = 2 * MB,
                                         .has_last_ring = true,
                                         .map_folder = shared };
    for (unsigned i = 0; i < FILES; i++) {
        snprintf(path[i], sizeof path[i], "%s/%u", folder, i);
        config.file[i].path = slice_of(path[i], strlen(path[i]));
        config.file[i].bytes = (i + 1) * 8 * MB;
    }
}

static void
begin(void)
{
    cr_assert_not_null(mkdtemp(folder));
    if (mkdtemp(shared) == NULL) {
        (void)rmdir(folder);
        cr_skip_test("there is no shared memory");
    }
    config_reset();
}

static void
files_remove(void)
{
    flash_file_close(&f);
    for (unsigned i = 0; i < FILES; i++) {
        (void)unlink(path[i]);
        (void)unlink(map_path[i]);
    }
}

static void
end(void)
{
    files_remove();
    (void)rmdir(folder);
    (void)rmdir(shared);
}

TestSuite(flash_file, .init = begin, .fini = end);

/* Closes the files as a kill does, and opens them. */
static enum flash_file_past
reopen(void)
{
    flash_file_close(&f);
    cr_assert_eq(flash_file_open(&config, &f, &detail), ERR_OK, "%s", detail.text);
    cr_assert_eq(f.map.error, 0);
    memcpy(map_path[config.file[0].path.ptr != path[0]], f.map.path, PATH_MAX);
    return f.past;
}

static uint64_t
last_place(void)
{
    const struct flash_layout *l = &f.header.layout;

    return live_map_place(l->regions * l->region_bytes - 8, 63);
}

/* Starts with new files, and marks a value in the last region. */
static void
run_once(bool stops)
{
    files_remove();
    config_reset();
    cr_assert_eq(reopen(), FLASH_FILE_NEW);
    live_map_set(f.map.map, last_place(), true);
    *live_map_sequence(f.map.map, f.header.layout.regions - 1) = 9;
    f.map.map->floor = 77;
    cr_assert(!stops || flash_file_save(&f, (struct flash_saved){ 5, 6 }, 123) == 0);
}

static bool
has_value(void)
{
    return live_map_has(f.map.map, last_place()) && f.map.map->floor == 77 &&
           *live_map_sequence(f.map.map, f.header.layout.regions - 1) == 9;
}

static void
byte_change(const char *file, off_t offset, char bits)
{
    int fd = open(file, O_RDWR);
    char byte = 0;

    cr_assert_eq(pread(fd, &byte, 1, offset), 1);
    byte ^= bits;
    cr_assert(pwrite(fd, &byte, 1, offset) == 1 && close(fd) == 0);
}

/* -- opening ----------------------------------------------------------------------------------- */

Test(flash_file, files_are_private_and_no_larger_than_their_setting)
{
    struct stat st;

    cr_assert(close(open(path[0], O_CREAT | O_RDWR, 0644)) == 0 && truncate(path[0], 20 * MB) == 0);
    cr_expect_eq(reopen(), FLASH_FILE_DISCARDED, "memcached's old file");
    for (unsigned i = 0; i < FILES; i++) {
        cr_assert_eq(stat(path[i], &st), 0);
        cr_expect((st.st_mode & 0777) == 0600 && (uint64_t)st.st_size == config.file[i].bytes);
    }
    cr_expect(stat(f.map.path, &st) == 0 && (st.st_mode & 077) == 0);
    cr_expect(strncmp(f.map.path, shared, strlen(shared)) == 0);
}

Test(flash_file, regions_alternate_and_overlap_nothing)
{
    uint64_t at;

    run_once(false);
    const uint64_t bytes = f.header.layout.region_bytes, all = bytes * f.header.layout.regions;
    cr_expect_neq(flash_file_locate(&f, 0, &at), flash_file_locate(&f, bytes, &at));
    for (at = 0; at < all; at += at % bytes == 0 ? bytes - FLASH_ALIGN : FLASH_ALIGN) {
        memcpy(page, &at, sizeof at);
        cr_assert_eq(flash_file_write(&f, page, sizeof page, at), 0);
    }
    cr_assert_eq(flash_file_save(&f, (struct flash_saved){ 0 }, 1), 0);
    cr_assert_eq(reopen(), FLASH_FILE_CLOSED);
    for (at = 0; at < all; at += at % bytes == 0 ? bytes - FLASH_ALIGN : FLASH_ALIGN) {
        cr_assert_eq(flash_file_read(&f, page, f.read_align, at), 0);
        cr_expect_arr_eq(page, &at, sizeof at);
    }
    cr_assert_eq(truncate(path[0], 0), 0);
    cr_expect_eq(flash_file_read(&f, page, sizeof page, 0), EIO);
}

Test(flash_file, file_in_use_is_refused_and_unharmed)
{
    struct flash_file second;

    run_once(false);
    cr_expect_eq(flash_file_open(&config, &second, &detail), ERR_INUSE);
    flash_file_close(&second);
    cr_expect(reopen() == FLASH_FILE_KILLED && has_value());

    flash_file_close(&f);
    config.file[1].path = config.file[0].path;
    cr_expect_eq(flash_file_open(&config, &f, &detail), ERR_INUSE, "it is named twice");
}

Test(flash_file, path_must_be_that_of_a_regular_file)
{
    cr_assert_eq(mkfifo(path[0], 0600), 0);
    cr_expect_eq(flash_file_open(&config, &f, &detail), ERR_IO);
    cr_expect_not_null(strstr(detail.text, "not a regular file"));
}

/* -- the last run ------------------------------------------------------------------------------ */

Test(flash_file, map_survives_kills_and_stops)
{
    run_once(false);
    cr_expect(reopen() == FLASH_FILE_KILLED && has_value());
    cr_expect(reopen() == FLASH_FILE_KILLED && has_value());
    cr_assert_eq(flash_file_save(&f, (struct flash_saved){ 5, 6 }, 123), 0);
    cr_expect_neq(access(map_path[0], F_OK), 0, "a stop leaves no shared memory");
    cr_expect(reopen() == FLASH_FILE_CLOSED && has_value());
    cr_expect(f.last.closed_at == 123 && f.last.saved.sequence == 5 && f.last.saved.blocks == 6);

    live_map_set(f.map.map, last_place(), false);
    cr_expect(reopen() == FLASH_FILE_KILLED && !has_value(), "the saved map is outdated now");
    cr_expect_eq(f.last.saved.sequence, 0, "and so are the saved records");
}

Test(flash_file, map_survives_a_changed_memory_limit)
{
    run_once(false);
    uint32_t records = f.map.map->shape.records;
    config.memory_limit *= 2;
    cr_expect(reopen() == FLASH_FILE_KILLED && has_value());
    cr_expect_gt(f.map.map->shape.records, records);
    config.memory_limit /= 8;
    cr_expect(reopen() == FLASH_FILE_KILLED && has_value());
    cr_expect_gt(f.map.map->shape.records, records, "no bit is cut off");
}

enum change { SIZE, ORDER, FEWER, ONE_GONE, CUT, HEADER, FORMAT, MAP, CHANGES };

static const char *
change_apply(enum change what, bool has_stopped)
{
    struct flash_file_config was = config;

    switch (what) {
    case SIZE:
        config.file[1].bytes += MB;
        return "size";
    case ORDER:
        config.file[0] = was.file[1];
        config.file[1] = was.file[0];
        return "order";
    case FEWER:
        config.files = 1;
        return "not those of the last run";
    case ONE_GONE:
        cr_assert_eq(unlink(path[1]), 0);
        return "no header";
    case CUT:
        cr_assert_eq(truncate(path[1], MB), 0);
        return "truncated";
    case HEADER:
        byte_change(path[1], 20, 1);
        return "damaged";
    case FORMAT:
        byte_change(path[0], 8, 2);
        return "later release";
    default:
        byte_change(has_stopped ? path[0] : map_path[0], has_stopped ? FLASH_ALIGN + 70 : 0, 1);
        return "live map";
    }
}

Test(flash_file, changed_files_start_empty_and_say_why)
{
    for (int i = 0; i < 2 * CHANGES; i++) {
        run_once(i % 2);
        flash_file_close(&f);
        const char *why = change_apply((enum change)(i / 2), i % 2);
        cr_expect(reopen() == FLASH_FILE_DISCARDED && f.map.map->floor == 0, "%s", why);
        cr_expect_not_null(strstr(f.why.text, why), "%s: %s", why, f.why.text);
    }
}

Test(flash_file, larger_item_size_keeps_the_file)
{
    config.file[0].bytes = config.file[1].bytes = 40 * MB; /* room for larger regions */
    run_once(false);
    config.value_max = 8 * MB;
    cr_expect(reopen() == FLASH_FILE_KILLED && has_value());
}

Test(flash_file, map_that_is_lost_or_not_private_is_not_used)
{
    run_once(false);
    cr_assert_eq(unlink(map_path[0]), 0);
    cr_expect(reopen() == FLASH_FILE_DISCARDED && strstr(f.why.text, "reboot"));
    cr_assert_eq(chmod(map_path[0], 0666), 0);
    cr_expect_eq(reopen(), FLASH_FILE_DISCARDED);
    cr_assert_eq(truncate(map_path[0], 100), 0);
    cr_expect_eq(reopen(), FLASH_FILE_DISCARDED);
    if (geteuid() == 0 && chown(map_path[0], 1, 1) == 0) {
        cr_expect_eq(reopen(), FLASH_FILE_DISCARDED);
    }
}

Test(flash_file, map_of_an_earlier_run_is_not_used)
{
    char kept[PATH_MAX + 8];

    run_once(false);
    snprintf(kept, sizeof kept, "%s.kept", map_path[0]);
    cr_assert_eq(link(map_path[0], kept), 0);
    cr_assert_eq(flash_file_save(&f, (struct flash_saved){ 0 }, 1), 0);
    cr_assert_eq(reopen(), FLASH_FILE_CLOSED);
    cr_assert_eq(rename(kept, map_path[0]), 0);
    cr_expect_eq(reopen(), FLASH_FILE_DISCARDED);
}

Test(flash_file, values_of_another_kind_of_node_are_not_trusted)
{
    static const struct {
        enum flash_owner was, is;
        uint64_t node;
        bool has_last_ring, is_kept, has_leftovers;
        const char *why;
    } row[] = {
        { FLASH_CLUSTER, FLASH_CLUSTER, 1, true, true, false, "the same node" },
        { FLASH_CLUSTER, FLASH_CLUSTER, 2, true, true, true, "another node" },
        { FLASH_STANDALONE, FLASH_CLUSTER, 1, true, true, true, "it joins a cluster" },
        { FLASH_CLUSTER, FLASH_STANDALONE, 1, true, false, false, "no node could confirm them" },
        { FLASH_CLUSTER, FLASH_CLUSTER_WITH_DISK, 1, true, true, true, "it gets a data directory" },
        { FLASH_CLUSTER_WITH_DISK, FLASH_CLUSTER_WITH_DISK, 1, false, true, true, "that is empty" },
    };

    for (size_t i = 0; i < sizeof row / sizeof *row; i++) {
        files_remove();
        config.owner = row[i].was;
        config.node = 1;
        cr_assert_eq(reopen(), FLASH_FILE_NEW);
        config.owner = row[i].is;
        config.node = row[i].node;
        config.has_last_ring = row[i].has_last_ring;
        cr_expect_eq(reopen() == FLASH_FILE_KILLED, row[i].is_kept, "%s", row[i].why);
        config.has_last_ring = true;
        (void)reopen(); /* the doubt outlives a kill */
        cr_expect_eq(f.map.map->has_leftovers != 0, row[i].has_leftovers, "%s", row[i].why);
    }
}

Test(flash_file, file_of_format_1_is_opened)
{
    static char bytes[FORMAT1_BYTES];
    int fd = open(path[0], O_CREAT | O_WRONLY, 0600);

    format1_file(bytes);
    cr_assert(write(fd, bytes, sizeof bytes) == sizeof bytes && close(fd) == 0);
    config.files = 1;
    config.file[0].bytes = FORMAT1_BYTES;
    config.owner = FLASH_CLUSTER;
    config.node = FORMAT1_NODE;
    cr_assert_eq(reopen(), FLASH_FILE_CLOSED, "%s", f.why.text);
    cr_expect(*live_map_bits(f.map.map, 1) == 13 && !f.map.map->has_leftovers);
    cr_assert_eq(flash_file_read(&f, page, sizeof page, FORMAT1_REGION), 0);
    cr_expect_arr_eq(page, bytes + 2 * FORMAT1_PAGE + FORMAT1_REGION, sizeof page);
}
