/* A snapshot is whole or not there, whatever happens while it is written. */
#include "block_list.h"
#include "disk/snapshot.h"
#include "effort.h"

#include <criterion/criterion.h>
#include <criterion/new/assert.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define NAME "snapshot.000000000009"

static const struct block flushes = { .flushed = 3, .flush_version = 4, .flush_at = 5 };
static struct disk disk;
static struct datadir dir;
static struct err_detail detail;
static char value[3 << 20];

static void
start(uint64_t seed)
{
    disk_init(&disk, seed);
    cr_assert(eq(int, datadir_open(&disk.vfs, 7, "n", &dir, &detail), ERR_OK), "%s", detail.text);
    for (size_t i = 0; i < sizeof value; i++) {
        value[i] = (char)(i * 13 / 5);
    }
}

static struct record
record_of(uint64_t i, size_t bytes, char key[32])
{
    int len = snprintf(key, 32, "key%d", (int)i);

    return (struct record){
        .key = { key, (size_t)len }, .value = { value + i % 100, bytes }, .version = i + 1
    };
}

/* So many records, of all kinds of lengths. */
static size_t
length_of(uint64_t i)
{
    return i % 50 == 49 ? (2 << 20) + i : i % 7 == 0 ? 0 : i * 977 % 60000;
}

/* Values come whole, or in spans. */
static err_t
add_all(struct snapshot *s, uint64_t count)
{
    err_t e = ERR_OK;

    for (uint64_t i = 0; i < count && e == ERR_OK; i++) {
        char key[32];
        struct record r = record_of(i, length_of(i), key);
        struct iovec spans[3] = {
            { (void *)(uintptr_t)r.value.ptr, r.value.len / 3 },
            { (void *)(uintptr_t)(r.value.ptr + r.value.len / 3), 0 },
            { (void *)(uintptr_t)(r.value.ptr + r.value.len / 3), r.value.len - r.value.len / 3 },
        };

        if (i % 2 == 1) {
            r.value.ptr = NULL;
        }
        e = snapshot_add(s, &r, i % 2 == 1 ? spans : NULL, i % 2 == 1 ? 3 : 0, &detail);
    }
    return e;
}

/* The file holds so many records, as they were added, and its index says where. */
static void
check_all(uint64_t count)
{
    int blocks = block_list_read(&disk, NAME);
    uint64_t seen = 0;

    cr_assert(lt(int, 0, blocks));
    cr_expect(eq(int, block_list_head.kind, FILE_SNAPSHOT));
    cr_expect(eq(u64, block_list_head.number, 9));
    const struct found *index = &found[blocks - 1];
    cr_assert(eq(int, index->block.kind, BLOCK_INDEX));
    cr_expect(eq(u64, index->block.count, count));
    cr_expect(eq(u64, index->block.flushed, 3));
    cr_expect(eq(u64, index->block.flush_version, 4));
    cr_expect(eq(i64, index->block.flush_at, 5));
    cr_assert(eq(sz, index->payload.len, 8 * (size_t)(blocks - 1)));
    for (int i = 0; i < blocks - 1; i++) {
        struct slice rest = found[i].payload;
        struct entry e;
        uint64_t offset;

        memcpy(&offset, index->payload.ptr + 8 * i, sizeof offset);
        cr_expect(eq(u64, offset, found[i].offset));
        cr_expect(eq(int, found[i].block.kind, BLOCK_ENTRIES));
        for (; rest.len > 0; seen++) {
            char key[32];
            struct record want = record_of(seen, length_of(seen), key);

            cr_assert(eq(int, entry_read(&rest, &e), BLOCK_OK));
            cr_assert(slice_eq(e.record.key, want.key) && slice_eq(e.record.value, want.value));
            cr_assert(eq(u64, e.record.version, want.version));
        }
        cr_expect(le(sz, found[i].payload.len, (size_t)(3 << 20)));
    }
    cr_expect(eq(u64, seen, count));
}

