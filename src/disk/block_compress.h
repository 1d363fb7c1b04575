/*
 * block_compress.h - converts between entries and the payload of a BLOCK_COMPRESSED block.
 *
 *     bytes of entries u32 . bytes of notes u32 . notes . zstd frames (RFC 8878) of the entries
 *
 * Damage makes the rest of a frame unreadable, so recovery could not tell which older values the
 * lost entries replace. A block of the log therefore has an uncompressed note for each entry. Only
 * the search of a damaged block reads those notes (recovery_scan.h).
 *
 * In a build without libzstd, both directions fail. One owner thread.
 * Tested in t/unit/disk/block_compress.c and t/fuzz/blocks.c.
 */
#pragma once
#include "base/buf.h"
#include "base/slice.h"
#include <sys/uio.h>

#define BLOCK_COMPRESS_MAX (2u << 20) /* bytes of entries; longer blocks stay uncompressed */

#define BLOCK_COMPRESS_FRAMES 8u         /* of one block, at most */
#define BLOCK_COMPRESS_SHARED (1u << 20) /* bytes of entries that keep so many threads busy */

/* Threads that compress the frames of a large block at once. */
struct block_compress_team {
    unsigned count; /* 0: there are none */
    /* Calls the job in so many of them, and returns when all calls have. Any thread. */
    void (*run)(void *self, unsigned threads, void (*job)(void *arg, unsigned thread), void *arg);
    void *self;
};

/* Working memory. Zero it; each direction allocates at its first use. */
struct block_compress {
    struct block_compress_team team; /* the owner may set it */
    void *encoder[BLOCK_COMPRESS_FRAMES], *decoder;
    struct buf entries, payload;
};

bool block_compress_is_available(void);
/* Returns the payload; valid until the next call. It is empty if compression does not save an
 * eighth, or if out of memory. */
struct slice block_compress_encode(struct block_compress *z, const struct iovec *entries, int count,
                                   bool with_notes);
/* Returns the entries; valid until the next call. They are empty if the payload is malformed, or if
 * out of memory. */
struct slice block_compress_decode(struct block_compress *z, struct slice payload);
/* Leaves it zeroed. */
void block_compress_fini(struct block_compress *z);
