#include "encoding/tar.h"
#include "base/num.h"

#define BLOCK_BYTES 512U

/* Numbers are octal text. */
struct header {
    char name[100], mode_and_owner[24], size[12], mtime[12], checksum[8], type, rest[355];
};

enum type {
    TYPE_OLD_FILE = '\0',
    TYPE_FILE = '0',
    TYPE_DIRECTORY = '5',
    TYPE_GNU_NAME = 'L', /* the content is the path of the next entry */
    TYPE_PAX = 'x',      /* the content has attributes of the next entry */
    TYPE_PAX_GLOBAL = 'g',
};

static uint64_t
octal_parse(const char *field, size_t len)
{
    uint64_t value = 0;
    size_t at = 0;

    while (at < len && field[at] == ' ') {
        at++;
    }
    for (; at < len && field[at] >= '0' && field[at] <= '7'; at++) {
        value = value * 8 + (uint64_t)(field[at] - '0');
    }
    return value;
}

/* The checksum is the sum of all bytes, with blanks in place of the checksum. */
static bool
checksum_is_valid(const struct header *h)
{
    struct header blanked = *h;
    uint64_t sum = 0;

    memset(blanked.checksum, ' ', sizeof blanked.checksum);
    for (size_t at = 0; at < sizeof blanked; at++) {
        sum += ((const uint8_t *)&blanked)[at];
    }
    return sum == octal_parse(h->checksum, sizeof h->checksum);
}

/* Sets *path if a record has one. A record is "LENGTH NAME=VALUE\n"; LENGTH counts all of it. */
static bool
pax_parse(struct slice records, struct slice *path)
{
    const struct slice key = SLICE(" path=");

    while (records.len > 0) {
        const char *blank = memchr(records.ptr, ' ', records.len);
        size_t digits = blank ? (size_t)(blank - records.ptr) : 0;
        uint32_t len;

        if (!num_parse_u32(slice_of(records.ptr, digits), &len) || len <= digits ||
            len > records.len) {
            return false;
        }
        struct slice record = slice_of(records.ptr + digits, len - digits - 1);

        if (record.len >= key.len && memcmp(record.ptr, key.ptr, key.len) == 0) {
            *path = slice_from(record, key.len);
        }
        records = slice_from(records, len);
    }
    return true;
}

/* Returns the last part of a path, which may end with a NUL. */
static struct slice
base_name(struct slice path)
{
    size_t end = strnlen(path.ptr, path.len), start = end;

    while (start > 0 && path.ptr[start - 1] != '/') {
        start--;
    }
    return slice_of(path.ptr + start, end - start);
}

err_t
tar_take(struct slice *archive, struct tar_file *ret, struct err_detail *d)
{
    static const char end_mark[BLOCK_BYTES];
    struct slice path = { 0 }; /* from an earlier entry, if the header is too short for it */

    *ret = (struct tar_file){ 0 };
    while (archive->len >= BLOCK_BYTES) {
        const struct header *h = (const struct header *)archive->ptr;
        uint64_t size = octal_parse(h->size, sizeof h->size);
        uint64_t padded = (size + BLOCK_BYTES - 1) / BLOCK_BYTES * BLOCK_BYTES;

        if (memcmp(h, end_mark, BLOCK_BYTES) == 0) {
            return ERR_OK;
        }
        if (!checksum_is_valid(h)) {
            return err_set(d, ERR_INVALID, "the input is damaged, compressed or no tar archive");
        }
        if (padded > archive->len - BLOCK_BYTES) {
            break;
        }
        struct slice content = slice_of(archive->ptr + BLOCK_BYTES, (size_t)size);

        *archive = slice_from(*archive, BLOCK_BYTES + (size_t)padded);
        if (h->type == TYPE_FILE || h->type == TYPE_OLD_FILE) {
            ret->name = base_name(path.ptr ? path : slice_of(h->name, sizeof h->name));
            ret->content = content;
            return ERR_OK;
        }
        if (h->type == TYPE_DIRECTORY) {
            path = (struct slice){ 0 };
        } else if (h->type == TYPE_GNU_NAME) {
            path = content;
        } else if (h->type != TYPE_PAX && h->type != TYPE_PAX_GLOBAL) {
            return err_set(d, ERR_INVALID, "the archive has a link or a special file; try tar -h");
        } else if (h->type == TYPE_PAX && !pax_parse(content, &path)) {
            return err_set(d, ERR_INVALID, "the archive has a damaged pax header");
        }
    }
    return err_set(d, ERR_INVALID, "the input is not a complete tar archive");
}
