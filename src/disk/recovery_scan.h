/*
 * recovery_scan.h - what a data directory holds, read back: the newest whole snapshot, and the log
 * from its segment on.
 *
 * Records may be merged in any order, by several threads.  Only what is gone must not come back: a
 * key's last record may be a tombstone, may have expired meanwhile, or may have been evicted, while
 * an older one lies further in front.  So the log is read twice.  The first time,
 * recovery_scan_open(), checks every block and remembers what is gone; the second time,
 * recovery_scan_step(), gives the records that may live.  The last segment in front of the snapshot
 * is read only for what is gone: a record of one thread may lie behind the deletion by another that
 * was later.
 *
 * Everything read is hostile.  What cannot be read or fails its check is reported with file and
 * offset.  A single wrong byte, wherever it is, costs nothing: block.h.  A block with more of them
 * is left out; but of those of its entries that are whole it is believed that older ones are over,
 * for a miss is better than an old value.
 *
 * So an old value comes back only if the key's last entry in the log was itself destroyed, and an
 * older one was not, nor anything in between: by damage that reaches over it, in a file that was
 * cut, or with a segment that is missing.  That is reported as damage, and strict refuses it, but
 * for one case: the end of the last segment, behind what its blocks say was synced, looks like what
 * a crash leaves, whatever happened to it.
 *
 * Files are read into memory, never mapped, since there an unreadable sector would be a signal.
 * This takes 20 to 30 bytes for each key that is gone, and a block for each thread.
 */
#pragma once
#include "base/err.h"
#include "disk/datadir.h"
#include "types/record.h"
#include <stdbool.h>
#include <stdint.h>

struct recovery_scan;

struct recovery_scan_config {
    struct datadir *dir;  /* kept */
    int64_t now;          /* unix seconds: what has expired by then is gone */
    /* Damage is an error, not a line in the log.  What was never synced is no damage: after a crash
     * the end of a segment may be torn, or a segment be missing altogether. */
    bool strict;
    /* Called for each finding, in the thread that makes it; text is a sentence without a full stop
     * that names file and offset. */
    void (*report)(void *arg, const char *text);
    /* Called by recovery_scan_open() about every MiB, with the bytes it has looked at so far, of
     * all files; false: it is to end.  May be NULL. */
    bool (*go_on)(void *arg, uint64_t bytes);
    /* Called by recovery_scan_step() with the hashes (base/hash.h) of some keys whose records it
     * may give next, so that their places can be brought into the cache.  May be NULL. */
    void (*soon)(void *arg, const uint64_t *hashes, unsigned count);
    /* Called by recovery_scan_step() with what snapshot_add_purged() has written, and for each
     * record that was evicted or has expired.  May be NULL. */
    void (*purged)(void *arg, uint64_t hash, uint64_t version);
    void *arg;
};

struct recovery_scan_sum {
    uint64_t snapshot;        /* its number; 0: none */
    uint64_t segments;        /* that are read */
    uint64_t bytes;           /* of blocks, in all files */
    uint64_t log_bytes;       /* ... and of these, in segments */
    uint64_t records;         /* at most so many live: for the size of a table */
    uint64_t gone;            /* keys that are known to be gone */
    uint64_t torn_bytes;      /* at the ends of segments, never synced */
    uint64_t damaged;         /* places where something was left out */
    uint64_t damaged_bytes;
    uint64_t version;         /* the newest that was seen, of whatever; steps may raise it */
    /* The store's flushes, as the last block tells them: see struct block.  One that is due by now
     * is among what is flushed, and flush_at is 0. */
    uint64_t flushed, flush_version;
    int64_t  flush_at;
};

/*
 * Reads the log for the first time.  ERR_CORRUPT: with strict, damage; without, a segment or a
 * snapshot of another node, which is better kept than ignored; ERR_FORMAT: one of a later format.
 * ERR_TIMEOUT: by go_on().  ERR_IO, ERR_NOMEM.  Sets config->dir->end.  Gives.
 */
MUST_CHECK err_t recovery_scan_open(const struct recovery_scan_config *config,
                                    struct recovery_scan **ret, struct err_detail *d);
void recovery_scan_free(struct recovery_scan *r);
/* Any thread, at any time. */
void recovery_scan_get_sum(struct recovery_scan *r, struct recovery_scan_sum *ret);

/* record: lent for the call. */
typedef void recovery_scan_fn(void *arg, const struct record *record);
/*
 * Reads the next piece that no other thread has taken, about a MiB or one longer block, and calls
 * each() for its records that are not known to be gone; for tombstones, too, whose time is not
 * over.  A key may come several times, in any order.  False: there is no more, or *ret says why
 * not: ERR_CORRUPT if something was damaged, with strict.  Any thread.
 */
bool recovery_scan_step(struct recovery_scan *r, recovery_scan_fn *each, void *arg, err_t *ret,
                        struct err_detail *d);
/* Bytes that have been taken by recovery_scan_step(), of recall_sum.bytes.  Any thread. */
uint64_t recovery_scan_done(const struct recovery_scan *r);
