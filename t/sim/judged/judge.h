/*
 * judge.h - checks each reply against doc/guarantees.md.
 *
 * It knows the ledger and the scenario, and nothing of the nodes. Each case in which it lets a
 * reply pass that a single memcached would not give is a sentence of the manual; t/sim/README.md
 * lists them.
 */
#pragma once
#include "ledger.h"
#include "scenario.h"

struct judge {
    const struct ledger *ledger;
    const struct scenario *scenario;
    usec_t reserved_at;       /* from then on, all nodes have the reserves of pools */
    const usec_t *flashed_at; /* of the simulated devices: sim_clock.h */
    /* Replies that showed a value or a miss, and those for which only one of the two was right. */
    uint64_t reads, exact;
};

/* Checks a call that has just ended. Returns the broken promise as a static text, or NULL. */
const char *judge_call(struct judge *j, const struct call *c);
