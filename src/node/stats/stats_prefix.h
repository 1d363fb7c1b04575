/*
 * stats_prefix.h - "stats detail": how often keys of one prefix are read and written.
 *
 * A table that only grows, up to STATS_PREFIX_MAX prefixes; keys of further ones are not counted.
 * Nothing calls it while detail is off.  All calls: any thread; a spin lock guards the table.
 */
#pragma once
#include "base/buf.h"
#include "base/err.h"
#include "base/slice.h"
#include <stdbool.h>

#define STATS_PREFIX_MAX 65536

enum stats_prefix_event {
    STATS_PREFIX_GET,
    STATS_PREFIX_HIT,
    STATS_PREFIX_SET,
    STATS_PREFIX_DELETE,
    STATS_PREFIX_EVENTS
};

struct stats_prefix;

/* NULL without memory.  Gives. */
struct stats_prefix *stats_prefix_new(void);
/* NULL is fine. */
void stats_prefix_free(struct stats_prefix *p);

/*
 * Counts one event for the prefix of a key: what stands before the first delimiter.  A key
 * without one belongs to no prefix.  STATS_PREFIX_HIT counts a get as well.
 */
void stats_prefix_count(struct stats_prefix *p, struct slice key, char delimiter,
                        enum stats_prefix_event what);
/* Forgets everything. */
void stats_prefix_clear(struct stats_prefix *p);
/*
 * Appends "PREFIX name get n hit n set n del n\r\n" for each, the oldest first.  False: no
 * memory.
 */
MUST_CHECK bool stats_prefix_print(struct stats_prefix *p, struct buf *out);
