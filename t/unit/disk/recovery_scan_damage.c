/*
 * Each byte of a small directory is changed, and its last segment cut at each length: what comes
 * back is what the rest of it says.
 */
#include "base/rng.h"
#include "datafile.h"
#include "effort.h"
#include "recovery_check.h"
#include <criterion/criterion.h>
#include <criterion/new/assert.h>
#include <errno.h>
#include <stdio.h>

#define NODE    UINT64_C(0x1234)
#define NOW     5000
#define KEYS    16
#define FLUSHED 5 /* versions that the floor has killed */

/* A block, and what it says. */
struct part {
    size_t      from, payload, to; /* offsets */
    struct key_write deeds[12];
    size_t      begin[13]; /* offsets of them, and of the end */
    size_t      count;
};

/* One file of the directory. */
struct page {
    char        name[DATADIR_NAME_MAX];
    bool        only_gone;
    size_t      len;
    struct part parts[5];
    size_t      count;
};

static struct disk disk;
static struct page pages[4];
static uint64_t version;

/* -- the directory ----------------------------------------------------------------------------- */

static struct key_write
random_deed(struct rng *rng)
{
    struct key_write d = { .key = (unsigned)rng_below(rng, KEYS), .version = ++version };

    switch (rng_below(rng, 8)) {
    case 0:
        d.is_tombstone = true;
        d.expires = rng_below(rng, 2) ? NOW + 9 : 9;
        break;
    case 1:
        d.is_note = true;
        break;
    case 2:
        d.expires = rng_below(rng, 2) ? NOW + 9 : 9;
        d.touches = (uint16_t)rng_below(rng, 3);
        break;
    default:
        break;
    }
    return d;
}

static void
part_write(struct datafile *f, struct page *page, const struct key_write *deeds, size_t count)
{
    struct part *part = &page->parts[page->count++];

    f->synced = part->from = f->len;
    part->payload = f->len + BLOCK_HEAD;
    for (size_t i = 0; i < count; i++) {
        part->begin[i] = i == 0 ? part->payload : f->len;
        struct key_write key_write = deeds[i];
        key_write.is_note = false;
        struct record r = recovery_check_record(&key_write);
        if (deeds[i].is_note) {
            datafile_note(f, r.key, key_write.version);
        } else {
            datafile_record(f, &r);
        }
    }
    part->to = part->begin[count] = f->len;
    part->count = count;
    memcpy(part->deeds, deeds, count * sizeof *deeds);
    datafile_end_block(f, BLOCK_ENTRIES, 0);
}

static void
page_put(struct page *page, struct datafile *f)
{
    datadir_name(f->head.kind, f->head.number, false, page->name);
    disk_patch(&disk, page->name, 0, f->bytes, f->len);
    page->len = f->len;
    datafile_free(f);
}

static void
write_segment(struct page *page, uint64_t number, struct rng *rng)
{
    struct datafile f = datafile_begin(FILE_LOG, NODE, number);
    struct key_write deeds[12];

    f.flushes.flushed = FLUSHED;
    for (size_t part = 0; part < 4; part++) {
        size_t count = 1 + rng_below(rng, 12);
        for (size_t i = 0; i < count; i++) {
            deeds[i] = random_deed(rng);
        }
        part_write(&f, page, deeds, count);
    }
    page_put(page, &f);
}