Test(snapshot, all_records_are_there_and_the_index_says_where)
{
    struct snapshot_sum sum = { 0 };
    struct snapshot *s = NULL;

    start(1);
    disk.cuts = true;
    cr_assert(eq(int, snapshot_begin(&dir, 9, &s, &detail), ERR_OK), "%s", detail.text);
    cr_assert(eq(int, add_all(s, 300), ERR_OK));
    cr_expect(eq(i64, disk_size(&disk, NAME), -1), "not before it is whole");
    uint64_t before = snapshot_bytes(s);
    cr_expect(eq(int, snapshot_end(&s, &flushes, &sum, &detail), ERR_OK), "%s", detail.text);
    cr_expect(s == NULL);
    disk_crash(&disk);
    check_all(300);
    cr_expect(eq(u64, sum.records, 300));
    cr_expect(eq(u64, sum.bytes, (uint64_t)disk_size(&disk, NAME)));
    cr_expect(le(u64, before, sum.bytes));
    cr_expect(eq(i64, disk_size(&disk, NAME ".new"), -1));
    disk_fini(&disk);
}

Test(snapshot, empty_store_gets_a_snapshot)
{
    struct snapshot_sum sum;
    struct snapshot *s = NULL;

    start(1);
    cr_assert(eq(int, snapshot_begin(&dir, 9, &s, &detail), ERR_OK));
    cr_expect(eq(int, snapshot_end(&s, &flushes, &sum, &detail), ERR_OK));
    check_all(0);
    disk_fini(&disk);
}

static err_t
take_one(uint64_t count)
{
    struct snapshot_sum sum;
    struct snapshot *s = NULL;
    err_t e = snapshot_begin(&dir, 9, &s, &detail);

    if (e != ERR_OK) {
        return e;
    }
    e = add_all(s, count);
    if (e != ERR_OK) {
        snapshot_drop(s);
        return e;
    }
    return snapshot_end(&s, &flushes, &sum, &detail);
}

/* Under its name there is nothing, or all of it. */
Test(snapshot, a_crash_leaves_all_or_nothing)
{
    int whole = 0, none = 0;

    for (uint64_t seed = 0; seed < effort(4, 10); seed++) {
        for (uint64_t power = 1; power < 16; power++) {
            start(seed);
            disk.power = power;
            bool is_done = take_one(40) == ERR_OK;
            disk_crash(&disk);
            if (disk_size(&disk, NAME) >= 0) {
                check_all(40);
                whole++;
            } else {
                cr_assert(is_done == false, "seed %d, power %d", (int)seed, (int)power);
                none++;
            }
            disk_fini(&disk);
        }
    }
    cr_expect(lt(int, 10, whole));
    cr_expect(lt(int, 10, none));
}

/* The old one counts, what was written of the new one is gone, and the next try is a new one. */
Test(snapshot, after_an_error_the_next_one_works)
{
    static const enum disk_call calls[] = {
        DISK_OPEN, DISK_WRITE, DISK_SYNC, DISK_RENAME, DISK_SYNC_NAMES
    };

    for (size_t i = 0; i < sizeof calls / sizeof *calls; i++) {
        for (uint64_t in = 1; in <= (calls[i] == DISK_WRITE ? 3 : 1); in++) {
            start(1);
            disk.fail[calls[i]].in = in;
            disk.fail[calls[i]].error = EIO;
            cr_expect(eq(int, take_one(60), ERR_IO), "call %d", (int)calls[i]);
            cr_expect(strstr(detail.text, "disk/" NAME ": ") != NULL, "%s", detail.text);
            cr_expect(eq(i64, disk_size(&disk, NAME ".new"), -1));
            cr_expect(calls[i] == DISK_SYNC_NAMES || disk_size(&disk, NAME) < 0);
            cr_expect(eq(int, take_one(60), ERR_OK), "%s", detail.text);
            check_all(60);
            disk_fini(&disk);
        }
    }
    snapshot_drop(NULL);
}

Test(snapshot, a_full_disk_gets_its_room_back)
{
    start(1);
    disk.room = 1 << 20;
    cr_expect(eq(int, take_one(60), ERR_IO));
    cr_expect(strstr(detail.text, "No space") != NULL, "%s", detail.text);
    cr_expect(eq(i64, disk_size(&disk, NAME ".new"), -1));
    disk_fini(&disk);
}
