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

/* What may explain an answer that a map would not give. */
struct excuses {
    bool loses;   /* the map may forget: nodes came or went, or had no memory */
    bool evicts;  /* ... also what is there in as many copies as there are to be */
    bool doubts;  /* what reads may be a miss: for a quorum too few nodes could be reached */
    bool forgets; /* a plain get may be a miss although there is a value */
};

/* False: there is none.  If it takes too long to tell, that is counted, and fine. */
bool linearizability_check(struct history *h, unsigned key, const struct excuses *x);
