/*
 * scenario.h - chooses the cluster and the failures of one run of t/sim/promises from a seed.
 *
 * The next episode waits until all nodes say that they are in sync. Only a demoted node is not
 * waited for. Episodes change the set of members, so each one names its own.
 *
 * The machines are numbered: the first nodes, a witness, the spares for new nodes, some addresses
 * that no node ever has, and the gateway. A set of machines has a bit for each.
 */
#pragma once
#include "base/clock.h"
#include "ledger.h"
#include <stdint.h>

#define SCENARIO_FAMILY       20u /* seeds in a row that share a cluster, and its filling */
#define SCENARIO_SPARES_END   13u /* the addresses from here on are seeds that are gone */
#define SCENARIO_MACHINES     18u /* without the gateway's */
#define SCENARIO_GATEWAY      SCENARIO_MACHINES
#define SCENARIO_EPISODES_MAX 7u
#define SCENARIO_MEMORY       (3u << 20) /* bytes of each node of a full cluster */
#define SCENARIO_FLASH        (4u << 20)
#define SCENARIO_ROOMY_MEMORY (8u << 20) /* ... and of the other clusters, which have no flash */

#define SCENARIO_REMOVE_DEAD_AFTER (60 * USEC_PER_SEC) /* in clusters without quorum keys */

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
    FAILURE_JOIN,      /* a new node starts on a spare machine */
    FAILURE_LONE_JOIN, /* ... and a client flushes it before it meets the cluster */
    /* outage.h. The machines stop in order, */
    FAILURE_STOP_ALL,    /* and start together */
    FAILURE_EARLY,       /* and one starts long before the others */
    FAILURE_STOP_LOST,   /* and some never return */
    FAILURE_WIPED,       /* and one has lost its files */
    FAILURE_FRESH_START, /* and all have; they found a cluster, with seeds that are partly gone */
    FAILURE_REBOOTS,     /* and their reboots overlap */
    FAILURE_BLACKOUT,    /* all lose their power; some return late or never */
    FAILURE_MOST_DIE,    /* most do, for good */
    /* turnover.h */
    FAILURE_REFRESH, /* new machines replace the old ones */
    FAILURE_SHRINK,  /* machines stop for good */
    /* Nothing ends. */
    FAILURE_DISK_STALLS,
    FAILURE_GATEWAY_PAUSES, /* its network drops all packets */
    FAILURE_SWITCH_PAUSES,  /* that of all nodes does */
    /* Only kinds of episodes: each of these consists of one of the first five failures. */
    FAILURE_ABSENCE, /* it outlasts rereplicate_after and the tombstones */
    FAILURE_REPLACE, /* the node stays dead, and a new one joins */
    FAILURE_VANISH,  /* the node stays dead, and none joins */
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

/* The setups of doc/operations.md. */
enum seeds {
    SEEDS_ALL,   /* each node names all */
    SEEDS_FIRST, /* the first node has no join, and the others name it */
    SEEDS_SOLE,  /* the same, but it names itself */
    SEEDS_STALE, /* each names all, and fewer machines that are gone */
};

enum files {
    FILES_NONE,
    FILES_MEMORY, /* memory files */
    FILES_DUMP,   /* data directories, modelled by cluster/host_disk.h */
    FILES_LOG,    /* the daemon's data directories */
};

/* Settings of the cluster that an operator changes; bits. */
enum { CHANGES_REPLICAS = 1, CHANGES_PLACEMENT = 2, CHANGES_RULES = 4 };

struct episode {
    enum failure kind;    /* as --only names it */
    enum failure failure; /* what happens to the victims */
    unsigned members;     /* the nodes before it, without a witness */
    unsigned victim;      /* the first of the victims */
    unsigned victims;     /* their own clients are not promised a reply */
    unsigned other;       /* a member that is not the first victim */
    unsigned gone;        /* victims that never return */
    unsigned wiped;       /* victims that return without their files */
    unsigned early;       /* victims that return a span before the others */
    unsigned newcomers;   /* spares that start */
    unsigned seeds;       /* of those */
    unsigned order[SCENARIO_MACHINES], order_count; /* in which the victims stop and start */
    unsigned at_once;                               /* a turnover changes so many machines */
    bool starts_first;                              /* ... and starts the new ones first */
    usec_t span;
    bool is_audited; /* no values are written, and all sessions are looked up before and during */
    bool flushes;    /* a client sends flush_all meanwhile */
    bool forgets;    /* the operator sends forget for the victims that are gone */
    bool has_wrong_keys; /* the victim returns with them, until they are corrected */
    bool is_unseeded;    /* the new node has no seeds, until the operator sends join */
    usec_t pace;       /* from the exit of one node to the stop of the next; 0: all stop together */
    usec_t start_pace; /* between their starts */
    unsigned changes;  /* before the failure, */
    usec_t lead;       /* ... by this time; 0: the failure waits until all are in sync again */
    /* Set by the run. */
    unsigned replicas; /* the fewest that keys may have during the failure */
    usec_t began, ended;
    usec_t second;          /* of an outage: when the second node went down */
    usec_t kept_until;      /* ... when the last one exited that keeps its files, */
    usec_t stopped_at;      /* ... and the very last one; 0: they went down at once */
    bool shrinks_ring;      /* ... if some had been replaced or drained before the last stop */
    bool leaves_one;        /* ... if overlapping reboots have left only one node running */
    usec_t alone;           /* ... from when on some ran without others that return, */
    usec_t together;        /* ... and when the last of those started */
    enum level loses_below; /* keys of lower levels may have lost their last copy, */
    usec_t lost_at;         /* ... if they were written by then */
    usec_t healed;          /* when all nodes said "in sync" again */
};

