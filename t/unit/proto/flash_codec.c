/*
 * flash_codec.c - tests the layout, headers and blocks of the flash file against format 1.
 */
#include "proto/flash_codec.h"
#include "flash_format1.h"

#include <criterion/criterion.h>

#define MB (UINT64_C(1) << 20)

static char file[FORMAT1_BYTES];
static char *const regions = file + 2 * FORMAT1_PAGE;

static void
begin(void)
{
    format1_file(file);
}

TestSuite(flash_codec, .init = begin);

/* -- layouts ----------------------------------------------------------------------------------- */

static void
layout_check(const uint64_t *bytes, unsigned files, size_t value_max)
{
    struct flash_header h = { 0 }, again;
    const struct flash_layout *l = &h.layout;
    uint64_t total = 0;

    cr_assert(flash_layout_choose(bytes, files, value_max, &h.layout), "%llu bytes",
              (unsigned long long)bytes[0]);
    for (unsigned i = 0; i < files; i++) {
        cr_expect_leq(flash_layout_start(l, i) + l->file_regions[i] * l->region_bytes, bytes[i]);
        total += bytes[i];
    }
    cr_expect_geq(l->regions * l->region_bytes, files == 1 ? total / 100 * 99 : total / 4 * 3);
    for (size_t memory = MB; memory < (size_t)1 << 44; memory *= 7) {
        struct live_map map = { .shape = flash_layout_shape(l, memory) };

        cr_expect(flash_layout_has_map(l, &map, l->map_bytes));
        cr_expect(!flash_layout_has_map(l, &map, live_map_bytes(&map.shape) - 1));
    }
    flash_header_write(&h, file);
    cr_expect_eq(flash_header_read(file, &again), FLASH_HEADER_OK);
}

Test(flash_codec, layout_fits_into_files_of_any_size_and_uses_them)
{
    for (uint64_t bytes = 16 * MB; bytes < LIVE_MAP_OFFSET_MAX; bytes += bytes / 7 + 1) {
        layout_check(&bytes, 1, MB);
        layout_check(&bytes, 1, 1024 * MB);
        layout_check((uint64_t[]){ bytes / 3, bytes / 3, bytes / 3 }, 3, MB);
    }
    layout_check((uint64_t[]){ LIVE_MAP_OFFSET_MAX }, 1, MB);
}

Test(flash_codec, layout_needs_a_region_in_each_file)
{
    struct flash_layout l;

    cr_expect(!flash_layout_choose((uint64_t[]){ 0 }, 1, MB, &l));
    cr_expect(!flash_layout_choose((uint64_t[]){ 100000 }, 1, MB, &l));
    cr_expect(!flash_layout_choose((uint64_t[]){ 16 * MB, 100000 * MB }, 2, MB, &l));
    cr_expect(!flash_layout_choose((uint64_t[]){ 100000 * MB, 16 * MB }, 2, MB, &l));
}

Test(flash_codec, place_holds_the_last_offset_and_number)
{
    uint64_t place = live_map_place(LIVE_MAP_OFFSET_MAX - 8, LIVE_MAP_RECORDS_MAX - 1);

    cr_expect_eq(place, (UINT64_C(1) << 60) - 1);
    cr_expect_eq(live_map_offset(place), LIVE_MAP_OFFSET_MAX - 8);
}

/* -- headers ----------------------------------------------------------------------------------- */

Test(flash_codec, header_of_format_1_is_read_and_written)
{
    char again[FLASH_ALIGN];
    struct flash_header h;

    cr_assert_eq(flash_header_read(file, &h), FLASH_HEADER_OK);
    cr_expect(h.run == FORMAT1_RUN && h.node == FORMAT1_NODE && h.wanted_bytes == FORMAT1_BYTES);
    cr_expect(h.layout.region_bytes == FORMAT1_REGION && h.layout.regions == 4);
    cr_expect(h.owner == FLASH_CLUSTER && h.closed_at == FORMAT1_CLOSED_AT);
    cr_expect(h.saved.sequence == FORMAT1_SEQUENCE + 2 && h.saved.blocks == 3);
    cr_expect_eq(flash_layout_start(&h.layout, 0), 2 * FORMAT1_PAGE);
    flash_header_write(&h, again);
    cr_expect_arr_eq(again, file, sizeof again);
}

Test(flash_codec, header_with_any_changed_bit_is_refused)
{
    struct flash_header h;

    for (unsigned bit = 0; bit < FORMAT1_HEADER * 8; bit++) {
        enum flash_header_result want = bit < 64                ? FLASH_HEADER_FOREIGN
                                        : bit > 64 && bit < 128 ? FLASH_HEADER_FORMAT
                                                                : FLASH_HEADER_DAMAGED;

        file[bit / 8] ^= (char)(1 << bit % 8);
        cr_expect_eq(flash_header_read(file, &h), want, "bit %u", bit);
        file[bit / 8] ^= (char)(1 << bit % 8);
    }
}

