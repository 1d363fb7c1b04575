/*
 * flash_limit.h - finds out why a node with flash evicts, so that advice names the right remedy.
 *
 * More memory does not help against a full file, nor a larger file against full memory.  Each
 * sample attributes the new evictions to causes; the cause of most recent evictions is reported.
 * One thread samples.  Tested in t/unit/node/stats/flash_limit.c.
 */
#pragma once
#include "types/metrics.h"

enum flash_limit_cause {
    FLASH_LIMIT_FILE,
    FLASH_LIMIT_MEMORY,
    FLASH_LIMIT_WRITE_RATE,
    FLASH_LIMIT_DEVICE,
    FLASH_LIMIT_CAUSES,
};

#define FLASH_LIMIT_QUIET_SAMPLES 12 /* without evictions, after which there is no cause */

/* Zeroed at the start. */
struct flash_limit {
    int64_t evictions, from_file, written; /* the counters at the last sample */
    double weight[FLASH_LIMIT_CAUSES];     /* evictions; older ones count less */
    double mean_written;                   /* bytes per sample */
    unsigned lasts;                        /* samples until the cause is forgotten */
};

/*
 * Takes a sample.  budget: the bytes that flash_write_rate allows from one sample to the next; 0:
 * no limit.  Returns the word of "limited_by" in "stats flash", which is static.
 */
const char *flash_limit_sample(struct flash_limit *l, const struct metrics_sum *now,
                               int64_t budget);
