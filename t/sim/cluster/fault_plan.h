/*
 * fault_plan.h - generates the faults of a cluster run from a seed.
 *
 * The seed selects the kinds of faults, then their times and targets. Faults are independent, so
 * the shrinker can omit any of them.
 */
#pragma once
#include "base/clock.h"
#include "settings/write_level.h"
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>

enum fault_kind {
    FAULT_LOSS,      /* between all nodes: a fraction of the packets is lost */
    FAULT_DUPLICATE, /* likewise: datagrams are duplicated */
    FAULT_REORDER,   /* likewise: datagrams are reordered */
    FAULT_DELAY,     /* from a to b: extra latency */
    FAULT_BLOCK,     /* from a to b: all packets are dropped */
    FAULT_PARTITION, /* separates the nodes in mask from the others */
    FAULT_RESET,     /* resets `amount` random streams during the span */
    FAULT_SQUEEZE,   /* shrinks TCP windows, so queues fill up */
    FAULT_STOP,      /* a is suspended, including its timers */
    FAULT_STALL,     /* a neither reads nor writes; timers run */
    FAULT_SLOW,      /* loop iterations of a start late */
    FAULT_CRASH,     /* a crashes and restarts */
    FAULT_POWER,     /* likewise, but its connections are not reset */
    FAULT_LEAVE,     /* a stops gracefully and restarts */
    FAULT_JOIN,      /* an additional node joins and stays */
    FAULTS,          /* the number of kinds that plan_draw() uses */
    FAULT_NO_TCP,    /* between a and the nodes in mask; amount: for which streams */
    FAULT_DEVICE,    /* the flash device of a has the faults in mask, for `amount` of its I/O */
};
enum { NO_TCP_IN = 1, NO_TCP_OUT = 2 }; /* those that a accepts; those that it opens */

struct fault {
    enum fault_kind kind;
    usec_t at, span;
    unsigned a, b;
    uint32_t mask;
    double amount;
    bool skip; /* omitted by the shrinker */
    bool is_aimed; /* FAULT_CRASH: it comes a little earlier, right after a stub has left a store */
    usec_t period; /* FAULT_SLOW, unless 0: a stands still for `amount` of each such time */
};

#define FAULTS_DRAWN  24 /* at most, before plan_add_load() */
#define FAULTS_MAX    32
#define PLAN_PREFIXES 10 /* "k0" to "k9" */

/* Clients send no requests to these nodes during this time. */
struct silence {
    usec_t from, until;
    uint32_t hosts;
};

/* What plan_add_slow() has added. */
enum plan_slow {
    PLAN_SLOW_NONE,
    PLAN_SLOW_ONE,   /* one slow node, and no other fault */
    PLAN_SLOW_EXIT,  /* besides, a node stops, drains or crashes */
    PLAN_SLOW_MIXED, /* besides, the plan keeps some of its faults */
    PLAN_SLOW_SOME,  /* two or three slow nodes */
    PLAN_SLOW_ALL,   /* all nodes are equally slow */
    PLAN_SLOW_FAR,   /* no node is slow, but one is far away */
};

