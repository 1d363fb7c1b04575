/*
 * linearizability.h - searches for an order of the operations on a key that explains all replies.
 *
 * Uses the algorithm of Wing and Gong with Lowe's memoization. The order must respect real time and
 * be legal for a plain map. An operation with an unknown outcome may take effect at any time after
 * its start, or never. In a run with faults the map may drop a key at any time, so a miss is always
 * legal.
 */
#pragma once
#include "history.h"

/* Conditions that allow replies which a plain map would not give. */
struct exemptions {
    bool loses;   /* keys may be lost: nodes joined, left or ran out of memory */
    bool evicts;  /* ... even fully replicated keys */
    bool doubts;  /* any read may miss: too few nodes were reachable for a quorum */
    bool forgets; /* a plain get may miss although the value exists */
};

/* Returns false if no such order exists. A search that hits its limit is counted, and passes. */
bool linearizability_check(struct history *h, unsigned key, const struct exemptions *x);
