/*
 * flash_walk.h - reads the directories of one region, block by block.
 *
 * All calls: the flash thread.  Tested in t/unit/node/flash/flash_writer.c and t/fuzz/flash.c.
 */
#pragma once
#include "node/flash/flash_regions.h"

/* Starts zeroed. */
struct flash_walk {
    uint32_t region;
    uint64_t at; /* bytes of the region, up to the end of the current block */
    struct flash_block_head head;
    struct flash_entries entries; /* FLASH_VALUES: those of the block that are not read yet */
    struct slice payload;         /* the whole directory, without its head */
    char *room;                   /* FLASH_DIRECTORY_MAX bytes, or NULL */
};

void flash_walk_begin(struct flash_walk *k, uint32_t region);
/* Reads the next directory.  Returns false at the end of the region's intact blocks, after a read
 * error, or if out of memory. */
MUST_CHECK bool flash_walk_next(struct flash_walk *k, struct flash_regions *g);
void flash_walk_fini(struct flash_walk *k);
