/*
 * heavy_hitters.h - finds the names with the most commands or bytes in the last 5 to 10 seconds.
 *
 * Samples go into a sketch of fixed size.  A new name replaces the lightest in its set and inherits
 * its weight (Space-Saving), so heavy names stay.  The weight is a name's share of the commands
 * plus its share of the bytes, so one sketch serves both rankings.  A writer drops its sample if a
 * reader holds the lock.
 *
 * One thread writes; any may read.  Tested in t/unit/node/stats/hotkeys.c.
 */
#pragma once
#include "base/clock.h"
#include "base/err.h"
#include "base/slice.h"
#include "types/limits.h"
#include <stdint.h>

#define HEAVY_HITTERS_SHOWN 20u /* of each ranking */

/* name_max: bytes, up to KEY_MAX.  Returns NULL if out of memory.  The caller frees the result with
 * free(). */
struct heavy_hitters *heavy_hitters_new(size_t name_max);

/* What a sample stands for. */
struct heavy_hitters_load {
    uint64_t commands, bytes;
};

/* hash identifies the name. */
void heavy_hitters_count(struct heavy_hitters *h, struct slice name, uint64_t hash,
                         struct heavy_hitters_load load, usec_t now);

struct heavy_hitters_row {
    uint64_t hash;
    double rate;      /* estimated commands per second */
    double byte_rate; /* the same of bytes */
    uint32_t seen;    /* samples */
    uint8_t len;
    char name[KEY_MAX];
};

/* The first rows by commands, in that order, and then those that are among the first by bytes. */
struct heavy_hitters_list {
    struct heavy_hitters_row row[2 * HEAVY_HITTERS_SHOWN];
    unsigned count;
};

/* Adds up several sketches.  Returns false if out of memory. */
MUST_CHECK bool heavy_hitters_read(struct heavy_hitters *const *sketch, unsigned count, usec_t now,
                                   struct heavy_hitters_list *ret);
