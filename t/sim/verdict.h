/*
 * verdict.h - whether a cluster of caches may have answered as it did.
 *
 * A cache may miss, it must never lie.  Of each key:
 *
 *   - What is read is not older than what was acknowledged before.  What was deleted, overwritten
 *     or flushed does not come back.
 *   - Who is answered at level `all` or `quorum` has his write on all nodes that hold the key.
 *   - In the end, when all is well, what was acknowledged last is there.
 *   - While no ring moves, some order of the operations explains all answers (order.h).
 *
 * What was acknowledged may be lost only if no node had it any more (kept.h).
 *
 * flush_all goes by seconds and by each node's own clock: what is written shortly before or after
 * may survive it or not.
 */
#pragma once
#include "order.h"

#define VERDICT_FLUSH_BLUR (2 * USEC_PER_SEC) /* see above */

/* Checks all keys and ends the process if one is wrong. */
void verdict(struct history *h, const struct excuses *x);
/* True if a flush_all came at about the time when the key was written last, or its user was not
 * told that all nodes have flushed: some may have what others have not. */
bool verdict_may_be_flushed(const struct history *h, unsigned key);
/* Says on stderr what was done to a key. */
void verdict_print(const struct history *h, unsigned key);