Test(flash_codec, header_with_a_right_checksum_needs_a_sound_layout)
{
    static const struct {
        unsigned at, bytes;
        uint64_t value;
        const char *why;
    } row[] = {
        { 40, 8, 0, "no bytes in a region" },
        { 40, 8, FORMAT1_REGION + 512, "regions that are not aligned" },
        { 40, 8, UINT64_C(1) << 62, "offsets that overflow" },
        { 48, 8, 0, "no room for the map" },
        { 48, 8, UINT64_C(1) << 63, "too much of it" },
        { 56, 4, 0, "no file" },
        { 56, 4, 2, "a file without regions" },
        { 56, 4, FLASH_FILES_MAX + 1, "too many files" },
        { 60, 4, 0, "no region" },
        { 60, 4, 5, "a region in no file" },
        { 128, 4, 1, "an index beyond the files" },
        { 132, 4, 3, "an unknown owner" },
    };
    struct flash_header h;

    for (size_t i = 0; i < sizeof row / sizeof *row; i++) {
        char *at = file + row[i].at;

        format1_file(file);
        format1_number(&at, row[i].value, row[i].bytes);
        format1_seal_header(file);
        cr_expect_eq(flash_header_read(file, &h), FLASH_HEADER_DAMAGED, "%s", row[i].why);
    }
}

/* -- blocks ------------------------------------------------------------------------------------ */

static const struct flash_block_site site = { FORMAT1_SEQUENCE + 1, FORMAT1_REGION };

static bool
block_is_valid(struct flash_block_site at, struct flash_block_head *ret)
{
    return flash_block_read_head(regions + site.offset, ret) &&
           ret->directory_bytes < FLASH_ALIGN &&
           flash_block_is_intact(ret, at, regions + site.offset);
}

Test(flash_codec, block_of_format_1_is_read_and_written)
{
    static const char *const key[] = { "plain", "deleted", "fields" };
    char again[FLASH_ALIGN];
    struct flash_block_head h;
    struct record r;

    cr_assert(block_is_valid(site, &h));
    cr_expect(h.kind == FLASH_VALUES && flash_block_bytes(&h) == 2 * FORMAT1_PAGE);
    struct flash_entries e = flash_block_entries(&h, site.offset, regions + site.offset);
    for (uint32_t i = 0; i < 3; i++) {
        uint64_t place = flash_entries_next(&e, 64, &r), sum;
        const char *value = regions + live_map_offset(place);

        cr_assert(place % LIVE_MAP_RECORDS_MAX == i && slice_is(r.key, key[i]));
        memcpy(&sum, value, sizeof sum);
        cr_expect_eq(sum, flash_value_sum(hash_bytes(r.key.ptr, r.key.len), r.version,
                                          slice_of(value + FLASH_VALUE_HEAD, r.value.len)));
    }
    cr_expect_eq(flash_entries_next(&e, 64, &r), 0);

    memcpy(again, regions + site.offset, sizeof again);
    memset(again, 0xff, FLASH_BLOCK_HEAD);
    flash_block_seal(&h, site, again);
    cr_expect_arr_eq(again, regions + site.offset, sizeof again);
}

Test(flash_codec, block_is_invalid_if_changed_moved_or_of_an_earlier_use)
{
    struct flash_block_head h;

    cr_expect(!block_is_valid((struct flash_block_site){ site.sequence + 1, site.offset }, &h));
    cr_expect(!block_is_valid((struct flash_block_site){ site.sequence, 0 }, &h));
    cr_assert(block_is_valid(site, &h));
    for (uint32_t i = 0, bytes = h.directory_bytes; i < bytes; i++) {
        regions[site.offset + i] ^= 1;
        cr_expect(!block_is_valid(site, &h), "byte %u", i);
        regions[site.offset + i] ^= 1;
    }
    cr_expect(!flash_block_read_head(regions, &h), "zeros are no block");
}

static unsigned
entries_count(struct flash_block_head h, uint32_t records)
{
    struct flash_entries e = flash_block_entries(&h, site.offset, regions + site.offset);
    unsigned count = 0;

    for (struct record r; flash_entries_next(&e, records, &r) != 0;) {
        count++;
    }
    return count;
}

Test(flash_codec, entries_end_at_the_bounds_of_block_and_map)
{
    struct flash_block_head h, changed;

    cr_assert(block_is_valid(site, &h));
    changed = h;
    changed.value_bytes--;
    cr_expect_eq(entries_count(changed, 64), 2);
    changed = h;
    changed.directory_bytes--;
    cr_expect_eq(entries_count(changed, 64), 2);
    changed = h;
    changed.first = 63;
    cr_expect_eq(entries_count(changed, 64), 1);
    regions[site.offset + FLASH_BLOCK_HEAD] |= (char)0x80;
    cr_expect_eq(entries_count(h, 64), 0, "a stale item is never on flash");
}
