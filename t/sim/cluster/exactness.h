/*
 * exactness.h - checks that level quorum is exact through partitions, pauses and clock drift.
 *
 * - A read returns no value that an acknowledged write had replaced before it began.
 * - If clients only add and increment counters, a key is added once. Its value includes every
 *   increment that was acknowledged before, and none twice.
 *
 * Exempt are keys whose last replica was lost or given up, and runs with two unrelated clusters.
 */
#pragma once
#include "history.h"

/* Checks the operations of a key. Exits on a violation. */
void exactness_check(struct history *h, unsigned key);
