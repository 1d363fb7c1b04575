/*
 * partition_check.h - checks that a cluster keeps its data through network partitions.
 *
 * For each key:
 *
 *   - A write that was acknowledged on any side of a partition can be read after the heal, unless
 *     its value was replaced, deleted or flushed, or the last node that had it lost its memory.
 *   - Of two writes on different sides either may win.  A write that was replaced later on its own
 *     side, or after the cluster had settled, may not.
 *   - A deleted key stays deleted, unless another side wrote it.
 *   - At level `quorum` only one side acknowledges writes, once the nodes had time to notice the
 *     partition.
 *   - Until the cluster has settled (partition_log.h) a read may return an old value or a miss, if
 *     the key's own nodes were apart. The same holds while the newer value is only on the disk of
 *     a node that is down, or had not reached all replicas when its primary ended.
 *   - A key may miss if a node has evicted that very key, but no older value returns.
 *   - Below `quorum` it may also miss if a node could not know whether its value was outdated.
 *
 * Which node had which version when a process ended is read from the stores and disks of all nodes
 * (inventory.c); it is not inferred from the operations.
 */
#pragma once
#include "history.h"

/* Versions of a key above `left` up to `had` were lost when a process ended: no other node and no
 * disk has them. */
struct gone {
    unsigned key;
    usec_t at, until;
    /* a disk or replica may have them: unavailable until partition_check_all_back() */
    bool for_now;
    /* the process stopped gracefully, and could tell the others: older values must not stay */
    bool only_misses;
    /* they include a flush_all that the disk of that process lacks */
    bool has_flush;
    /* only that host has lost them; a write is unavailable if all that applied it have done so */
    bool is_of_host;
    unsigned host; /* of that process, if for_now */
    uint64_t left, had;
    uint64_t saved; /* the version on the disk of that process */
};

/* The version of each key on each node at one moment, for failure reports. */
struct inventory {
    usec_t at;
    const char *when;
    uint64_t *version; /* [host * keys + key] */
};

void partition_check_fini(struct history *h);
void partition_check_gone(struct history *h, const struct gone *g);
/* All nodes run, and the cluster has settled. */
void partition_check_all_back(struct history *h);
/* Takes ownership of `version`. */
void partition_check_inventory(struct history *h, const char *when, uint64_t *version);

/* True if the read r need not show the effect of o, a write or a flush_all. Until the cluster has
 * settled, that holds if the nodes of the two operations and the key's owners were not all in
 * touch, or if no owner served. It also holds if the last node that had the effect lost it. */
bool partition_check_may_lack(const struct history *h, const struct operation *r,
                              const struct operation *o);
/* Returns the time of the last write that a flush_all may remove if it misses some nodes. */
usec_t partition_check_flush_end(const struct history *h, const struct operation *f);
/* Checks one operation. Exits if its reply shows data loss. */
void partition_check_check(struct history *h, uint32_t number);
/* Prints the partitions, and the versions of a key on each node, to stderr. */
void partition_check_print(const struct history *h, unsigned key);
