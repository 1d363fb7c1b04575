/*
 * node_pools_table.h - builds the table of pools for a cluster's values once, and finds it again.
 *
 * A large file takes long to parse. So the main thread gets its table before it takes the lock of
 * node_config.h, and before it shows a view to the workers.
 *
 * Any thread, without a lock. Tested in t/unit/node/core/node_pools_table.c.
 */
#pragma once
#include "types/cluster_config.h"

struct settings;

/* Never changes, and lasts as long as its node. */
struct node_pools_table {
    struct node_pools_table *next;
    struct cluster_config of;
    struct pools *pools; /* NULL: the values have none */
    /* Each member has checked its own values. Their mix, or those of a later release, may still
     * have errors; then the valid part applies. */
    bool has_errors;
};

/* Returns a table of these values in which the pools in force keep their ids, or NULL.
 * list is node_pools.tables, and s the settings of that node. */
const struct node_pools_table *node_pools_table_find(struct node_pools_table **list,
                                                     const struct settings *s,
                                                     const struct cluster_config *values);
/* Likewise, but builds a missing one. Returns NULL if out of memory. */
const struct node_pools_table *node_pools_table_get(struct node_pools_table **list,
                                                    const struct settings *s,
                                                    const struct cluster_config *values);
