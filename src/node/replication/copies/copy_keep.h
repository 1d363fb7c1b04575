/*
 * copy_keep.h - keeps a replica's copies at levels all and quorum for as long as the primary does.
 *
 * The store asks before it evicts an item, from memory or from flash. Such a copy stays until its
 * primary has evicted the key, and is then dropped. The primary reports that (key_lookup.h). The
 * report may be lost, so this node also asks about each copy that it keeps. The answer brings the
 * primary's count of reads, so that hot keys are asked about less often. If the copy had to go
 * all the same, the answer makes this node fetch it again.
 *
 * Copies stay only while they leave this node room for its own keys: replica_heat.c measures that.
 * Tested in t/unit/node/replication/copies/full_cluster.c.
 */
#pragma once
#include "cluster/view.h"
#include "node/core/node.h"

struct worker;

/* A key to ask its primary about, or to report to a replica. */
struct copy_keep_question {
    node_id node;
    uint64_t hash;
    bool is_gone;
};

/* Returns the queue of questions for a node; NULL if out of memory. Free it with free(). */
struct copy_keep *copy_keep_new(void);

/* Call with each new view of a worker, with NULL when it ends, and when write levels may have
 * changed. All threads use the first worker's view; it must be valid until the next call. */
void copy_keep_attach(const struct worker *w, const struct view *v);
/* Takes up to max questions, and returns their number. Any thread. */
unsigned copy_keep_take(struct copy_keep *q, struct copy_keep_question *ret, unsigned max);
/* Reports the share of the store's bytes that such copies take. One thread at a time. */
void copy_keep_set_share(struct copy_keep *q, float share, unsigned replicas);
