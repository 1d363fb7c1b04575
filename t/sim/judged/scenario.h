/*
 * scenario.h - chooses the cluster and the failures of one run of t/sim/promises from a seed.
 *
 * A scenario stays within doc/guarantees.md: one node fails at a time, and the next failure waits
 * until all nodes say that they are in sync.
 */
#pragma once
#include "base/clock.h"
#include <stdbool.h>
#include <stdint.h>

#define SCENARIO_FAMILY       20u /* seeds in a row that share a cluster, and its filling */
#define SCENARIO_NODES_MAX    5u
#define SCENARIO_EPISODES_MAX 2u
#define SCENARIO_MEMORY       (3u << 20) /* bytes of each node */
#define SCENARIO_FLASH        (4u << 20)

enum failure {
    FAILURE_CRASH,
    FAILURE_POWER, /* the machine vanishes, and returns without its flash */
    FAILURE_FREEZE,
    FAILURE_RESTART,      /* a planned stop */
    FAILURE_SPLIT,        /* its packets are dropped */
    FAILURE_REJECT,       /* a firewall rejects what is sent to it */
    FAILURE_LOST_REPLIES, /* its links to the gateway stall and are reset, during many writes */
    FAILURE_DEVICE_FAILS,
    FAILURE_DEVICE_SLOW,
    FAILURE_DEVICE_PAUSES, /* while another node, which has crashed, copies from it */
    FAILURE_DEVICE_DRAIN,  /* the device fails, and the node is drained at once */
    FAILURES
};

/* Settings of the cluster that an operator changes; bits. */
enum { CHANGES_REPLICAS = 1, CHANGES_PLACEMENT = 2, CHANGES_RULES = 4 };

struct episode {
    enum failure failure;
    unsigned victim;
    usec_t span;
    bool is_audited;  /* no values are written, and all sessions are looked up before and during */
    bool flushes;     /* a client sends flush_all meanwhile */
    unsigned changes; /* before the failure, */
    usec_t lead;      /* ... by this time; 0: the failure waits until all are in sync again */
    /* Set by the run. */
    unsigned replicas; /* the fewest that keys may have during the failure */
    usec_t began, ended;
    usec_t healed; /* when all nodes said "in sync" again */
};

struct scenario {
    unsigned nodes, replicas, workers;
    bool has_disks, resyncs_slowly, rations_flash;
    bool has_long_values;  /* which travel between nodes in parts */
    bool gets_levels_late; /* all keys have the level one until the cache is full */
    unsigned burst;        /* writes during FAILURE_LOST_REPLIES */
    unsigned count;
    struct episode episode[SCENARIO_EPISODES_MAX];
};

/* only: the failure of all episodes, or FAILURES for any. changes: each changes settings. */
void scenario_draw(struct scenario *s, uint64_t seed, enum failure only, bool changes);
void scenario_print(const struct scenario *s);
/* Returns a static word, such as "crash". */
const char *scenario_word(enum failure failure);

/* True if nodes run on without each other. */
static inline bool
scenario_splits(enum failure f)
{
    return f == FAILURE_FREEZE || f == FAILURE_SPLIT || f == FAILURE_REJECT;
}

static inline bool
scenario_is_of_device(enum failure f)
{
    return f >= FAILURE_DEVICE_FAILS;
}