struct scenario {
    enum layout layout;
    enum seeds seeds;
    enum files files;
    enum level top_level; /* keys of higher levels have this one */
    unsigned nodes, replicas, workers;
    unsigned zone[SCENARIO_MACHINES];
    unsigned resync_kb; /* a second; 0: the default */
    bool is_full;       /* else all keys fit, also without a zone */
    bool rations_flash;
    bool syncs_always;     /* fsync */
    bool has_long_values;  /* which travel between nodes in parts */
    bool has_short_timers; /* rereplicate_after and tombstone_life */
    bool has_safe_pages;   /* the pages that fill the cache have the level all */
    bool gets_levels_late; /* all keys have the level one until the cache is full */
    unsigned burst;        /* writes during FAILURE_LOST_REPLIES */
    unsigned count;
    struct episode episode[SCENARIO_EPISODES_MAX];
};

/* What an operator sees of the nodes' processes. */
struct machines {
    unsigned running;
    unsigned stopped;                   /* their last run has got the signal to stop */
    usec_t started_at;                  /* the last start */
    usec_t changed_at;                  /* the last start, signal or exit */
    usec_t upset_at;                    /* the same, without the starts beside a running node */
    usec_t began_at[SCENARIO_MACHINES]; /* of each one's last run */
};

/* only: the kind of all episodes, or FAILURES for any. changes: each changes settings. Both may
 * change the family's cluster into one that allows them. */
void scenario_draw(struct scenario *s, uint64_t seed, enum failure only, bool changes);
/* Returns the seeds of a first node. */
unsigned scenario_first_seeds(const struct scenario *s);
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
scenario_is_outage(enum failure f)
{
    return f >= FAILURE_STOP_ALL && f <= FAILURE_MOST_DIE;
}

static inline bool
scenario_is_turnover(enum failure f)
{
    return f == FAILURE_REFRESH || f == FAILURE_SHRINK;
}

static inline bool
scenario_is_pause(enum failure f)
{
    return f == FAILURE_GATEWAY_PAUSES || f == FAILURE_SWITCH_PAUSES;
}

static inline unsigned
scenario_count(unsigned machines)
{
    return (unsigned)__builtin_popcount(machines);
}

/* True if every key has most of its replicas without these members. */
static inline bool
scenario_keeps_majority(const struct episode *e, unsigned absent)
{
    return 2 * scenario_count(absent & e->members) < e->replicas;
}

/* True if one of these members may have been left in a ring of two or one. Nodes that stop so
 * slowly are replaced one by one, as in a scale-down. */
static inline bool
scenario_outlasts(const struct scenario *s, const struct episode *e, unsigned absent)
{
    bool is_slow = e->failure != FAILURE_REBOOTS &&
                   (e->pace > 4 * USEC_PER_SEC || (e->pace > 0 && s->resync_kb != 0));

    return is_slow && (absent & (1U << e->order[e->order_count - 1] |
                                 1U << e->order[e->order_count - 2])) != 0;
}

/* Returns how long a resync of all keys may take beyond the usual. Values travel uncompressed. */
static inline usec_t
scenario_copy_time(const struct scenario *s)
{
    unsigned rate = s->resync_kb << 10;

    return rate != 0 ? 2 * (SCENARIO_MEMORY + SCENARIO_FLASH) / rate * USEC_PER_SEC : 0;
}

static inline bool
scenario_hits(const struct episode *e, unsigned machine)
{
    return (e->victims >> machine & 1) != 0;
}

static inline bool
scenario_is_witness(const struct scenario *s, unsigned machine)
{
    return s->layout == LAYOUT_SITES && machine == s->nodes;
}
