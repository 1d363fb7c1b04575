/*
 * recovery_scan.h - reads the newest snapshot and the write-ahead log after it, for recovery.
 *
 * Several threads merge the records in any order. An older record must not resurrect a key that was
 * deleted, evicted or has expired, so there are two passes. recovery_scan_open() checks every block
 * and indexes the removed keys; recovery_scan_step() delivers the records that may be live. The
 * last segment before the snapshot is read for removals only, because one thread may log a record
 * after another thread has logged its deletion.
 *
 * All input is untrusted. Damage is reported with file and offset. A single wrong byte is repaired
 * (proto/block.h). A block with more is skipped, but its intact entries still invalidate older
 * records: a miss is better than a stale value.
 *
 * So a stale value returns only if all later entries of its key were lost to corruption, truncation
 * or a missing segment. This is reported as damage, and `strict` rejects it. The exception is the
 * end of the last segment: damage after the last recorded sync looks like a crash.
 *
 * Needs 20 to 30 bytes per removed key and one block per thread.
 */
#pragma once
#include "base/err.h"
#include "disk/datadir.h"
#include "types/record.h"
#include "types/pools.h"
#include "types/removal_note.h"
#include <stdbool.h>
#include <stdint.h>

struct recovery_scan;

struct recovery_scan_config {
    struct datadir *dir;  /* must outlive the scan */
    int64_t now;          /* unix seconds, for expiry */
    /* Tombstones above this version are delivered even if they have expired; 0: none. */
    uint64_t keeps_deletions_above;
    /* Touches are delivered too (record_is_touch()), for the values on flash. */
    bool gives_touches;
    /* True if damage is an error, not only reported. Unsynced data does not count: a crash may
     * leave a segment torn or missing. */
    bool strict;
    /* Called for each finding, in the reading thread. text names file and offset; no full stop. */
    void (*report)(void *arg, const char *text);
    /* Called by recovery_scan_open() about every MiB with the total bytes read. Returns false to
     * cancel. May be NULL. */
    bool (*go_on)(void *arg, uint64_t bytes);
    /* Called by recovery_scan_step() with hashes of upcoming keys, to prefetch. May be NULL. */
    void (*soon)(void *arg, const uint64_t *hashes, unsigned count);
    /* Called by recovery_scan_step() with what snapshot_add_removal() has written, and for each
     * record that was evicted, has expired or deletes an absent key.  May be NULL. */
    void (*removed)(void *arg, const struct removal_note *note);
    const struct pools *pools; /* for the digests of those notes; may be NULL */
    void *arg;
};

struct recovery_scan_sum {
    uint64_t snapshot;        /* its number; 0: none */
    uint64_t segments;        /* that are read */
    uint64_t bytes;           /* of blocks, in all files */
    uint64_t log_bytes;       /* the part in segments */
    uint64_t records;         /* upper bound of live records, to size the hash table */
    uint64_t gone;            /* removed keys */
    uint64_t torn_bytes;      /* at the ends of segments, never synced */
    uint64_t damaged;         /* skipped ranges */
    uint64_t damaged_bytes;
    uint64_t version;         /* highest seen; steps may raise it */
    /* Flush state of the last block (struct block). A flush that is already due is included in
     * `flushed`, and flush_at is 0. */
    uint64_t flushed, flush_version;
    int64_t  flush_at;
};

/*
 * Runs the first pass and sets config->dir->end. Returns ERR_CORRUPT for a file of another node
 * and, with strict, for damage; ERR_FORMAT for a newer format; ERR_TIMEOUT if go_on() cancelled;
 * ERR_IO; ERR_NOMEM. The caller frees *ret with recovery_scan_free().
 */
MUST_CHECK err_t recovery_scan_open(const struct recovery_scan_config *config,
                                    struct recovery_scan **ret, struct err_detail *d);
void recovery_scan_free(struct recovery_scan *r);
/* Any thread, at any time. */
void recovery_scan_get_sum(struct recovery_scan *r, struct recovery_scan_sum *ret);

/* record is valid during the call. */
typedef void recovery_scan_fn(void *arg, const struct record *record);
/*
 * Reads the next unclaimed extent, about a MiB or one longer block. Calls each() for records not
 * known to be removed, and for unexpired tombstones. A key may occur several times, in any order.
 * Returns false at the end or with an error in *ret: ERR_CORRUPT for damage with strict. Any
 * thread.
 */
bool recovery_scan_step(struct recovery_scan *r, recovery_scan_fn *each, void *arg, err_t *ret,
                        struct err_detail *d);
/* Returns how many of recovery_scan_sum.bytes the steps have claimed. Any thread. */
uint64_t recovery_scan_done(const struct recovery_scan *r);
