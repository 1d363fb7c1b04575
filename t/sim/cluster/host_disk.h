/*
 * host_disk.h - stores a snapshot of a node's records, which the node loads when it restarts.
 */
#pragma once
#include "base/buf.h"
#include "base/clock.h"

struct store_ctx;

/* A zeroed struct is an empty disk. */
struct disk {
    struct buf floors; /* pairs of a hash and a version: store_next_purged() */
    struct buf records;
    struct buf facts; /* ring entries: membership_write_ring() */
    uint64_t flushed; /* versions up to this one are flushed */
    usec_t until; /* time of the snapshot, by the node's clock; 0: empty */
};

/* Replaces the snapshot with the current contents of the store. */
void disk_write(struct disk *d, struct store_ctx *c, usec_t now);
/* Loads the snapshot into a new store. */
void disk_read(const struct disk *d, struct store_ctx *c);
void disk_fini(struct disk *d);
