/*
 * flash_block.h - builds the next block of the open region, writes it, and links its stubs.
 *
 * Values are copied into the block and stay in memory until it is written.  So no reader sees this
 * buffer, and a failed write loses nothing.
 *
 * All calls: the flash thread.  Tested in t/unit/node/flash/flash_writer.c.
 */
#pragma once
#include "node/flash/flash_regions.h"
#include "store/store_replication.h"

#define FLASH_BLOCK_VALUES 2048u /* choosing and linking them must not outlast a writer's wait */

/* Starts zeroed, except for the first three fields. */
struct flash_block {
    struct flash_regions *regions;
    struct store_ctx *ctx;
    size_t target; /* bytes of values; only a single larger value exceeds it */
    char *room;    /* FLASH_DIRECTORY_MAX bytes, then the values */
    size_t cap;    /* bytes for values */
    struct flash_block_head head;
    struct spin lock; /* a leaf, of flash_block_add() */
    uint32_t count;   /* of values */
    bool is_cut;      /* an entry did not fit into the region */
};

void flash_block_fini(struct flash_block *b);
/* Frees a buffer that a large value has made larger than the target. */
void flash_block_shrink(struct flash_block *b);

/* Begins an empty block.  Opens a region if necessary, and if so many stay free.  Returns false if
 * it cannot, or is out of memory. */
MUST_CHECK bool flash_block_begin(struct flash_block *b, enum flash_block_kind kind,
                                  uint32_t spare);
bool flash_block_is_empty(const struct flash_block *b);
/* Returns the length of the largest value that a region takes. */
uint32_t flash_block_value_max(const struct flash_block *b);

/* These return false if the block has no room. */
/* Adds a record and copies its value.  A value that is on flash is left to the caller.  Helpers may
 * call it at once. */
bool flash_block_add(struct flash_block *b, const struct store_record *r);
/* Adds both parts to the directory, in a block of another kind. */
bool flash_block_add_bytes(struct flash_block *b, struct slice head, struct slice rest);

/* Returns the memory of the block's values, with room for at least so many bytes.  Returns NULL if
 * out of memory. */
char *flash_block_reserve(struct flash_block *b, size_t bytes);
/* Returns the entries so far.  Their offsets count from that memory, plus FLASH_ALIGN. */
struct flash_entries flash_block_preview(const struct flash_block *b);

/*
 * Writes the block unless it is empty, and replaces the unchanged items by stubs.  is_rewrite: the
 * items are stubs.  Closes a region that is used up.  Returns false if the write has failed.
 */
bool flash_block_write(struct flash_block *b, bool is_rewrite);
/* Appends a block without values, to find out whether the device takes writes. */
void flash_block_write_empty(struct flash_block *b);
