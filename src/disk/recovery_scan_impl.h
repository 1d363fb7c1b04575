/*
 * recovery_scan_impl.h - declares the state that both recovery passes share.
 *
 * Tested in t/unit/disk/recovery_scan.c.
 */
#pragma once
#include "disk/block_reader.h"
#include "disk/file_list.h"
#include "disk/recovery_scan.h"
#include "disk/tombstone_index.h"
#include "disk/touch_index.h"
#include <stdatomic.h>

/* Consecutive blocks: the unit of work of a thread. */
struct extent {
    uint64_t from, to; /* offsets */
    size_t   file;
};

struct recovery_scan {
    struct recovery_scan_config config;
    struct file_list       files;
    struct extent         *extents;
    size_t                 extent_count, extent_cap;
    struct touch_index touches;
    struct tombstone_index tombstones;
    uint64_t               handed_off; /* the highest such version so far */
    /* The log's deletions by prefix. It may have more of them than a store remembers. */
    struct tombstone_index prefixes;
    uint64_t               prefix_lengths[4]; /* bit n: one of them has n bytes */
    /* Result of the first pass. `flushed` includes flushes that are due. */
    struct recovery_scan_sum sum;
    uint64_t looked, told_at; /* bytes read in the first pass: now, and at the last go_on() */
    uint64_t told; /* 2 * number of the file with the flush state; 1 less for a snapshot */

    _Atomic size_t   taken; /* extents */
    _Atomic uint64_t done;  /* bytes of them */
    _Atomic uint64_t damaged, damaged_bytes, version; /* as in the sum, found since */
};

PRINTF(2, 3) void recovery_scan_report(const struct recovery_scan *r, const char *fmt, ...);
/* True if the record is a tombstone or has expired. */
static inline bool
recovery_scan_is_over(const struct recovery_scan *r, const struct record *record)
{
    return (record->tombstone && !record_is_touch(record)) ||
           (record->expires != 0 && record->expires <= r->config.now);
}
