/*
 * recalled.h - what comes back of a data directory, and what should: for tests.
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

#define RECALLED_KEYS  64 /* "0" to "63" */
#define RECALLED_VALUE 256 /* bytes of a value, at most */
#define RECALLED_SOON  64  /* keys that are told before their records, at most */

/* Something that happened to a key: its record since, or a note that it was evicted. */
struct deed {
    unsigned key;
    uint64_t version;
    uint16_t touches;
    int64_t  expires;
    bool     is_tombstone, is_note;
};

struct recalled {
    err_t                    error;
    struct err_detail        detail;
    struct recovery_scan_sum sum;
    struct deed              keys[RECALLED_KEYS]; /* version 0: there is none, or a tombstone */
    unsigned                 records, tombstones; /* that were given, repeated ones too */
    unsigned                 reports;
    char                     report[256]; /* the last one */
    uint64_t                 soon[RECALLED_SOON]; /* hashes of the keys that may come next */
    unsigned                 soon_count;
};

/* The deed as a record.  Key and value are lent until the next call. */
struct record recalled_record(const struct deed *d);
/* Reads the directory as a node would, and merges as a store would.  Records that nobody can have
 * written fail the test. */
void recalled_read(struct recalled *ret, struct vfs *v, uint64_t node, int64_t now, bool strict);
/*
 * What is left of these deeds, in whatever order they are: for each key its last record, or nothing
 * (version 0).  Versions up to flushed are dead.
 */
void recalled_expect(const struct deed *deeds, size_t count, int64_t now, uint64_t flushed,
                     struct deed ret[RECALLED_KEYS]);
