/*
 * judge.h - checks each reply against doc/failures.md.
 *
 * It knows the ledger and the scenario, and nothing of the nodes. Each case in which it lets a
 * reply pass that a single memcached would not give is a sentence of the manual; README.md
 * lists them.
 */
#pragma once
#include "ledger.h"
#include "scenario.h"
#include "testbed.h"

typedef bool failure_test(enum failure f);

struct judge {
    const struct ledger *ledger;
    const struct scenario *scenario;
    const struct machines *machines;
    usec_t reserved_at;      /* from then on, all nodes have the reserves of pools */
    struct testbed *testbed; /* only for the writes to flash, and the deletions by repairs */
    uint32_t dropped;        /* the write that a repair may have dropped in doubt; 0: none */
    /* Replies that showed a value or a miss, and those for which only one of the two was right. */
    uint64_t reads, exact;
};

/* Returns the level that the cluster gives the key. */
static inline enum level
judge_level(const struct judge *j, unsigned key)
{
    return ledger_level(key) < j->scenario->top_level ? ledger_level(key) : j->scenario->top_level;
}

/* Checks a call that has just ended. Returns the promise that it breaks, unless that is listed. */
const char *judge_call(struct judge *j, const struct call *c);
