/*
 * read_pool.h - reads values from the flash files in threads that may block, named mp-flash-read.
 *
 * They take the reads that a worker cannot submit itself (flash_port.h), and verify the checksums.
 * Tested in t/system/flash.py.
 */
#pragma once
#include "net/loop.h"
#include "node/flash/flash_read.h"

struct flash_file;
struct read_pool;

/* Where finished reads go; io->driver points to it. */
struct read_pool_inbox {
    _Atomic(struct flash_io *) first; /* the latest; the receiver takes the whole list */
    struct loop *loop;                /* is woken */
};

/* Starts so many threads, 1 to 64 of them.  grows: more start if reads queue up for a slow device.
 * Stores file; it must outlive the pool.  Returns NULL if out of memory or threads. */
struct read_pool *read_pool_new(const struct flash_file *file, size_t threads, bool grows);
/* Waits for the reads in progress, and forgets the others.  NULL is allowed. */
void read_pool_free(struct read_pool *p);

const struct flash_file *read_pool_file(const struct read_pool *p);
/* Any thread. */
void read_pool_add(struct read_pool *p, struct flash_io *io);
