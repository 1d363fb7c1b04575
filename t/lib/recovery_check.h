/*
 * recovery_check.h - recovers a data directory, and computes the expected result, for tests.
 *
 * A value encodes its version, so an invented or mixed record is detected.
 */
#pragma once
#include "disk.h"
#include "disk/recovery_scan.h"
#include "types/record.h"
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define RECOVERY_CHECK_KEYS  64  /* "0" to "63" */
#define RECOVERY_CHECK_VALUE 256 /* bytes of a value, at most */
#define RECOVERY_CHECK_SOON  64  /* most keys announced ahead of their records */

/* A change of a key: its new record, or a note that it was evicted. */
struct key_write {
    unsigned key;
    uint64_t version;
    uint16_t touches;
    int64_t  expires;
    bool     is_tombstone, is_note;
};

struct recovery_check {
    err_t                    error;
    struct err_detail        detail;
    struct recovery_scan_sum sum;
    struct key_write keys[RECOVERY_CHECK_KEYS];   /* version 0: there is none, or a tombstone */
    unsigned                 records, tombstones; /* delivered, including duplicates */
    unsigned                 reports;
    char                     report[256]; /* the last one */
    uint64_t soon[RECOVERY_CHECK_SOON];   /* hashes of the keys that may come next */
    unsigned                 soon_count;
};

/* Converts the write to a record. Key and value are valid until the next call. */
struct record recovery_check_record(const struct key_write *d);
/* Reads the directory like a node and merges like a store. A record that was never written fails
 * the test. */
void recovery_check_read(struct recovery_check *ret, struct vfs *v, uint64_t node, int64_t now,
                         bool strict);
/*
 * Computes the expected result of these writes in any order: for each key its last record, or
 * version 0 if absent. Versions up to flushed are removed.
 */
void recovery_check_expect(const struct key_write *writes, size_t count, int64_t now,
                           uint64_t flushed, struct key_write ret[RECOVERY_CHECK_KEYS]);
