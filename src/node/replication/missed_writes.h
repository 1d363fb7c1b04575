/*
 * missed_writes.h - remembers roughly which of this node's writes a replica has missed.
 *
 * repair.h needs that if another node becomes their primary. Each group of keys (view_quorum.h) has
 * a range of versions, rounded outward to seconds, and a filter (key_filter.h) has the keys. All
 * workers share both. Only a write that may fail to reach a replica touches them.
 *
 * All calls: a worker's thread. Tested in t/unit/node/replication/resync/repair.c.
 */
#pragma once
#include "base/clock.h"
#include "base/slice.h"

#include <stdbool.h>
#include <stdint.h>

struct node;
struct record;
struct request;
struct worker;

/* from a missed write until a node knows of the fault */
#define MISSED_WRITES_NOTICE (20 * USEC_PER_SEC)

enum missed_writes_cause {
    /* The replica is out, or may refuse the write. That matters only if this node rejoins. */
    MISSED_WRITES_APART,
    /* The write was dropped on its way to a live replica, which may serve before it knows. */
    MISSED_WRITES_DROPPED,
};

struct missed_writes_range {
    uint64_t from, until; /* versions; until is above all missed ones */
};

/* Returns the earliest time of a write that a member may have missed, if this node has noticed a
 * fault at that time. That is MISSED_WRITES_NOTICE before, unless a later report proves more. */
usec_t missed_writes_began(const struct node *n, usec_t noticed_at);
/* Returns the version up to which no write was missed, by this node or from it. */
uint64_t missed_writes_as_of(const struct worker *w);

void missed_writes_add(struct worker *w, const struct record *r, enum missed_writes_cause cause);
/* The same for all records of a frame of replication that has been sent. */
void missed_writes_add_frame(const struct request *frame, enum missed_writes_cause cause);
/* Adds only the key, of another primary's write. Call it while any member may miss writes.
 * is_listed: the record comes in a page, not by replication. */
void missed_writes_add_key(struct worker *w, const struct record *r, bool is_listed);

/* Returns false only if no such call had the key since missed_writes_as_of(), and since the
 * cluster last got in sync. */
bool missed_writes_has_key(const struct worker *w, uint64_t hash);
/* Returns true and the range if the key's primary may lack a write of this node. */
bool missed_writes_find(const struct worker *w, struct slice key, uint64_t hash,
                        struct missed_writes_range *ret);
/* Returns a version above all writes that the node at this index may lack, of keys that have
 * another primary now; 0: none. */
uint64_t missed_writes_until(const struct worker *w, uint16_t holder);
/* Forgets the groups of other primaries. Call it when these have had time to ask for a repair. */
void missed_writes_prune(struct worker *w);
