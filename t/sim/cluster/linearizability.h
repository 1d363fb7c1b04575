/*
 * linearizability.h - searches for an order of the operations on a key that explains all replies.
 *
 * Uses the algorithm of Wing and Gong with Lowe's memoization. The order must respect real time and
 * be legal for a plain map. An operation with an unknown outcome may take effect at any time after
 * its start, or never. linear_steps.h says which operations take part, and which may miss.
 */
#pragma once
#include "history.h"

/* Returns false if no such order exists for the replies before `until`. A search that hits its
 * limit is counted, and passes. is_strict: the run had no faults. */
bool linearizability_check(struct history *h, unsigned key, usec_t until, bool is_strict);
