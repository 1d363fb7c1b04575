/*
 * wal_upkeep.h - logs the changes that no command causes, from the loops of a node's threads.
 *
 * The calls do nothing on a node without a write-ahead log.
 */
#pragma once
#include "base/clock.h"

struct node;
struct worker;

/* Logs the evictions of a loop iteration. Returns true if there is a writer to wake.
 * The worker's thread. */
bool wal_upkeep_turn_end(struct worker *w);
/* Logs the marks of the regions if they are due. The maintenance thread. */
void wal_upkeep_put_region_marks(struct node *n, usec_t now);
