/*
 * flash_fetch.h - completes a scan's record with its value from flash, for replication.
 *
 * To its receiver the read is a delay in transit, of FLASH_READ_PATIENCE at most.  A read that
 * fails or is late is repeated with the current record.  That ends when the key has changed, has
 * got another primary, or is gone (flash_loss.h).
 *
 * All calls: the worker's thread.  Tested in t/unit/node/flash/flash_cluster.c.
 */
#pragma once
#include "node/flash/flash_read.h"
#include "store/store_replication.h"

/* What the caller needs afterwards. */
struct flash_fetch_note {
    void *arg;
    uint64_t ring_number; /* not 0: a ring barrier may wait for it */
    node_id node;
};

/* The record has its value only with FLASH_READ_DONE.  Both are valid during the call. */
typedef void flash_fetch_fn(struct worker *w, const struct flash_fetch_note *note,
                            const struct store_record *record, enum flash_read_end how);

/* Calls done() later.  Returns false instead if out of memory. */
MUST_CHECK bool flash_fetch(struct worker *w, const struct store_record *record,
                            flash_fetch_fn *done, struct flash_fetch_note note);
