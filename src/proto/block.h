/*
 * block.h - encodes and decodes the file format of write-ahead log segments and snapshots.
 *
 * A file is a header and blocks aligned to BLOCK_ALIGN; zeros or stale data may follow.  A block is
 * a header and a payload of entries.  An entry is a record with its value (record_codec.h), or a
 * note, which marks a key as removed without a replacement.
 *
 *     file:   magic u64 . format u32 . kind u32 . node u64 . number u64 . created i64 .
 *             last_end u64 . last_synced u64 . check u64                             (64 bytes)
 *     block:  magic u32 . check u32 . kind u8 . tag u24 . len u32 . payload_check u64 .
 *             synced u64 . flushed u64 . flush_version u64 . flush_at i64 .
 *             sums u64, of an index: count u64                                       (64 bytes)
 *     note:   0xffff u16 . kind u8 . scale u8 . index u32 . hash u64 . version u64   (24 bytes)
 *
 * In a snapshot, a note is a struct removal_note: the top bit of kind is is_learned, and the index
 * of a KEY holds its touches.  The scale and the upper half of that index hold the digest of a KEY
 * or RUN.  The top bit of a word's scale is is_strict.  In the log, kind 0 means KEY too.
 * There is_learned marks a record that was handed off: recovery skips it, and notes no removal.
 * Release 0.2.0 ignores those three fields, and reads each note of a snapshot as a FLOOR.  0.3.0
 * and 0.4.0 ignore digests, strict words for their scale, and a RUN for its version of 0.
 *
 * Format 2 adds blocks with compressed entries (disk/block_compress.h).  A file without them
 * is written in format 1, which all releases read.
 *
 * Integers are little-endian and checksums are XXH3.  A block header's checksum is seeded with
 * node, file number and offset, so stale or misplaced blocks are rejected.  The tag is the low bits
 * of the file's creation time: a crash can lose a directory entry, and a new file may then reuse
 * its number and disk space.  The tag is not in the seed, so blocks stay readable if the file
 * header is damaged.
 *
 * One corrupt byte per block can be corrected: from the sums in a payload, by brute force in a
 * header.  Corrected data must pass the same checksums.
 *
 * No allocation; the parser checks lengths first.
 */
#pragma once
#include "base/slice.h"
#include "types/record.h"
#include "types/removal_note.h"
#include <stdbool.h>
#include <stdint.h>

#define FILE_HEAD    64u
#define FILE_FORMAT  2u /* the latest */
#define FILE_FORMAT_PLAIN 1u
#define BLOCK_HEAD   64u
#define BLOCK_ALIGN  8u
#define BLOCK_NOTE   24u         /* bytes of a note */
#define BLOCK_MAX    UINT32_MAX  /* bytes of a payload */

enum block_result {
    BLOCK_OK,
    BLOCK_NONE,    /* no block of this file is there */
    BLOCK_DAMAGED, /* checksum mismatch */
    BLOCK_FORMAT,  /* a file of a later format */
};

enum file_kind { FILE_LOG = 1, FILE_SNAPSHOT = 2 };

struct file_head {
    enum file_kind kind;
    uint64_t       node;    /* id of the writer; 0: a standalone node */
    uint64_t       number;  /* for a snapshot: the first segment to replay after it */
    int64_t        created; /* unix microseconds; may be 0 (unknown) for reading blocks */
    /* Segments only: end offset and synced offset of the previous segment; 0: unknown. */
    uint64_t       last_end, last_synced;
    bool           is_compressed; /* it may have BLOCK_COMPRESSED blocks */
};

void file_write_head(const struct file_head *h, char out[FILE_HEAD]);
/* BLOCK_NONE: not a Magpie file.  Later formats must keep magic, format and check at the same
 * offsets, or they read as BLOCK_DAMAGED. */
enum block_result file_read_head(struct slice in, struct file_head *ret);
/* Returns the format version, or 0 if the header is invalid. */
uint32_t file_format(struct slice in);

enum block_kind {
    BLOCK_ENTRIES = 1,
    BLOCK_INDEX = 2, /* completes a snapshot: the offsets of all other blocks, u64 each */
    BLOCK_COMPRESSED = 3, /* entries too */
};

struct block {
    enum block_kind kind;
    uint32_t        len;    /* bytes of the payload */
    uint64_t        payload_check;
    uint64_t        synced; /* the file was synced up to this offset when the block was written:
                               earlier damage is corruption, later damage may be a torn write */
    /* The flush_all state at that time; see store_flush_state().  Unix seconds. */
    uint64_t        flushed;
    uint64_t        flush_version;
    int64_t         flush_at;
    uint64_t        count;  /* BLOCK_INDEX: total number of records */
    uint64_t        sums;   /* other kinds: see struct block_sums */
};

/* Bytes from a block's start to the next one's. */
static inline uint64_t
block_span(uint32_t len)
{
    return ((uint64_t)BLOCK_HEAD + len + BLOCK_ALIGN - 1) / BLOCK_ALIGN * BLOCK_ALIGN;
}

/* Returns the checksum of a payload.  hash_stream (base/hash.h) computes it incrementally. */
uint64_t block_check(struct slice payload);
void block_write_head(const struct block *b, const struct file_head *file, uint64_t offset,
                      char out[BLOCK_HEAD]);
/* in: the bytes at offset; BLOCK_NONE if fewer than BLOCK_HEAD.  After BLOCK_OK the caller must
 * verify the payload against payload_check. */
enum block_result block_read_head(struct slice in, const struct file_head *file, uint64_t offset,
                                  struct block *ret);

/* Error-correcting code of a payload, computed incrementally: the sum of its bytes, and the sum
 * weighted by distance from the end.  Starts zeroed. */
struct block_sums {
    uint64_t plain, weighted;
};

void block_sums_add(struct block_sums *s, const void *bytes, size_t n);
/* Returns the value for block.sums. */
uint64_t block_sums_end(const struct block_sums *s);

/* Corrects one wrong byte in a payload of b->len bytes that fails its checksum.  False if more
 * bytes are wrong; the payload is unchanged. */
bool block_repair(const struct block *b, char *payload);
/* As block_read_head(), but corrects one wrong byte, without changing in.  Costs about 10,000
 * hashes.  False positives occur: verify the payload. */
bool block_mend_head(struct slice in, const struct file_head *file, uint64_t offset,
                     struct block *ret);

/* -- entries ----------------------------------------------------------------------------------- */

struct entry {
    bool          is_note;
    struct record record; /* points into the payload */
    uint64_t      hash;   /* note: hash of the key, see store_hash() */
    uint64_t      version; /* note: newest removed version, regardless of touches */
    struct removal_note removal; /* note: all of it, as a snapshot means it */
};

/* Records are written by record_codec_write(), followed by their value. */
void entry_write_note(uint64_t hash, uint64_t version, char out[BLOCK_NOTE]);
void entry_write_removal(const struct removal_note *note, char out[BLOCK_NOTE]);
/* Reads one entry and advances *payload.  Returns BLOCK_OK or BLOCK_DAMAGED. */
enum block_result entry_read(struct slice *payload, struct entry *ret);
