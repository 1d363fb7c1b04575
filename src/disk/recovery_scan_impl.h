/*
 * recovery_scan_impl.h - what the two readings of a data directory share.
 */
#pragma once
#include "disk/block_reader.h"
#include "disk/file_list.h"
#include "disk/recovery_scan.h"
#include "disk/tombstone_index.h"
#include <stdatomic.h>

/* Whole blocks that lie one behind the other: what a thread reads at a time. */
struct extent {
    uint64_t from, to; /* offsets */
    size_t   file;
};

struct recovery_scan {
    struct recovery_scan_config config;
    struct file_list       files;
    struct extent         *extents;
    size_t                 extent_count, extent_cap;
    struct tombstone_index graves;
    /* What recovery_scan_open() found.  Its flushed is the floor: what is due by now is in it. */
    struct recovery_scan_sum sum;
    uint64_t looked, told_at; /* bytes that the first reading has seen, and when it last said so */
    uint64_t told; /* number of the file that told the flushes, doubled; a snapshot's minus one */

    _Atomic size_t   taken; /* extents */
    _Atomic uint64_t done;  /* bytes of them */
    _Atomic uint64_t damaged, damaged_bytes, version; /* as in the sum, found since */
};

PRINTF(2, 3) void recovery_scan_report(const struct recovery_scan *r, const char *fmt, ...);
/* Is the record over by itself: deleted, or of old age? */
static inline bool
recovery_scan_is_over(const struct recovery_scan *r, const struct record *record)
{
    return record->tombstone || (record->expires != 0 && record->expires <= r->config.now);
}