struct plan {
    int watch; /* the key to trace on all replicas; -1: none */
    unsigned nodes; /* at the start */
    unsigned extra; /* additional nodes that may join */
    unsigned users;
    unsigned keys;
    unsigned workers;
    unsigned depth;    /* of pipelines */
    usec_t think;      /* mean pause of a client between bursts */
    uint32_t large;    /* bytes of large values; 0: none */
    bool small_memory; /* values are evicted */
    bool clocks;       /* each node has its own clock offset and drift */
    bool flushes;      /* clients send flush_all occasionally */
    bool prefixes;     /* ... or rather delete_prefix */
    bool slow_users, hanging_users;
    unsigned placement;     /* enum ring_placement */
    unsigned replicas;      /* replicas per key, at most */
    enum write_level level; /* of keys without a prefix rule */
    bool disks;             /* a restarted node keeps its records */
    bool outage;            /* all nodes crash at once and restart */
    bool halt;             /* all nodes stop gracefully at nearly the same time and restart */
    bool weights;           /* nodes have different weights */
    bool forgets;           /* dead nodes are removed from the ring after a few seconds */
    bool loud;              /* peer_error=error */
    bool fixed;             /* no gossip: static membership */
    uint8_t protocol;       /* the level that some processes announce; 0: none differs */
    bool upgrades;          /* some processes lack voters, as release 0.1.0 does */
    usec_t until;           /* the faults end at this time, and clients stop sending */
    /* Set by plan_draw_cuts(). */
    bool cuts;              /* the plan has network partitions */
    bool keeps_all;         /* clients delete nothing */
    bool begins_cut;       /* partitions that begin at 0 exist before the nodes start */
    usec_t replace_after, auto_forget; /* settings; 0: their defaults */
    struct silence silence;
    bool counts;            /* set by plan_make_exact() */
    /* Set by plan_add_load(). */
    unsigned quiet_keys;    /* the last keys: written at the start, then rarely or never */
    unsigned expiring, filling; /* keys a second; see background.h */
    bool mixes_levels;
    enum write_level level_of[PLAN_PREFIXES]; /* if so: by the first digit of the key */
    usec_t drain_timeout;   /* not 0: the setting; a stop then gets the time that it takes */
    usec_t busy_until;      /* not 0: clients stop sending at this time */
    bool checks_links;      /* the only fault is that of plan_add_link_fault() */
    unsigned gateways;      /* on the machines of the nodes, in turn; see gateway_run.c */
    bool only_gateways;     /* no client connects to a node, if there are any */
    bool disturbs_gateways; /* they are killed and frozen */
    /* Set by plan_add_slow(). */
    enum plan_slow slow;
    unsigned far_host;
    usec_t far_delay; /* of its packets, each way and from the start */
    /* Set by plan_add_flash(). */
    uint64_t flash_bytes; /* of each node's file; 0: there is none */
    bool has_bad_devices;
    bool limits_wear; /* flash_write_rate is less than the load needs */
    bool dies_twice; /* nodes may be killed while they save or load their files */
    struct fault fault[FAULTS_MAX];
    unsigned faults;
};

/* Generates a plan. Keeps the fields that are already set (not 0). */
void plan_draw(struct plan *p, uint64_t seed);
/* Generates a plan with network partitions. */
void plan_draw_cuts(struct plan *p, uint64_t seed);
/* Changes a plan for exactness.h: level quorum, counters, more pauses, and clocks that drift. */
void plan_make_exact(struct plan *p, uint64_t seed);
/* Adds short-lived and quiet keys, full memories, mixed levels and an episode (load_plan.c). */
void plan_add_load(struct plan *p, uint64_t seed);
/* After that: replaces most faults by absences of one node at a time, with full memories.
 * others_follow: faults will be added that can overlap with them. */
void plan_add_returns(struct plan *p, uint64_t seed, bool others_follow);
/* Last: adds a long fault of links, in half of the plans as the only one (link_faults.c). */
void plan_add_link_fault(struct plan *p, uint64_t seed);
/* Last: makes nodes slow for long enough to be demoted (slow_plan.c). */
void plan_add_slow(struct plan *p, uint64_t seed);
/* After all others: gives each node a flash file (flash_plan.c). takes_faults: restarts may be
 * added. */
void plan_add_flash(struct plan *p, uint64_t seed, bool takes_faults);
enum write_level plan_level(const struct plan *p, unsigned key);
/* Returns for how long clients send requests. */
usec_t plan_busy_time(const struct plan *p);
usec_t plan_drain_timeout(const struct plan *p);
/* Returns how long a graceful stop may take. */
usec_t plan_stop_max(const struct plan *p);
/* True if the plan has no faults and no evictions, so every miss needs an explanation. */
bool plan_is_strict(const struct plan *p);
/* True if a single link fails for at least that long. */
bool plan_blocks_a_link(const struct plan *p, usec_t time);
void plan_print(const struct plan *p, FILE *out);
const char *plan_level_word(enum write_level level);
const char *fault_word(enum fault_kind kind);
