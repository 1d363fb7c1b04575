/*
 * copy_keep.h - keeps a replica's copies at levels all and quorum for as long as the primary does.
 *
 * The store asks before it evicts an item, from memory or from flash. Such a copy stays until its
 * primary has evicted the key, and is then dropped. The primary reports that (eviction_report.h).
 * Queues are limited, so this node also asks about each copy that it keeps. The answer brings the
 * primary's count of reads, so that hot keys are asked about less often. If the copy had to go
 * all the same, the answer makes this node fetch it again.
 *
 * The node that is full first evicts only keys of its own, and that makes room on the others too.
 * So its own keys would dwindle. Once they do, its questions ask the primaries to evict those keys
 * unless they are new. If that does not help, as on a much smaller node, it evicts the copies.
 * replica_heat.c measures the share of its own keys.
 *
 * A copy that stays counts as young again, so that one of the node's own keys goes instead. A node
 * that does not serve has none, and would end up evicting new copies. So it evicts by rank alone.
 *
 * Invariant: a key that a node has evicted before its takeover ends up on all its replicas or on
 * none. The node may be that key's primary by then, and has reported no eviction. A comparison
 * never brings a node its own keys, so all nodes compare, and the replicas offer them.
 *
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

/* The room that the copies leave for this node's own keys. */
enum copy_keep_room { COPY_KEEP_ENOUGH, COPY_KEEP_LITTLE, COPY_KEEP_NONE };

/* Returns the queue of questions for a node; NULL if out of memory. Free it with free(). */
struct copy_keep *copy_keep_new(void);

/* Call with each new view of a worker, with NULL when it ends, and when write levels may have
 * changed. All threads use the first worker's view; it must be valid until the next call. */
void copy_keep_attach(const struct worker *w, const struct view *v);
/* Tells the store its part of the pools. v has this node. The maintenance thread. */
void copy_keep_follow_pools(struct node *n, const struct view *v);
/* True if this node is the key's primary in that view, or has none. Any thread. */
bool copy_keep_is_primary(void *node, struct slice key);
/* Asks for a further resync if the node has evicted copies before it served. Outdated records may
 * have had their room, so it tries once before its takeover. Afterwards it can make room itself,
 * and all nodes compare. is_copied: its resync has just ended. The first worker, in each tick. */
void copy_keep_review(const struct worker *w, bool is_copied);
/* Takes up to max questions, and returns their number. Any thread. */
unsigned copy_keep_take(struct copy_keep *q, struct copy_keep_question *ret, unsigned max);
/* Reports the share of the store's bytes that such copies take. One thread at a time. */
void copy_keep_set_share(struct copy_keep *q, float share, unsigned replicas);
/* Any thread. */
enum copy_keep_room copy_keep_room(const struct copy_keep *q);
