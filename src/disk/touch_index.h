/*
 * touch_index.h - remembers the last touch of each key in the log, during recovery.
 *
 * The log has a touch without its value, and recovery reads the records in any order. So each
 * record gets its final expiry time from here before it is judged. A key takes 32 bytes in a table
 * that is at most 3/4 full.
 *
 * One thread adds; afterwards any thread may look up. Tested in t/unit/disk/touch_index.c.
 */
#pragma once
#include "base/err.h"
#include "types/record.h"

/* Zeroed: empty. */
struct touch_index {
    struct touch_index_entry *slot;
    size_t size, count;
};

void touch_index_fini(struct touch_index *x);
/* hash: of its key. Returns false if out of memory. */
MUST_CHECK bool touch_index_add(struct touch_index *x, uint64_t hash, const struct record *touch);
/* Gives the record the expiry time and rank of a later touch of its version, if there is one. */
void touch_index_apply(const struct touch_index *x, uint64_t hash, struct record *r);
