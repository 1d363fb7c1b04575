/*
 * block_compress.c - compressed files are small, give back what was written, and survive damage
 * as uncompressed ones do.
 */
#include "disk/block_compress.h"
#include "base/rng.h"
#include "block_list.h"
#include "disk/recovery_scan.h"
#include "disk/snapshot.h"
#include "disk/wal.h"
#include "proto/record_codec.h"

#include <stdio.h>

#define KEYS 200
#define LOG  "log.000000000001"

static struct disk disk;
static struct datadir dir;
static struct err_detail detail;
static uint64_t newest[KEYS]; /* version that recovery has delivered */

static void
setup(void)
{
    disk_init(&disk, 1);
    cr_assert_eq(datadir_open(&disk.vfs, 7, "n", &dir, &detail), ERR_OK, "%s", detail.text);
    dir.compresses = true;
}

static void
teardown(void)
{
    disk_fini(&disk);
}

TestSuite(block_compress, .init = setup, .fini = teardown);

static void
require_zstd(void)
{
    if (!block_compress_is_available()) {
        cr_skip_test("built without libzstd");
    }
}

/* Valid until the next call. The first digits of the value are those of the version. */
static struct record
record_of(unsigned key, uint64_t version)
{
    static char name[16], value[512];

    snprintf(name, sizeof name, "%u", key);
    snprintf(value, sizeof value, "%llu %0400u", (unsigned long long)version, key * 7919);
    return (struct record){ .key = slice_of(name, strlen(name)),
                            .version = version,
                            .value = slice_of(value, strlen(value)) };
}

/* Logs a block for each version from 100 on, with all keys, and an empty one after the sync. */
static void
log_write(unsigned versions)
{
    const struct block flushes = { 0 };
    struct buf entries = { 0 };
    char head[RECORD_CODEC_HEAD_MAX];
    struct wal *l;

    cr_assert_eq(wal_open(&(struct wal_config){ .dir = &dir }, &l, &detail), ERR_OK);
    cr_assert_eq(wal_rotate(l, &detail), ERR_OK);
    for (uint64_t version = 100; version < 100 + versions; version++) {
        entries.len = 0;
        for (unsigned key = 0; key < KEYS; key++) {
            struct record r = record_of(key, version);

            cr_assert(buf_add(&entries, head, record_codec_write(&r, head)) &&
                      buf_add(&entries, r.value.ptr, r.value.len));
        }
        struct iovec spans[] = { { entries.ptr, 7 }, { entries.ptr + 7, entries.len - 7 } };
        cr_assert_eq(wal_append(l, spans, 2, &flushes, &detail), ERR_OK);
    }
    cr_assert_eq(wal_sync(l, &detail), ERR_OK);
    cr_assert_eq(wal_append(l, NULL, 0, &flushes, &detail), ERR_OK);
    wal_close(l);
    buf_free(&entries);
}

static void
record_take(void *arg, const struct record *r)
{
    char name[16] = "";

    (void)arg;
    cr_assert_lt(r->key.len, sizeof name);
    memcpy(name, r->key.ptr, r->key.len);
    unsigned key = (unsigned)strtoul(name, NULL, 10);
    cr_assert(key < KEYS && slice_eq(r->value, record_of(key, r->version).value));
    newest[key] = r->version > newest[key] ? r->version : newest[key];
}

/* Recovers the directory. Returns the number of keys that end up with this version. */
static unsigned
recovered_with(uint64_t version)
{
    struct recovery_scan_config config = { .dir = &dir, .now = 1 };
    struct recovery_scan *r;
    unsigned count = 0;
    err_t e = recovery_scan_open(&config, &r, &detail);

    cr_assert_eq(e, ERR_OK, "%s", detail.text);
    memset(newest, 0, sizeof newest);
    while (recovery_scan_step(r, record_take, NULL, &e, &detail)) {
    }
    recovery_scan_free(r);
    for (unsigned key = 0; key < KEYS; key++) {
        count += newest[key] == version;
    }
    return count;
}

