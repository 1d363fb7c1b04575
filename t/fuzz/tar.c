/*
 * tar.c - fuzzes the tar reader: it makes progress, and returns only parts of the archive.
 *
 * parser: src/encoding/tar.c
 */
#include "encoding/tar.h"
#include <assert.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>

#define BLOCK_BYTES    512
#define CHECKSUM_AT    148
#define CHECKSUM_BYTES 8

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len);

static bool
is_within(struct slice part, struct slice all)
{
    return part.ptr >= all.ptr && part.ptr + part.len <= all.ptr + all.len;
}

static void
archive_check(struct slice all)
{
    struct err_detail d = { "" };
    struct slice rest = all;
    struct tar_file file;

    for (size_t before = all.len; !tar_take(&rest, &file, &d); before = rest.len) {
        if (!file.name.ptr) {
            return;
        }
        assert(rest.len < before && is_within(rest, all));
        assert(is_within(file.name, all) && is_within(file.content, all));
        assert(!memchr(file.name.ptr, '/', file.name.len));
    }
    assert(d.text[0] != '\0');
}

/* Repairs the checksum of a block that seems to have one, so that mutations get past it. */
static void
checksum_repair(char *block)
{
    unsigned sum = 0;

    if (block[CHECKSUM_AT] != '0') {
        return;
    }
    memset(block + CHECKSUM_AT, ' ', CHECKSUM_BYTES);
    for (size_t at = 0; at < BLOCK_BYTES; at++) {
        sum += (uint8_t)block[at];
    }
    snprintf(block + CHECKSUM_AT, CHECKSUM_BYTES, "%6o", sum);
}

int
LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len)
{
    char *copy = len > 0 ? malloc(len) : NULL;

    archive_check(slice_of(bytes, len));
    if (copy) {
        memcpy(copy, bytes, len);
        for (size_t at = 0; at + BLOCK_BYTES <= len; at += BLOCK_BYTES) {
            checksum_repair(copy + at);
        }
        archive_check(slice_of(copy, len));
    }
    free(copy);
    return 0;
}
