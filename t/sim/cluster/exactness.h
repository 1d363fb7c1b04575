/*
 * exactness.h - checks that level quorum is exact through partitions, pauses and clock drift.
 *
 * - A read returns no value that an acknowledged write had replaced before it began.
 * - If clients only add and increment counters, a key is added once. Its value includes every
 *   increment that was acknowledged before, and none twice.
 *
 * A key is exempt once a flush_all or an acknowledged write of it was lost with its last replica,
 * or its owners could be given up. So it is if a primary has lost its copy in a crash, and only a
 * stopped node has one. All keys are exempt once two unrelated clusters serve that have each
 * reached most seeds. A counter is exempt once it was evicted.
 */
#pragma once
#include "history.h"

/* Returns until when the key is exact; 0 if its level is not quorum. */
usec_t exactness_until(const struct history *h, unsigned key);
/* Checks the operations of a key. Exits on a violation. */
void exactness_check(struct history *h, unsigned key);