/* Segments 2, 3 and 4, and a snapshot 3 of what was there after the first of them. */
static void
write_directory(uint64_t seed)
{
    struct datafile f = datafile_begin(FILE_SNAPSHOT, NODE, 3);
    struct key_write all[64], live[RECOVERY_CHECK_KEYS], some[12];
    size_t count = 0, n = 0, records = 0;
    struct rng rng;

    disk_init(&disk, 1);
    rng_init(&rng, seed);
    memset(pages, 0, sizeof pages);
    version = 0;
    write_segment(&pages[0], 2, &rng);
    pages[0].only_gone = true;
    for (size_t i = 0; i < pages[0].count; i++) {
        memcpy(all + count, pages[0].parts[i].deeds, pages[0].parts[i].count * sizeof *all);
        count += pages[0].parts[i].count;
    }
    recovery_check_expect(all, count, 1, FLUSHED, live);
    for (size_t i = 0; i < KEYS; i++) {
        if (live[i].version != 0) {
            some[n++] = live[i];
            records++;
        }
        if (n == 4) {
            part_write(&f, &pages[1], some, n);
            n = 0;
        }
    }
    if (n > 0) {
        part_write(&f, &pages[1], some, n);
    }
    f.flushes.flushed = FLUSHED;
    datafile_end_snapshot(&f, records);
    page_put(&pages[1], &f);
    write_segment(&pages[2], 3, &rng);
    write_segment(&pages[3], 4, &rng);
}

/* -- what may come back ------------------------------------------------------------------------ */

/* What all parts but one say; without: may be NULL. */
static void
expect_without(const struct part *without, struct key_write ret[RECOVERY_CHECK_KEYS])
{
    struct key_write deeds[256];
    size_t count = 0;

    for (size_t i = 0; i < sizeof pages / sizeof *pages; i++) {
        for (size_t j = 0; j < pages[i].count; j++) {
            const struct part *part = &pages[i].parts[j];
            for (size_t k = 0; k < part->count && part != without; k++) {
                const struct key_write *d = &part->deeds[k];
                bool lives = !d->is_note && !d->is_tombstone && (!d->expires || d->expires > NOW);
                if (!pages[i].only_gone || !lives) {
                    deeds[count++] = *d;
                }
            }
        }
    }
    recovery_check_expect(deeds, count, NOW, FLUSHED, ret);
}

/* Bytes of a file that are not as they were. */
struct hurt {
    const struct part *part; /* that they lie in; NULL: none */
    size_t from, to;
    bool   is_torn; /* they may never have been synced: nothing there counts */
};

/* The newest that the part says of a key; whole: by what was not hurt.  NULL: nothing. */
static const struct key_write *
hurt_find(const struct hurt *h, unsigned key, bool whole)
{
    const struct key_write *ret = NULL;

    for (size_t i = 0; h->part && i < h->part->count; i++) {
        const struct key_write *d = &h->part->deeds[i];
        bool counts = !whole || (!h->is_torn && (h->part->begin[i + 1] <= h->from ||
                                                 h->part->begin[i] >= h->to));
        ret = d->key == key && counts && (!ret || d->version >= ret->version) ? d : ret;
    }
    return ret;
}

/* What was hurt may name another key now, which is then missing. */
static void
check_legal(const struct recovery_check *got, const struct hurt *h, const char *where)
{
    struct key_write expected[RECOVERY_CHECK_KEYS];
    unsigned mistaken = 0;

    expect_without(h->part, expected);
    for (unsigned key = 0; key < KEYS; key++) {
        const struct key_write *lost = hurt_find(h, key, false), *whole = hurt_find(h, key, true);
        uint64_t version_got = got->keys[key].version;

        if (lost && version_got == 0) {
            continue; /* a miss */
        }
        if (h->part && version_got == 0 && expected[key].version != 0) {
            mistaken++;
            continue;
        }
        cr_assert(eq(u64, version_got, expected[key].version), "%s, byte %zu, key %u", where,
                  h->from, key);
        cr_assert(eq(u16, got->keys[key].touches, expected[key].touches));
        if (whole) {
            cr_assert(ge(u64, version_got, whole->version), "%s, byte %zu, key %u", where, h->from,
                      key);
        }
    }
    cr_assert(le(uint, mistaken, 1), "%s, byte %zu", where, h->from);
}

static const struct part *
page_part_at(const struct page *page, size_t at)
{
    for (size_t i = 0; i < page->count; i++) {
        if (at >= page->parts[i].from && at < page->parts[i].to) {
            return &page->parts[i];
        }
    }
    return NULL;
}

