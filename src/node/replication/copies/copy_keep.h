/*
 * copy_keep.h - keeps a replica's copies at levels all and quorum for as long as the primary does.
 *
 * The store asks before it evicts an item. Such a copy stays, and this node asks its primary about
 * the key (key_lookup.h). The copy becomes spare if the primary has evicted the key. Otherwise it
 * gets the primary's count of reads, so that hot keys are asked about less often.
 *
 * Copies stay only while they leave this node room for its own keys: replica_heat.c measures that.
 * Tested in t/unit/node/replication/copies/full_cluster.c.
 */
#pragma once
#include "cluster/view.h"
#include "node/core/node.h"

struct store_ctx;

/* The state of one thread that evicts. */
struct copy_keeper {
    struct node *node;
    const struct view *view;
};

/* A key to ask about. */
struct copy_keep_question {
    node_id primary;
    uint64_t hash;
};

/* Returns the queue of questions for a node; NULL if out of memory. Free it with free(). */
struct copy_keep *copy_keep_new(void);

/* Call with each new view, and when write levels may have changed. Stores the pointers; k and v
 * must stay valid while the ctx can evict. The ctx's thread. */
void copy_keep_attach(struct copy_keeper *k, struct node *n, const struct view *v,
                      struct store_ctx *ctx);
/* Takes up to max questions, and returns their number. Any thread. */
unsigned copy_keep_take(struct copy_keep *q, struct copy_keep_question *ret, unsigned max);
/* Reports the share of the store's bytes that such copies take. One thread at a time. */
void copy_keep_set_share(struct copy_keep *q, float share, unsigned replicas);
