/*
 * copy_check.h - counts the replies to a bulk copy, and checks at its end that the keys are there.
 *
 * A server confirms a write and may evict the item a moment later. It refuses a record that a flush
 * has removed in the same words as one that it has. So only a second look tells what a copy did.
 * The keys wait in a temporary file (keylist.h). Tested in t/system/warm.py and aside.py.
 */
#pragma once
#include "base/buf.h"
#include "ctl/cli/copy_progress.h"
#include "ctl/cli/keylist.h"
#include "net/client/text_client.h"
#include <stdio.h>

/* Zero it and call copy_check_open(). */
struct copy_check {
    FILE *file;                  /* keys that the target has stored or refused */
    struct buf batch;            /* keys that it has not answered yet */
    unsigned too_large;          /* further items of the batch, which were not sent */
    uint64_t version;            /* of all copies of a takeover; otherwise 0 */
    struct err_detail complaint; /* the first error for a single item */
};

/* spare: see keylist_temporary_file(). */
MUST_CHECK err_t copy_check_open(struct copy_check *k, const char *spare, struct err_detail *d);
/* A zeroed one is allowed. */
void copy_check_close(struct copy_check *k);

/* Adds a key to the batch; the caller sends a write that has a reply, and "mn" after the batch.
 * ttl: seconds; negative: no expiry. Returns false if out of memory. */
MUST_CHECK bool copy_check_add(struct copy_check *k, const struct keylist_key *key, int64_t ttl);
/* Reads the replies to the batch, adds them to *tally and empties the batch. After an error, the
 * batch is empty and *tally is unchanged. */
MUST_CHECK err_t copy_check_settle(struct copy_check *k, struct text_client *to,
                                   struct copy_progress *tally, struct err_detail *d);
/*
 * Looks up all settled keys that have not expired. Missing ones no longer count as copied or
 * present. A few count as gone, because clients delete keys meanwhile; many count as failed.
 * In a takeover, a key that clients have changed or deleted is not missing.
 * After an error, *tally is unchanged and the call may be repeated.
 */
MUST_CHECK err_t copy_check_run(struct copy_check *k, struct text_client *to,
                                struct copy_progress *tally, struct err_detail *d);
