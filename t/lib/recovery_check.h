/*
 * recovery_check.h - what comes back of a data directory, and what should: for tests.
 *
 * What is written under a key tells its version, so that a record that was made up, or mixed of
 * two, is seen.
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
#define RECOVERY_CHECK_SOON  64  /* keys that are told before their records, at most */

/* Something that happened to a key: its record since, or a note that it was evicted. */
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
    unsigned                 records, tombstones; /* that were given, repeated ones too */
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
 * What is left of these deeds, in whatever order they are: for each key its last record, or nothing
 * (version 0).  Versions up to flushed are dead.
 */
void recovery_check_expect(const struct key_write *deeds, size_t count, int64_t now,
                           uint64_t flushed, struct key_write ret[RECOVERY_CHECK_KEYS]);
