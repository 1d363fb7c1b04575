/*
 * flash_writer.h - keeps memory free by writing cold values to the flash file.
 *
 * Each step writes one block if memory is short, and continues to free a region.  After a write
 * error the node runs as without flash, and the writer tries again each second.  flash_write_rate
 * is a token bucket: below half of it, only values that clients read are written.  With
 * ext_item_age, idle values are written although memory is free.
 *
 * All calls: the flash thread.  Tested in t/unit/node/flash/flash_writer.c.
 */
#pragma once
#include "node/flash/flash_health.h"
#include "node/flash/flash_reclaim.h"

/* Open to flash_load.c and flash_save.c. */
struct flash_writer {
    struct node *node;
    struct store_ctx *ctx;
    struct flash_regions regions;
    struct flash_block block;
    struct flash_reclaim reclaim;
    struct flash_probe probe;
    usec_t refilled_at; /* of regions.budget */
    usec_t retry_at;    /* after a write error */
    usec_t tidied_at;
    usec_t idle_swept_at;
    uint32_t idle_cursor; /* of store_spill_idle() */
    unsigned slow_blocks; /* in a row */
};

/* The node has a flash tier.  Returns NULL if out of memory. */
struct flash_writer *flash_writer_new(struct node *n, const struct flash_device *device);
/* NULL is allowed. */
void flash_writer_free(struct flash_writer *wr);

/* Reads the device's clock for the store, and returns the time. */
usec_t flash_writer_turn(struct flash_writer *wr);

/*
 * Does one step, and returns the time until the next is due.  One is also due when a worker asks
 * (flash_admit_take_ask()).  Stores the workers that the driver must wake in *ret_wake, as bits.
 */
usec_t flash_writer_step(struct flash_writer *wr, uint64_t *ret_wake);
