/*
 * scenario.h - chooses the cluster and the failures of one run of t/sim/promises from a seed.
 *
 * A scenario stays within doc/guarantees.md: one node or one zone fails at a time, and the next
 * failure waits until all nodes say that they are in sync. Only a demoted node is not waited for.
 *
 * The machines are numbered: the nodes, a spare for a new node, the witness, and the gateway.
 */
#pragma once
#include "base/clock.h"
#include <stdbool.h>
#include <stdint.h>

#define SCENARIO_FAMILY       20u /* seeds in a row that share a cluster, and its filling */
#define SCENARIO_MACHINES_MAX 7u  /* without the gateway's */
#define SCENARIO_EPISODES_MAX 3u
#define SCENARIO_MEMORY       (3u << 20) /* bytes of each node of a full cluster */
#define SCENARIO_FLASH        (4u << 20)
#define SCENARIO_ROOMY_MEMORY (8u << 20) /* ... and of the other clusters, which have no flash */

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
    FAILURE_STALLS,        /* it hardly runs, until it is demoted */
    FAILURE_DRAIN,
    FAILURE_JOIN,      /* a new node starts on the spare machine */
    FAILURE_LONE_JOIN, /* ... and a client flushes it before it meets the cluster */
    FAILURE_STOP_ALL,  /* all nodes stop, and start together */
    FAILURE_EARLY,     /* the same, but one node starts long before the others */
    /* Only kinds of episodes: each of these consists of one of the first five failures. */
    FAILURE_ABSENCE, /* it outlasts rereplicate_after and the tombstones */
    FAILURE_REPLACE, /* the node stays dead, and a new one joins */
    FAILURE_DEMOTED, /* it follows FAILURE_STALLS of another node, which is still demoted */
    FAILURE_ZONE,    /* it hits one of three zones */
    FAILURE_SITE,    /* it hits one of two sites */
    FAILURES
};

enum layout {
    LAYOUT_FLAT,
    LAYOUT_ZONES, /* three zones of two nodes */
    LAYOUT_SITES, /* two sites of two nodes, and a witness */
};

/* Settings of the cluster that an operator changes; bits. */
enum { CHANGES_REPLICAS = 1, CHANGES_PLACEMENT = 2, CHANGES_RULES = 4 };

struct episode {
    enum failure kind;    /* as --only names it */
    enum failure failure; /* what happens to the victims */
    unsigned victim;      /* the first of them */
    unsigned victims;     /* a bit for each machine; its own clients are not promised a reply */
    usec_t span;
    bool is_audited;  /* no values are written, and all sessions are looked up before and during */
    bool flushes;     /* a client sends flush_all meanwhile */
    bool is_final;    /* the victim does not return */
    bool forgets;     /* the operator sends forget for it */
    bool is_unseeded; /* the new node has no seeds, until the operator sends join */
    usec_t pace;      /* from the exit of one node to the stop of the next; 0: all stop together */
    unsigned changes; /* before the failure, */
    usec_t lead;      /* ... by this time; 0: the failure waits until all are in sync again */
    /* Set by the run. */
    unsigned replicas; /* the fewest that keys may have during the failure */
    usec_t began, ended;
    usec_t second; /* of a stop of all nodes: when the second one stopped */
    usec_t alone;  /* from then on, the node of FAILURE_EARLY ran without the others */
    usec_t healed; /* when all nodes said "in sync" again */
};

struct scenario {
    enum layout layout;
    unsigned nodes, machines, replicas, workers;
    unsigned resync_kb; /* a second; 0: the default */
    bool is_full;       /* else all keys fit, also without a zone */
    bool has_disks, rations_flash;
    bool has_long_values;  /* which travel between nodes in parts */
    bool has_short_timers; /* rereplicate_after and tombstone_life */
    bool has_safe_pages;   /* the pages that fill the cache have the level all */
    bool gets_levels_late; /* all keys have the level one until the cache is full */
    unsigned burst;        /* writes during FAILURE_LOST_REPLIES */
    unsigned count;
    struct episode episode[SCENARIO_EPISODES_MAX];
};

/* only: the kind of all episodes, or FAILURES for any. changes: each changes settings. Both may
 * change the family's cluster into one that allows them. */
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
    return f >= FAILURE_DEVICE_FAILS && f <= FAILURE_DEVICE_DRAIN;
}

static inline bool
scenario_stops_all(enum failure f)
{
    return f == FAILURE_STOP_ALL || f == FAILURE_EARLY;
}

static inline bool
scenario_hits(const struct episode *e, unsigned machine)
{
    return (e->victims >> machine & 1) != 0;
}

static inline bool
scenario_is_witness(const struct scenario *s, unsigned machine)
{
    return machine > s->nodes && machine < s->machines;
}
