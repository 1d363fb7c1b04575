/*
 * stats_prefix.h - counts reads and writes per key prefix, for "stats detail".
 *
 * The table only grows; prefixes beyond STATS_PREFIX_MAX are not counted.  It is unused while
 * detail is off.  Any thread; a spin lock protects the table.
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
struct tenant;

/* Returns NULL if out of memory.  The caller owns the result. */
struct stats_prefix *stats_prefix_new(void);
/* NULL is allowed. */
void stats_prefix_free(struct stats_prefix *p);

/* Counts an event for the part of key before the first delimiter.  Ignores keys without one.
 * STATS_PREFIX_HIT also counts a get. */
void stats_prefix_count(struct stats_prefix *p, struct slice key, char delimiter,
                        enum stats_prefix_event what);
void stats_prefix_clear(struct stats_prefix *p);
/*
 * Appends "PREFIX name get n hit n set n del n\r\n" for each, the oldest first.  False: no
 * memory.
 */
MUST_CHECK bool stats_prefix_print(struct stats_prefix *p, const struct tenant *tenant,
                                   struct buf *out);
