/*
 * flash_regions.h - keeps the state of each region of the flash file, and reads and writes it.
 *
 * One region at a time is open, and is filled from the front.  A region becomes free only when no
 * stub points into it, so a place never means two values.
 *
 * All calls: the flash thread.  Its helpers may read and count blocks.
 * Tested in t/unit/node/flash/flash_writer.c.
 */
#pragma once
#include "node/flash/flash.h"
#include "node/flash/flash_device.h"
#include "node/flash/flash_latency.h"
#include "proto/flash_codec.h"

#define FLASH_NO_REGION UINT32_MAX

enum flash_region_state {
    FLASH_REGION_FREE,
    FLASH_REGION_OPEN,
    FLASH_REGION_FULL,
    FLASH_REGION_VICTIM, /* its values are being rewritten or evicted */
    FLASH_REGION_ORPHAN, /* a victim with stubs that its directories have not named */
    FLASH_REGION_SAVED,  /* it has what a clean stop has saved */
};

struct flash_region {
    enum flash_region_state state;
    uint64_t filled;   /* bytes */
    uint64_t overhead; /* of those, for directories, checksums and the padding of blocks */
    uint32_t values;   /* that were written */
};

struct flash_regions {
    struct node *node;
    struct flash_device device;
    struct spin lock; /* a leaf, for the counts of helpers that load */
    struct flash_latency latency;
    struct live_map *map;
    struct flash_region *region;
    uint32_t count[FLASH_REGION_SAVED + 1]; /* by state */
    uint32_t open;                          /* or FLASH_NO_REGION */
    uint32_t number;                        /* of the next value in it */
    uint32_t next;                          /* where the search for a free one begins */
    bool saves;                             /* regions become FLASH_REGION_SAVED, not FULL */
    int64_t budget; /* bytes that flash_write_rate still allows; the writer refills it */
};

/* Regions with a sequence number start as full.  Returns false if out of memory. */
MUST_CHECK bool flash_regions_init(struct flash_regions *g, struct node *n,
                                   const struct flash_device *device);
void flash_regions_fini(struct flash_regions *g);

void flash_regions_set(struct flash_regions *g, uint32_t region, enum flash_region_state state);
/* Counts a block with so many values that is in the region. */
void flash_regions_count_block(struct flash_regions *g, uint32_t region,
                               const struct flash_block_head *h, uint32_t values);
/* Frees the full regions and the orphans without stubs. */
void flash_regions_free_empty(struct flash_regions *g);

/* Opens a region if none is open, and so many stay free.  Returns true if one is open. */
bool flash_regions_open(struct flash_regions *g, uint32_t spare);
/* Does nothing if none is open. */
void flash_regions_close(struct flash_regions *g);
/* Returns where the next block of the open region goes. */
struct flash_block_site flash_regions_site(const struct flash_regions *g);
/* Returns the bytes that are left in the open region. */
uint64_t flash_regions_room(const struct flash_regions *g);

/* Appends a block with so many values to the open region.  After an error that region is closed,
 * in case the fault is in one spot. */
MUST_CHECK bool flash_regions_append(struct flash_regions *g, struct slice block, uint32_t values);
MUST_CHECK bool flash_regions_read(struct flash_regions *g, char *room, size_t bytes,
                                   uint64_t offset);