/* Changes so many bytes from there on, in three ways one after the other, and looks. */
static void
check_hurt(size_t i, size_t at, size_t bytes)
{
    const struct page *page = &pages[i];
    struct hurt h = { page_part_at(page, at), at, at + bytes, false }, none = { NULL, at, at, 0 };
    struct recovery_check got;
    char was[2];

    /* One byte of the header and one of the payload are repaired, too. */
    bool is_mended = bytes == 1 || (h.part && at + 1 == h.part->payload);
    h.is_torn = h.part == &page->parts[page->count - 1] || i == 1; /* or of a snapshot */
    memcpy(was, disk_bytes(&disk, page->name) + at, bytes);
    for (int way = 0; way < 3; way++) {
        for (size_t n = 0; n < bytes; n++) {
            char now = (char)(way == 0 ? was[n] ^ 1 : way == 1 ? ~was[n] : was[n] + 64);
            disk_patch(&disk, page->name, at + n, &now, 1);
        }
        recovery_check_read(&got, &disk.vfs, NODE, NOW, false);
        cr_assert(zero(int, (int)got.error), "%s: %s", page->name, got.detail.text);
        /* A repaired byte in the last block of a segment counts as a torn write without a loss. */
        if (h.part && !(is_mended && h.is_torn && i != 1)) {
            cr_assert(lt(uint, 0, got.reports), "%s, byte %zu", page->name, at);
        }
        check_legal(&got, is_mended ? &none : &h, page->name);
    }
    disk_patch(&disk, page->name, at, was, bytes);
}

static void
check_all_hurt(size_t bytes, uint64_t seeds)
{
    struct recovery_check got;

    for (uint64_t seed = 1; seed <= seeds; seed++) {
        write_directory(seed);
        recovery_check_read(&got, &disk.vfs, NODE, NOW, true);
        cr_assert(zero(int, (int)got.error), "%s", got.detail.text);
        cr_assert(eq(uint, got.reports, 0));
        check_legal(&got, &(struct hurt){ .part = NULL }, "undamaged");
        for (size_t i = 0; i < sizeof pages / sizeof *pages; i++) {
            for (size_t at = 0; at + bytes <= pages[i].len; at += effort(7, 1)) {
                if (page_part_at(&pages[i], at) == page_part_at(&pages[i], at + bytes - 1)) {
                    check_hurt(i, at, bytes);
                }
            }
        }
        disk_fini(&disk);
    }
}

/* Nothing is lost, and nothing comes back. */
Test(recovery_scan_damage, any_single_damaged_byte_loses_nothing, LONG_ONLY)
{
    check_all_hurt(1, effort(1, 3));
}

/* More cannot be repaired. */
Test(recovery_scan_damage, two_damaged_bytes_are_not_repaired, LONG_ONLY)
{
    check_all_hurt(2, effort(1, 2));
}

/* As a crash leaves it: that is no damage. */
Test(recovery_scan_damage, every_prefix_of_the_last_segment)
{
    for (uint64_t seed = 1; seed <= effort(1, 10); seed++) {
        write_directory(seed);
        for (struct page *last = &pages[3]; last->len > 0;) {
            struct recovery_check got;

            disk_cut(&disk, last->name, --last->len);
            while (last->count > 1 && last->parts[last->count - 1].from >= last->len) {
                last->count--;
            }
            struct hurt h = { &last->parts[last->count - 1], last->len, last->len, true };
            recovery_check_read(&got, &disk.vfs, NODE, NOW, true);
            cr_assert(zero(int, (int)got.error), "%zu bytes: %s", last->len, got.detail.text);
            cr_assert(eq(u64, got.sum.damaged, 0));
            h.part = last->len < h.part->to ? h.part : NULL;
            check_legal(&got, &h, "cut");
        }
        disk_fini(&disk);
    }
}

/* -- what was synced --------------------------------------------------------------------------- */