Test(block_compress, a_log_shrinks_and_is_recovered)
{
    require_zstd();
    log_write(2);
    cr_expect_eq(file_format(slice_of(disk_bytes(&disk, LOG), FILE_HEAD)), 2);
    cr_expect_lt(disk_size(&disk, LOG), 2 * KEYS * 400 / 5);
    cr_expect_eq(recovered_with(101), KEYS);
}

Test(block_compress, a_snapshot_shrinks_and_is_recovered)
{
    struct snapshot_sum sum;
    struct snapshot *s;

    require_zstd();
    cr_assert_eq(snapshot_begin(&dir, 1, &s, &detail), ERR_OK);
    for (unsigned i = 0; i < 5 * KEYS; i++) {
        struct record r = record_of(i % KEYS, 100 + i / KEYS);

        cr_assert_eq(snapshot_add(s, &r, NULL, 0, &detail), ERR_OK);
    }
    cr_assert_eq(snapshot_end(&s, &(struct block){ 0 }, &sum, &detail), ERR_OK);
    cr_expect_lt(sum.bytes, 5 * KEYS * 400 / 10);
    cr_expect_eq(recovered_with(104), KEYS);
}

Test(block_compress, other_directories_keep_the_first_format)
{
    dir.compresses = false;
    log_write(1);
    cr_assert_eq(block_list_read(&disk, LOG), 2);
    cr_expect_eq(file_format(slice_of(disk_bytes(&disk, LOG), FILE_HEAD)), 1);
    cr_expect_eq(found[0].block.kind, BLOCK_ENTRIES);
}

Test(block_compress, random_short_and_very_long_blocks_stay_plain)
{
    static uint64_t noise[8192], zeros[BLOCK_COMPRESS_MAX / 8 + 1];
    const struct iovec rows[] = { { noise, sizeof noise },
                                  { zeros, 100 },
                                  { zeros, sizeof zeros } };
    struct block_compress z = { 0 };
    struct rng rng;

    rng_init(&rng, 1);
    for (size_t i = 0; i < sizeof noise / sizeof noise[0]; i++) {
        noise[i] = rng_next(&rng);
    }
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        cr_expect_eq(block_compress_encode(&z, &rows[i], 1, false).len, 0, "row %zu", i);
    }
    block_compress_fini(&z);
}

/* One wrong byte is repaired. After more, every key is missing instead of outdated. */
Test(block_compress, damage_to_notes_or_frame_brings_no_older_value_back)
{
    char was[64], zeros[sizeof was] = { 0 };

    require_zstd();
    log_write(2);
    cr_assert_eq(block_list_read(&disk, LOG), 3);
    uint64_t payload = found[1].offset + BLOCK_HEAD;
    const uint64_t places[] = { payload + 100, payload + found[1].block.len - 200 };

    for (size_t i = 0; i < 2; i++) {
        memcpy(was, disk_bytes(&disk, LOG) + places[i], sizeof was);
        disk_patch(&disk, LOG, places[i], &(char){ (char)~was[0] }, 1);
        cr_expect_eq(recovered_with(101), KEYS, "place %zu", i);
        disk_patch(&disk, LOG, places[i], zeros, sizeof zeros);
        cr_expect_eq(recovered_with(0), KEYS, "place %zu", i);
        disk_patch(&disk, LOG, places[i], was, sizeof was);
    }
}

/* The refusal is not ERR_FORMAT, after which a node would set the files aside. */
Test(block_compress, only_a_build_with_libzstd_opens_compressed_files)
{
    struct datadir again;

    log_write(1);
    int64_t size = disk_size(&disk, LOG);
    disk_restart(&disk);
    err_t e = datadir_open(&disk.vfs, 7, "n", &again, &detail);

    if (block_compress_is_available()) {
        cr_expect(e == ERR_OK && again.compresses, "%s", detail.text);
    } else {
        cr_expect(e == ERR_DENIED && strstr(detail.text, "without libzstd"), "%s", detail.text);
    }
    cr_expect_eq(disk_size(&disk, LOG), size);
}
