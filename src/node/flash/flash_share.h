/*
 * flash_share.h - shares the work on the entries of one block among the flash thread's helpers.
 *
 * Tested in t/scenarios/helpers.py.
 */
#pragma once
#include "proto/flash_codec.h"
#include "store/store_replication.h"

struct flash_share_sum {
    uint64_t values, bytes;
};

/* index: of the entry, from 0. The record has its place. Returns true to count it. */
typedef bool flash_share_fn(struct store_ctx *ctx, void *arg, unsigned index,
                            struct store_record *record);

/* Calls each() for all entries, in the helpers of ctx or else in order in this thread. records: as
 * for flash_entries_next(). */
struct flash_share_sum flash_share_run(struct store_ctx *ctx, struct flash_entries entries,
                                       uint32_t records, flash_share_fn *each, void *arg);