Test(recovery_scan_damage, corruption_is_damage_if_synced_and_torn_if_not)
{
    const char *name = "log.000000000001";
    struct recovery_check got;
    size_t first;

    for (int synced = 0; synced < 2; synced++) {
        struct datafile f = datafile_begin(FILE_LOG, NODE, 1);
        for (unsigned i = 0; i < 3; i++) {
            struct record r =
                recovery_check_record(&(struct key_write){ .key = i, .version = i + 1 });
            datafile_record(&f, &r);
            datafile_end_block(&f, BLOCK_ENTRIES, 0);
            f.synced = synced ? f.len : 0;
        }
        first = FILE_HEAD;
        disk_init(&disk, 1);
        disk_patch(&disk, name, 0, f.bytes, f.len);
        datafile_free(&f);
        disk_patch(&disk, name, first + BLOCK_HEAD + 20, "??", 2);

        recovery_check_read(&got, &disk.vfs, NODE, NOW, false);
        cr_expect(eq(uint, got.records, 2));
        cr_expect(eq(uint, got.reports, 1));
        cr_expect(eq(u64, got.sum.damaged, (uint64_t)synced));
        cr_expect(eq(int, got.sum.torn_bytes > 0, !synced));
        cr_expect(ne(ptr, strstr(got.report, "log.000000000001, offset 64"), NULL), "%s",
                  got.report);
        recovery_check_read(&got, &disk.vfs, NODE, NOW, true);
        cr_expect(eq(int, (int)got.error, synced ? ERR_CORRUPT : ERR_OK));
        disk_fini(&disk);
    }
}

/* -- a disk that cannot read a piece ----------------------------------------------------------- */

static const uint64_t bad_offset = 8192;

/* Reads that touch the bad piece fail, and go on doing so. */
static int
read_badly(struct vfs_file *f, void *room, size_t bytes, uint64_t offset, size_t *ret_read)
{
    if (offset <= bad_offset && offset + bytes > bad_offset) {
        return EIO;
    }
    return disk.vfs.ops->read(f, room, bytes, offset, ret_read);
}

static int
open_it(struct vfs *v, const char *name, enum vfs_mode mode, struct vfs_file **ret)
{
    (void)v;
    return disk.vfs.ops->open(&disk.vfs, name, mode, ret);
}

static int
list_it(struct vfs *v, vfs_list_fn *each, void *arg)
{
    (void)v;
    return disk.vfs.ops->list(&disk.vfs, each, arg);
}

Test(recovery_scan_damage, unreadable_region_is_skipped)
{
    const char *name = "log.000000000001";
    struct datafile f = datafile_begin(FILE_LOG, NODE, 1);
    struct vfs_ops ops;
    struct vfs bad = { .ops = &ops };
    struct recovery_check got;
    unsigned blocks = 0;

    disk_init(&disk, 1);
    ops = *disk.vfs.ops;
    ops.open = open_it;
    ops.list = list_it;
    ops.read = read_badly;
    while (f.len < 20000) {
        struct record r = recovery_check_record(
            &(struct key_write){ .key = blocks++ % RECOVERY_CHECK_KEYS, .version = 1 });
        datafile_record(&f, &r);
        datafile_end_block(&f, BLOCK_ENTRIES, 0);
    }
    disk_patch(&disk, name, 0, f.bytes, f.len);
    datafile_free(&f);
    recovery_check_read(&got, &bad, NODE, NOW, false);
    cr_expect(zero(int, (int)got.error));
    cr_expect(eq(u64, got.sum.damaged, 1));
    cr_expect(ne(ptr, strstr(got.report, strerror(EIO)), NULL), "%s", got.report);
    cr_expect(lt(uint, blocks / 2, got.records));
    cr_expect(lt(uint, got.records, blocks));
    recovery_check_read(&got, &bad, NODE, NOW, true);
    cr_expect(eq(int, (int)got.error, ERR_CORRUPT));
    disk_fini(&disk);
}
