/*
 * block_writer.h - one file of blocks that is being written: a segment of the log, or a snapshot.
 *
 * A block goes to the end, whole, and nothing is ever written twice.  After an error the file is of
 * no use: what of it is on the disk is unknown.  One owner thread.
 */
#pragma once
#include "base/err.h"
#include "disk/vfs.h"
#include "proto/block.h"
#include <stdint.h>
#include <sys/uio.h>

#define BLOCK_WRITER_SPANS 1024 /* that go to the system in one call */

/* To be read only. */
struct block_writer {
    struct vfs       *vfs;  /* kept */
    struct vfs_file  *file; /* NULL: closed */
    struct file_head  head;
    uint64_t end;    /* offset of the next block */
    uint64_t synced; /* everything in front of this offset is on the disk */
    uint64_t zeroed; /* up to this one there are zeros behind the end */
    /* What is being written. */
    uint64_t     at;
    int          spans;
    struct iovec span[BLOCK_WRITER_SPANS];
};

/* Makes the file, with its head.  An errno value; then there is no such file, if that can be. */
MUST_CHECK int block_writer_create(struct block_writer *b, struct vfs *v, const char *name,
                                   enum vfs_mode mode, const struct file_head *head);
/*
 * Writes a block of these entries, together BLOCK_MAX bytes at most; what says the rest: its kind,
 * flushes and count.  If it ends behind the zeros that are there, so many bytes more of them follow
 * it.  An errno value.
 */
MUST_CHECK int block_writer_append(struct block_writer *b, const struct block *what,
                                   const struct iovec *entries, int count, uint64_t zeros);
/* Not the file's name: see vfs.h.  An errno value. */
MUST_CHECK int block_writer_sync(struct block_writer *b);
/* Closes the file, without a sync; or does nothing. */
void block_writer_close(struct block_writer *b);
