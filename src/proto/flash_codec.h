/*
 * flash_codec.h - encodes and decodes the flash file, format 1.  All numbers are little-endian.
 *
 *     file    header (4 KiB) . room for the live map (first file only) . regions
 *     region  blocks, each written once, from the front
 *     block   head . directory . padding . values . padding
 *     value   checksum u64 . bytes . padding to a multiple of 8
 *
 * The directory of a FLASH_VALUES block has a record without its value (record_codec.h) for each
 * value, in the same order.  A clean stop also writes blocks of the other kinds, which have only a
 * directory.
 *
 * A directory's checksum depends on its offset and its region's sequence number, so the blocks of
 * an earlier use of the region are invalid.  A value's checksum depends on its key and version, so
 * a read needs no lock against the reuse of the region.
 *
 * No allocation; the parsers check lengths first.  Tested in t/unit/proto/flash_codec.c and
 * t/fuzz/flash.c.
 */
#pragma once
#include "base/slice.h"
#include "types/live_map.h"
#include "types/record.h"

#define FLASH_FORMAT        1u
#define FLASH_ALIGN         4096u /* bytes; of headers, regions, blocks and their values */
#define FLASH_FILES_MAX     16u
#define FLASH_BLOCK_HEAD    32u        /* bytes */
#define FLASH_DIRECTORY_MAX (1u << 20) /* bytes, with the head */
#define FLASH_VALUE_HEAD    8u         /* bytes */

static inline uint64_t
flash_align(uint64_t bytes)
{
    return (bytes + FLASH_ALIGN - 1) / FLASH_ALIGN * FLASH_ALIGN;
}

/* -- files ------------------------------------------------------------------------------------- */

/* How the regions are spread over the files. */
struct flash_layout {
    uint64_t region_bytes;
    uint64_t map_bytes; /* of room after the first file's header */
    uint32_t files, regions;
    uint32_t file_regions[FLASH_FILES_MAX];
};

/* Lays out files of these sizes for values of up to value_max bytes.  Returns false if a file is
 * too small for a region, or all of them for four. */
bool flash_layout_choose(const uint64_t *file_bytes, unsigned files, size_t value_max,
                         struct flash_layout *ret);
/* Returns the offset of the first region in a file. */
uint64_t flash_layout_start(const struct flash_layout *l, unsigned file);
/* Returns the shape of a live map for so many bytes of memory.  It fits into l->map_bytes. */
struct live_map_shape flash_layout_shape(const struct flash_layout *l, size_t memory_limit);
/* True if a map of so many bytes is one for this layout.  It may have more bytes than it needs. */
bool flash_layout_has_map(const struct flash_layout *l, const struct live_map *map, size_t bytes);

/* What kind of node has written the file. */
enum flash_owner { FLASH_STANDALONE, FLASH_CLUSTER, FLASH_CLUSTER_WITH_DISK };

/* What a clean stop has written besides values. */
struct flash_saved {
    uint64_t sequence; /* of the first region with such blocks; 0: there are none */
    uint64_t blocks;
};

struct flash_header {
    uint64_t run;          /* as in the live map */
    uint64_t node;         /* its id in a cluster, else 0 */
    uint64_t wanted_bytes; /* of this file, by the settings */
    struct flash_layout layout;
    uint32_t index; /* of this file */
    uint32_t owner; /* enum flash_owner */
    /* After a clean stop; else all 0. */
    int64_t closed_at; /* time of day in microseconds */
    uint64_t map_sum;  /* of the live map in the first file */
    struct flash_saved saved;
};

enum flash_header_result {
    FLASH_HEADER_OK,
    FLASH_HEADER_FOREIGN, /* the file is new, or not Magpie's */
    FLASH_HEADER_FORMAT,  /* of a later release */
    FLASH_HEADER_DAMAGED,
};
void flash_header_write(const struct flash_header *h, char out[FLASH_ALIGN]);
enum flash_header_result flash_header_read(const char in[FLASH_ALIGN], struct flash_header *ret);
/* True if the cluster node that opens the file cannot know what the last run has missed.
 * has_last_ring is false if the node has a data directory without a ring. */
bool flash_header_is_foreign(const struct flash_header *last, const struct flash_header *next,
                             bool has_last_ring);

/* -- blocks ------------------------------------------------------------------------------------ */

enum flash_block_kind {
    FLASH_VALUES = 1,
    FLASH_RING,     /* a cluster node's saved ring */
    FLASH_RECORDS,  /* tombstones, and records with their values */
    FLASH_REMOVALS, /* notes of block.h */
};

struct flash_block_head {
    enum flash_block_kind kind;
    uint32_t directory_bytes; /* with the head, without padding */
    uint32_t value_bytes;     /* likewise */
    uint32_t first;           /* number of the first value in its region */
};

/* Where a block is. */
struct flash_block_site {
    uint64_t sequence, offset;
};

/* Returns the bytes of the whole block. */
static inline uint64_t
flash_block_bytes(const struct flash_block_head *h)
{
    return flash_align(h->directory_bytes) + flash_align(h->value_bytes);
}

/* Fills the head of a directory, once its entries are in place. */
void flash_block_seal(const struct flash_block_head *h, struct flash_block_site site,
                      char *directory);
/* Reads a head, which is not yet verified.  Returns false if it is none. */
bool flash_block_read_head(const char in[FLASH_BLOCK_HEAD], struct flash_block_head *ret);
/* True if the directory with that head is intact. */
bool flash_block_is_intact(const struct flash_block_head *h, struct flash_block_site site,
                           const char *directory);

/* The entries of a FLASH_VALUES block that have not been read yet. */
struct flash_entries {
    struct slice rest;
    uint64_t offset, end; /* of the next value, and after the last */
    uint32_t number;
};
/* offset: of the block. */
struct flash_entries flash_block_entries(const struct flash_block_head *h, uint64_t offset,
                                         const char *directory);
/* Reads the next entry.  Returns its place, or 0 at the end or if it is malformed.  records: as in
 * the live map's shape. */
uint64_t flash_entries_next(struct flash_entries *e, uint32_t records, struct record *ret);

/* -- values ------------------------------------------------------------------------------------ */

/* Returns the bytes that a value takes in a block. */
static inline uint64_t
flash_value_bytes(uint64_t len)
{
    return FLASH_VALUE_HEAD + (len + 7) / 8 * 8;
}

/* hash: of the key. */
uint64_t flash_value_sum(uint64_t hash, uint64_t version, struct slice value);
