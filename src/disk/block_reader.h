/*
 * block_reader.h - the blocks of one file, one after the other, whatever else lies there.
 *
 * Files are read into memory, never mapped: a disk that cannot read is an error here, and would be
 * a signal there.  A block with one wrong byte is mended.  What else is no block, or fails its
 * check, is found as damage, and the next block is looked for behind it.  No more memory is taken
 * than the file has bytes.
 */
#pragma once
#include "base/err.h"
#include "disk/vfs.h"
#include "proto/block.h"
#include <stdbool.h>
#include <stdint.h>

enum block_reader_found {
    BLOCK_READER_END,
    BLOCK_READER_BLOCK,  /* whole, its payload checked */
    BLOCK_READER_DAMAGE, /* nothing, or a block whose payload fails its check */
};

struct block_reader {
    /* What was found last. */
    uint64_t     offset, bytes; /* in the file */
    struct block block;         /* with DAMAGE: its len is 0 if its head was not found either */
    /* With DAMAGE: what lies where there should be one, as far as it is at hand.  Lent until the
     * next call; empty with heads_only. */
    struct slice payload;
    bool         is_mended; /* of a BLOCK: one byte was wrong, and is right here; not in the file */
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
};

/*
 * Opens a file of that name and reads its head; expected: kind, number and who should have written
 * it; bytes: its size.  *ret_damaged: the head is damaged or missing, and taken to be as expected;
 * that is no error.  ERR_UNKNOWN: there is no such file; ERR_IO: it cannot be opened; ERR_FORMAT:
 * it is of a later format.  Gives, if ERR_OK.
 */
MUST_CHECK err_t block_reader_open(struct block_reader *w, struct vfs *v, const char *name,
                                   const struct file_head *expected, uint64_t bytes,
                                   bool *ret_damaged, struct err_detail *d);
/* Opens a piece of a file again that begins with a block; head: as it was found.  Gives. */
MUST_CHECK err_t block_reader_open_at(struct block_reader *w, struct vfs *v, const char *name,
                                      const struct file_head *head, uint64_t from, uint64_t to,
                                      struct err_detail *d);
/* Zeros behind the last block are the END. */
enum block_reader_found block_reader_next(struct block_reader *w);
/* A zeroed one is fine. */
void block_reader_close(struct block_reader *w);
