/*
 * block.h - what a data directory's files are made of: segments of the log, and snapshots.
 *
 * Both are a file head and then blocks, each at an offset that is a multiple of BLOCK_ALIGN; behind
 * the last one there may be zeros, or what an earlier file left there.  A block is a head and a
 * payload of entries, one after the other: records as they travel between nodes (record_codec.h,
 * value included), and notes of what left the store without a successor.
 *
 *     file:   magic u64 . format u32 . kind u32 . node u64 . number u64 . created i64 .
 *             last_end u64 . last_synced u64 . check u64                             (64 bytes)
 *     block:  magic u32 . check u32 . kind u8 . tag u24 . len u32 . payload_check u64 .
 *             synced u64 . flushed u64 . flush_version u64 . flush_at i64 .
 *             sums u64, of an index: count u64                                       (64 bytes)
 *     note:   0xffff u16 . 0 u16 . 0 u32 . hash u64 . version u64                    (24 bytes)
 *
 * In a snapshot a note is for all keys whose hash begins with the same 12 bits, and that have no
 * record there.
 *
 * All little-endian.  The checks are XXH3; those of a block's head are seeded with the file's node
 * and number and the block's offset, so that nothing that lay there before, or belongs elsewhere,
 * is taken for a block.  The tag is the lower end of the file's time: a crash can take a file's
 * name, and then its number is used again, perhaps in the same place.  It is not part of the seed,
 * so that a file whose head is damaged can still be read.
 *
 * One byte of a block that is not what was written is found, and mended: by the sums in its
 * payload, by trying in its head.  What is mended has passed the same checks as what was sound.
 *
 * No allocation; the parser checks lengths first.
 */
#pragma once
#include "base/slice.h"
#include "types/record.h"
#include <stdbool.h>
#include <stdint.h>

#define FILE_HEAD    64u
#define FILE_FORMAT  1u
#define BLOCK_HEAD   64u
#define BLOCK_ALIGN  8u
#define BLOCK_NOTE   24u         /* bytes of a note */
#define BLOCK_MAX    UINT32_MAX  /* bytes of a payload */

enum block_result {
    BLOCK_OK,
    BLOCK_NONE,    /* nothing is there, or what is there is no block of this file */
    BLOCK_DAMAGED, /* it was one, but a check fails */
    BLOCK_FORMAT,  /* a file of a later format */
};

enum file_kind { FILE_LOG = 1, FILE_SNAPSHOT = 2 };

struct file_head {
    enum file_kind kind;
    uint64_t       node;    /* id of who wrote it; 0: a node that was alone */
    uint64_t       number;  /* of a snapshot: of the first segment that is needed beside it */
    int64_t        created; /* unix microseconds; to read blocks: 0, not known */
    /* Of a segment: the offset where the one in front, by number, ended, and the one up to which
     * that was on the disk by then.  0: not known. */
    uint64_t       last_end, last_synced;
};

void file_write_head(const struct file_head *h, char out[FILE_HEAD]);
/* The first bytes of a file; NONE: it is none of ours.  In a later format, too, magic, format and
 * check are where they are, or it would be DAMAGED. */
enum block_result file_read_head(struct slice in, struct file_head *ret);
/* The format that a sound head names; 0: it is none. */
uint32_t file_format(struct slice in);

enum block_kind {
    BLOCK_ENTRIES = 1,
    BLOCK_INDEX = 2, /* the last of a snapshot, which is whole with it: the offsets of all others,
                        u64 each */
};

struct block {
    enum block_kind kind;
    uint32_t        len;    /* bytes of the payload */
    uint64_t        payload_check;
    uint64_t        synced; /* everything in front of this offset of the file had been synced when
                               it was written: damage there is damage, behind it may be a crash */
    /* The store's flushes at that time: see store_flush_state().  Unix seconds. */
    uint64_t        flushed;
    uint64_t        flush_version;
    int64_t         flush_at;
    uint64_t        count;  /* of a snapshot's index: records in all */
    uint64_t        sums;   /* of entries: see struct block_sums */
};

/* Bytes from a block's start to the next one's. */
static inline uint64_t
block_span(uint32_t len)
{
    return ((uint64_t)BLOCK_HEAD + len + BLOCK_ALIGN - 1) / BLOCK_ALIGN * BLOCK_ALIGN;
}

/* The check of a payload that lies in one piece; in parts: base/hash.h's stream gives the same. */
uint64_t block_check(struct slice payload);
void block_write_head(const struct block *b, const struct file_head *file, uint64_t offset,
                      char out[BLOCK_HEAD]);
/* in: the bytes at that offset, BLOCK_HEAD at least (else NONE).  With OK the payload is still to
 * be checked against payload_check. */
enum block_result block_read_head(struct slice in, const struct file_head *file, uint64_t offset,
                                  struct block *ret);

/*
 * Of a payload's bytes, which may come in parts: their sum, and the sum of each times its distance
 * from the end.  Zeroed before the first.
 */
struct block_sums {
    uint64_t plain, weighted;
};

void block_sums_add(struct block_sums *s, const void *bytes, size_t n);
/* As struct block has them. */
uint64_t block_sums_end(const struct block_sums *s);

/* For a payload of b->len bytes that fails its check: true if one byte was wrong, and is right now;
 * false: it was more, and nothing is changed. */
bool block_repair(const struct block *b, char *payload);
/* The same for a place without a head that may have had one: as block_read_head() would have read
 * it, and in is not changed.  Takes some 10,000 hashes.  Now and then what never was a head is
 * taken for one: look at its payload. */
bool block_mend_head(struct slice in, const struct file_head *file, uint64_t offset,
                     struct block *ret);

/* -- entries ----------------------------------------------------------------------------------- */

struct entry {
    bool          is_note;
    struct record record; /* lent as the payload is */
    uint64_t      hash;   /* of a note: of the key, see store_hash() */
    uint64_t      version; /* ... and the newest that is gone, whatever its touches */
};

/* A record is written by record_write(), with its value behind it. */
void entry_write_note(uint64_t hash, uint64_t version, char out[BLOCK_NOTE]);
/* Reads the entry at the front and moves *payload behind it.  OK or DAMAGED. */
enum block_result entry_read(struct slice *payload, struct entry *ret);
