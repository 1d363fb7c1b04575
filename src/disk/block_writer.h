/*
 * block_writer.h - appends blocks to a log segment or snapshot file.
 *
 * Blocks are never overwritten. After an error the file's content is unknown and the writer is
 * unusable. One owner thread. Tested in t/unit/disk/wal.c and snapshot.c.
 */
#pragma once
#include "base/err.h"
#include "disk/block_compress.h"
#include "disk/vfs.h"
#include "proto/block.h"
#include <stdint.h>
#include <sys/uio.h>

#define BLOCK_WRITER_SPANS 1024 /* iovecs per system call */

/* Zero it before its first file. Read-only for callers. */
struct block_writer {
    struct vfs       *vfs;  /* not owned */
    struct vfs_file  *file; /* NULL: closed */
    struct file_head  head;
    uint64_t end;    /* offset of the next block */
    uint64_t synced; /* the file is durable up to this offset */
    uint64_t zeroed; /* zero-filled from `end` up to this offset */
    /* The write in progress. */
    struct block_compress compress;
    uint64_t     at;
    int          spans;
    struct iovec span[BLOCK_WRITER_SPANS];
};

/* Creates the file with its header. On failure tries to remove it and returns an errno value. */
MUST_CHECK int block_writer_create(struct block_writer *b, struct vfs *v, const char *name,
                                   enum vfs_mode mode, const struct file_head *head);
/* Writes a block of at most BLOCK_MAX bytes of entries. what: its kind, flush state and count.
 * Entries are compressed if the file's header allows it, and if that pays.
 * If it ends beyond the zero-filled range, `zeros` zero bytes follow. Returns an errno value. */
MUST_CHECK int block_writer_append(struct block_writer *b, const struct block *what,
                                   const struct iovec *entries, int count, uint64_t zeros);
/* Syncs the data, not the directory entry. Returns an errno value. */
MUST_CHECK int block_writer_sync(struct block_writer *b);
/* Closes the file if it is open, and frees the working memory. Does not sync. */
void block_writer_close(struct block_writer *b);
