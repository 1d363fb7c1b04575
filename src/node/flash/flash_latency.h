/*
 * flash_latency.h - decides from the flash thread's reads and writes whether the device is slow.
 *
 * Each I/O stands for the time since the one before.  A score rises by that time if the I/O was
 * slow, and falls otherwise.  It rises much faster while writers wait for the device.  The result
 * is flash.is_slow, which flash_health.h reports.  A device that is merely busy with many reads or
 * writes is not slow.
 *
 * All calls: the flash thread.  Tested in t/unit/node/flash/flash_latency.c.
 */
#pragma once
#include "node/flash/flash.h"

/* Starts zeroed. */
struct flash_latency {
    usec_t score;
    usec_t noted_at;      /* end of the last I/O */
    usec_t counted_at;    /* time of the last look at the load, */
    int64_t reads, bytes; /* what the node had done until then, */
    bool is_busy;         /* and whether that was much */
};

struct flash_latency_io {
    usec_t began;
    size_t bytes;
    bool is_write;
};

/* True if the device has done much in about the last second. */
bool flash_latency_is_busy(struct flash_latency *l, const struct node *n, usec_t now);
/* Notes an I/O that has just ended. */
void flash_latency_note(struct flash_latency *l, struct node *n, struct flash_latency_io io,
                        usec_t now);
