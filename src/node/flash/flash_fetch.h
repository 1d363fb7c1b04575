/*
 * flash_fetch.h - completes a scan's record with its value from flash, for replication.
 *
 * The record is passed on as it was at the call.  To its receiver that is a delay in transit, of
 * FLASH_READ_PATIENCE at most.  A value that cannot be read in that time counts as evicted.  The
 * node would otherwise keep a record that its replicas lack, and a drain would never end.
 *
 * All calls: the worker's thread.  Tested in t/unit/node/flash/flash_cluster.c.
 */
#pragma once
#include "node/flash/flash_read.h"
#include "store/store_replication.h"

/* What the caller needs afterwards. */
struct flash_fetch_note {
    void *arg;
    uint64_t ring_number;
    node_id node;
};

/* The record has its value only with FLASH_READ_DONE.  Both are valid during the call. */
typedef void flash_fetch_fn(struct worker *w, const struct flash_fetch_note *note,
                            const struct store_record *record, enum flash_read_end how);

/* Calls done() later.  Returns false instead if the value cannot be read now. */
MUST_CHECK bool flash_fetch(struct worker *w, const struct store_record *record,
                            flash_fetch_fn *done, struct flash_fetch_note note);
