/*
 * block_list.h - reads and verifies the blocks of a file on the in-memory disk, for tests of block
 * writers. Include it once per program.
 */
#pragma once
#include "disk.h"
#include "proto/block.h"
#include <criterion/criterion.h>

#define FOUND_MAX 1024

/* Valid as long as disk_bytes() is. */
static struct found {
    uint64_t     offset;
    struct block block;
    struct slice payload;
} found[FOUND_MAX];
static struct file_head block_list_head;

/* How many there are, up to the first that is none or damaged; -1: the file has no head. */
static inline int
block_list_read(struct disk *d, const char *name)
{
    struct slice all = slice_of(disk_bytes(d, name), (size_t)disk_size(d, name));
    uint64_t at = FILE_HEAD;
    int count = 0;

    if (file_read_head(all, &block_list_head) != BLOCK_OK) {
        return -1;
    }
    for (; at <= all.len; count++) {
        struct found *f = &found[count];
        struct slice rest = slice_from(all, at);

        cr_assert(count < FOUND_MAX);
        if (block_read_head(rest, &block_list_head, at, &f->block) != BLOCK_OK ||
            f->block.len > rest.len - BLOCK_HEAD) {
            break;
        }
        f->offset = at;
        f->payload = slice_of(rest.ptr + BLOCK_HEAD, f->block.len);
        if (block_check(f->payload) != f->block.payload_check) {
            break;
        }
        at += block_span(f->block.len);
    }
    return count;
}
