/*
 * backup_file.c - a backup gives back what was written, and any damage is refused.
 */
#include "disk/backup_file.h"
#include "base/hash.h"
#include "base/rng.h"

#include <criterion/criterion.h>
#include <stdlib.h>

#define FILE_HEAD_BYTES  16u
#define BLOCK_HEAD_BYTES 16u
#define ITEM_BYTES       (18u + 3u) /* with its key */

static char value[3 * BACKUP_FILE_BLOCK];
static char *bytes;
static size_t len;
static struct err_detail detail;

static void
end(void)
{
    free(bytes);
}

TestSuite(backup_file, .fini = end);

static struct backup_file_item
item_of(size_t i, uint32_t size)
{
    return (struct backup_file_item){ SLICE("a\0b"), i % 2, UINT32_MAX - (uint32_t)i, size,
                                      (int64_t)i << 32 };
}

static void
file_write(const uint32_t *sizes, size_t count, bool is_random)
{
    const struct backup_file_info info = { 1800000000, 1, "a" };
    FILE *stream = open_memstream(&bytes, &len);
    struct backup_file f;
    struct rng rng;

    rng_init(&rng, 1);
    for (size_t i = 0; i < sizeof value; i++) {
        value[i] = (char)(is_random ? rng_next(&rng) : i % 251);
    }
    cr_assert(!backup_file_create(&f, stream, "f", &info, &detail));
    for (size_t i = 0; i < count; i++) {
        struct backup_file_item item = item_of(i, sizes[i]);
        size_t half = sizes[i] / 2;

        cr_assert(!backup_file_write_item(&f, &item, &detail));
        cr_assert(!backup_file_write_value(&f, slice_of(value, half), &detail));
        cr_assert(!backup_file_write_value(&f, slice_of(value + half, sizes[i] - half), &detail));
    }
    cr_assert(!backup_file_finish(&f, false, &detail));
    cr_assert_eq(f.offset, len);
    backup_file_fini(&f);
    fclose(stream);
}

/* Fails the test if it gets anything that was not written. */
static err_t
file_read(size_t n, const uint32_t *sizes, size_t count)
{
    FILE *stream = fmemopen(bytes, n, "rb");
    struct backup_file_info info;
    struct backup_file_item got;
    struct backup_file f;
    struct slice part;
    bool some, is_right = true;
    err_t e = backup_file_open(&f, stream, "f", &info, &detail);

    for (size_t i = 0; !e && !(e = backup_file_read_item(&f, &got, &some, &detail)) && some; i++) {
        struct backup_file_item want = item_of(i, i < count ? sizes[i] : 0);

        is_right = is_right && slice_eq(got.key, want.key) && got.key_binary == want.key_binary &&
                   got.flags == want.flags && got.size == want.size && got.expires == want.expires;
        for (size_t at = 0; !(e = backup_file_read_value(&f, &part, &detail)) && part.len > 0;
             at += part.len) {
            is_right = is_right && memcmp(part.ptr, value + at, part.len) == 0;
        }
    }
    if (!is_right || f.is_refused != (e != ERR_OK) ||
        (!e && (f.items != count || info.created != 1800000000 || info.prefix_len != 1))) {
        cr_assert_fail("%zu bytes are misread", n);
    }
    backup_file_fini(&f);
    fclose(stream);
    return e;
}

static const uint32_t edges[] = {
    0,
    1,
    BACKUP_FILE_BLOCK - ITEM_BYTES,
    BACKUP_FILE_BLOCK - ITEM_BYTES + 1,
    0,
    2 * BACKUP_FILE_BLOCK - ITEM_BYTES,
    sizeof value,
    5,
};
#define EDGES (sizeof edges / sizeof *edges)

Test(backup_file, values_at_the_edges_of_blocks_come_back)
{
    file_write(edges, EDGES, true);
    cr_expect_eq(file_read(len, edges, EDGES), ERR_OK, "%s", detail.text);
}

Test(backup_file, repetitive_values_are_compressed)
{
    file_write(edges, EDGES, false);
    cr_expect_eq(file_read(len, edges, EDGES), ERR_OK, "%s", detail.text);
    cr_expect_eq(len < BACKUP_FILE_BLOCK, block_compress_is_available());
}

static const uint32_t small[] = { 0, 700, 700 };

Test(backup_file, every_truncation_is_refused)
{
    file_write(small, 3, false);
    for (size_t n = 1; n < len; n++) {
        cr_assert(file_read(n, small, 3) == ERR_CORRUPT && strstr(detail.text, "is truncated"),
                  "%zu bytes: %s", n, detail.text);
    }
}

Test(backup_file, every_wrong_bit_is_refused)
{
    size_t accepted = 0;

    file_write(small, 3, false);
    for (size_t bit = 0; bit < 8 * len; bit++) {
        bytes[bit / 8] ^= (char)(1 << bit % 8);
        accepted += file_read(len, small, 3) != ERR_CORRUPT;
        bytes[bit / 8] ^= (char)(1 << bit % 8);
    }
    cr_expect_eq(accepted, 0);
}

Test(backup_file, swapped_blocks_of_a_value_are_refused)
{
    static char spare[BLOCK_HEAD_BYTES + BACKUP_FILE_BLOCK];
    const uint32_t size = sizeof value;

    file_write(&size, 1, true);
    char *second = bytes + FILE_HEAD_BYTES + BLOCK_HEAD_BYTES + 8 + 1 + sizeof spare;

    memcpy(spare, second, sizeof spare);
    memcpy(second, second + sizeof spare, sizeof spare);
    memcpy(second + sizeof spare, spare, sizeof spare);
    cr_expect_eq(file_read(len, &size, 1), ERR_CORRUPT);
    cr_expect(strstr(detail.text, "wrong checksum"), "%s", detail.text);
}

Test(backup_file, data_after_the_end_is_refused)
{
    file_write(small, 3, false);
    cr_expect_eq(file_read(len + 1, small, 3), ERR_CORRUPT, "the stream has added a NUL");
}

Test(backup_file, later_format_is_named)
{
    file_write(small, 3, false);
    bytes[8] = BACKUP_FILE_FORMAT + 1;
    uint32_t check = (uint32_t)hash_bytes(bytes, 12);

    memcpy(bytes + 12, &check, sizeof check);
    cr_expect_eq(file_read(len, small, 3), ERR_FORMAT);
    cr_expect(strstr(detail.text, "format 2; use a newer magpiectl"), "%s", detail.text);
}
