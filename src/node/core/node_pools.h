/*
 * node_pools.h - keeps the tables of pools that a node has had in force, and adds up their counts.
 *
 * Other threads may still read a former table, so none is freed before the node. A table is used
 * again if its values return. Tested in t/system/pools.py.
 */
#pragma once
#include "node/core/pool_counts.h"
#include "settings/settings.h"
#include "types/cluster_config.h"

struct node;

/* Part of struct node. Zeroed: ready. */
struct node_pools {
    struct node_pools_table *tables;
    _Atomic float loss_growth; /* of its records, if the worst node or zone is lost; 0: unknown */
    _Atomic(const struct pools *) asked; /* of this node's file; they may not be in force */
    _Atomic(struct pool_counts *) base; /* the sums when each id got its name; NULL: no table yet */
};

/* Puts the values in force, with the table of their pools. The caller holds the lock of
 * node_config.h. Returns false if out of memory, and changes nothing then. */
MUST_CHECK bool node_pools_adopt_locked(struct node *n, const struct cluster_config *values);
/* Likewise, but only sets node_pools.asked. */
MUST_CHECK bool node_pools_ask_locked(struct node *n, const struct cluster_config *values);
void node_pools_fini(struct node *n);

/* Returns a count of all workers since the start. Any thread. */
uint64_t node_pools_sum(const struct node *n, unsigned id, enum pool_count which);
/* Returns a count of all workers since the pool exists. Any thread. */
uint64_t node_pools_count(const struct node *n, unsigned id, enum pool_count which);
/* Sets all counts to 0. Any thread. */
void node_pools_reset(struct node *n);
