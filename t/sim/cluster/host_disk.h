/*
 * host_disk.h - stores a node's votes and a snapshot of its records, for its next run.
 */
#pragma once
#include "base/buf.h"
#include "base/clock.h"
#include "base/rng.h"

struct store_ctx;

/* A zeroed struct is an empty disk. */
struct host_disk {
    struct buf removals; /* struct removal_note */
    struct buf records;
    struct buf facts; /* ring entries: membership_write_ring() */
    struct buf next_facts; /* that this run has set; empty: none */
    struct buf votes, next_votes; /* membership_out.votes: synced, and being written */
    uint64_t votes_number;        /* of the latter */
    uint64_t flushed; /* versions up to this one are flushed */
    usec_t until; /* time of the snapshot, by the node's clock; 0: empty */
};

/* Replaces the snapshot with the current contents of the store. */
void host_disk_write(struct host_disk *d, struct store_ctx *c, usec_t now);
/* Loads the snapshot into a new store. */
void host_disk_read(const struct host_disk *d, struct store_ctx *c);
/* Begins to write votes, in place of any that are being written. */
void host_disk_votes_begin(struct host_disk *d, struct slice votes, uint64_t number);
/* Ends that write. Returns its number. */
uint64_t host_disk_votes_sync(struct host_disk *d);
/* Replaces the ring entries with next_facts, if there are any. */
void host_disk_ring_sync(struct host_disk *d);
/* Draws the duration of a sync. */
usec_t host_disk_sync_time(struct rng *rng, bool is_busy);
/* Leaves an empty disk. */
void host_disk_fini(struct host_disk *d);
