/*
 * block_reader.h - reads and checks the blocks of a log segment or snapshot, skipping damage.
 *
 * Files are read, not mapped, so a disk failure is an error and not a signal. A block with one
 * wrong byte is repaired. After other damage the reader searches for the next block. It never
 * allocates more than the file's size, and one block of BLOCK_COMPRESS_MAX bytes.
 * Tested in t/unit/disk/recovery_scan_damage.c.
 */
#pragma once
#include "base/err.h"
#include "disk/block_compress.h"
#include "disk/vfs.h"
#include "proto/block.h"
#include <stdbool.h>
#include <stdint.h>

enum block_reader_found {
    BLOCK_READER_END,
    BLOCK_READER_BLOCK,  /* complete, payload checked */
    BLOCK_READER_DAMAGE, /* not a block, or a bad payload checksum */
};

struct block_reader {
    /* The last result. */
    uint64_t     offset, bytes; /* in the file */
    struct block block;         /* with DAMAGE: len is 0 if the header is damaged too */
    /* Decompressed; with DAMAGE: the readable part, as it is in the file. Valid until the next
     * call; empty with heads_only. */
    struct slice payload;
    bool         is_mended; /* BLOCK: one byte was repaired, in memory only */
    int          error; /* errno value of the last read of this file that failed, else 0 */

    /* May be set between open and the first call. */
    bool heads_only; /* payloads are neither read nor checked */

    struct file_head head;

    /* Private. */
    struct vfs      *vfs;
    struct vfs_file *file;
    uint64_t         next, end; /* offsets */
    char            *room;
    size_t           room_cap, room_len;
    uint64_t         room_at; /* its offset */
    uint64_t         window;  /* bytes to read at once */
    struct block_compress compress;
};

/* Returns ERR_FORMAT for a newer format, and ERR_DENIED for a compressed file in a build without
 * libzstd. name: of the file, for *d. */
MUST_CHECK err_t block_reader_check_format(uint32_t format, const char *name, struct err_detail *d);
/*
 * Opens a file of size `bytes` and reads its header. expected: its kind, number and node.
 * *ret_damaged: the header is damaged or missing and `expected` is used; this is not an error.
 * Returns ERR_UNKNOWN if the file does not exist, ERR_IO, or an error of
 * block_reader_check_format(). After ERR_OK call block_reader_close().
 */
MUST_CHECK err_t block_reader_open(struct block_reader *w, struct vfs *v, const char *name,
                                   const struct file_head *expected, uint64_t bytes,
                                   bool *ret_damaged, struct err_detail *d);
/* The same for a range that starts at a block; head: the file header found earlier. */
MUST_CHECK err_t block_reader_open_at(struct block_reader *w, struct vfs *v, const char *name,
                                      const struct file_head *head, uint64_t from, uint64_t to,
                                      struct err_detail *d);
/* Zeros after the last block count as END. */
enum block_reader_found block_reader_next(struct block_reader *w);
/* A zeroed reader is allowed. */
void block_reader_close(struct block_reader *w);
