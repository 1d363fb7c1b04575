/*
 * history_check.h - checks the replies of a cluster against its history.
 *
 * For each key:
 *
 * - A read returns nothing older than the last acknowledged write. Deleted, overwritten and flushed
 *   values do not reappear.
 * - A write acknowledged at level `all` or `quorum` is on all replicas of the key.
 * - The last acknowledged write is readable after all faults have ended.
 * - Operations are linearizable: at `quorum` always, else if the ring was stable
 *   (linearizability.h).
 * - A value is not read after its time to live.
 *
 * An acknowledged write may be lost only if no node stores it any more (partition_check.h).
 *
 * A write shortly before a flush_all may survive it, and one during it may be removed.
 */
#pragma once
#include "history.h"

#define VERDICT_FLUSH_BLUR (2 * USEC_PER_SEC) /* see above */

/* Checks all keys. is_strict: the run had no faults. Exits if an invariant is violated. */
void history_check(struct history *h, bool is_strict);
/* Prints the history of a key to stderr. */
void history_check_print(const struct history *h, unsigned key);
/* True if the write ran on an isolated node, and has given way to the cluster since. */
bool history_check_has_yielded(const struct history *h, const struct operation *w);
/* True if the operation ran on a node that had never met another, or on an isolated one that has
 * joined a cluster since. Such a node forgets its flushes and removals, and the values of the
 * cluster replace its own (store/replica/lone_life.c). */
bool history_check_was_lone(const struct history *h, const struct operation *o);
