/*
 * host_disk.h - stores a node's votes and a snapshot of its records, for its next run.
 */
#pragma once
#include "base/buf.h"
#include "base/clock.h"

struct store_ctx;

/* A zeroed struct is an empty disk. */
struct disk {
    struct buf removals; /* struct removal_note */
    struct buf records;
    struct buf facts; /* ring entries: membership_write_ring() */
    struct buf votes, next_votes; /* membership_out.votes: synced, and being written */
    uint64_t votes_number;        /* of the latter */
    uint64_t flushed; /* versions up to this one are flushed */
    usec_t until; /* time of the snapshot, by the node's clock; 0: empty */
};

/* Replaces the snapshot with the current contents of the store. */
void disk_write(struct disk *d, struct store_ctx *c, usec_t now);
/* Loads the snapshot into a new store. */
void disk_read(const struct disk *d, struct store_ctx *c);
/* Begins to write votes, in place of any that are being written. */
void disk_votes_begin(struct disk *d, struct slice votes, uint64_t number);
/* Ends that write. Returns its number. */
uint64_t disk_votes_sync(struct disk *d);
void disk_fini(struct disk *d);
